//! The ways in which a session uses inodes.

/// What a session is about to do with some inodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It reads them: no other session may have buffered writes of them.
    Read,
    /// It changes them: no other session may answer from its cache about them either.
    Change,
    /// It gets the write leases on them, under the conditions of a change.
    Write,
    /// The leader records the length of a file that was left growing. That is a change, except that
    /// a write lease stays: its holder cannot write back before the length is known.
    Measure,
}
