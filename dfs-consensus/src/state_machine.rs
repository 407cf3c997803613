//! What consensus needs from the service: the state that commands are applied to, and encryption
//! for what goes to disk.

/// Any error inside a state machine. Consensus passes it on and stops.
pub type MachineError = Box<dyn std::error::Error + Send + Sync>;

/// What commands are applied to. Calls may block. They do not hold up other tasks, except for
/// `apply` with few commands.
pub trait StateMachine: Send + Sync + 'static {
    /// Applies the commands in order and stores `position` with them, all or nothing. Returns one
    /// outcome per command. `commands` may be empty.
    fn apply(&self, commands: &[&[u8]], position: &[u8]) -> Result<Vec<Vec<u8>>, MachineError>;
    /// The position that the last `apply` or `import` stored.
    fn position(&self) -> Result<Option<Vec<u8>>, MachineError>;
    /// Passes every row to `sink` and returns the position that the rows belong to. It may run
    /// concurrently with `apply`, must still see a consistent state, and should block `apply` as
    /// briefly as possible.
    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError>;
    /// Replaces the whole state, `position` included. A crash in the middle must not leave a state
    /// that looks complete.
    fn import(&self, rows: &mut RowSource<'_>, position: &[u8]) -> Result<(), MachineError>;
}

/// Receives the key and the value of one row.
pub type RowSink<'a> = dyn FnMut(&[u8], &[u8]) -> Result<(), MachineError> + 'a;

/// Yields the key and the value of each row.
pub type RowSource<'a> = dyn Iterator<Item = Result<(Vec<u8>, Vec<u8>), MachineError>> + 'a;

/// Encrypts and authenticates what goes to disk.
pub trait Seal: Send + Sync + 'static {
    fn seal(&self, aad: &[u8], plain: &[u8]) -> Result<Vec<u8>, MachineError>;
    fn open(&self, aad: &[u8], sealed: &[u8]) -> Result<Vec<u8>, MachineError>;

    /// A cheaper way to seal up to so many records, whose contents and order are fixed.
    fn run(&self, _count: u32) -> Result<Box<SealRun<'_>>, MachineError> {
        Ok(Box::new(|aad, plain| self.seal(aad, plain)))
    }
}

/// Seals the next record of a run.
pub type SealRun<'a> = dyn FnMut(&[u8], &[u8]) -> Result<Vec<u8>, MachineError> + 'a;
