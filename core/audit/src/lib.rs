//! The audit trail: who did what, and what was refused, in a form that nobody can change unnoticed.
//!
//! A [`Record`] is one line of text. Every metadata server writes the same records, because each is
//! computed from the command that it records. Two structures protect them ([`Head`]):
//!
//! - A chain of hashes, in which each depends on all records before it. It shows *where* a file was
//!   changed.
//! - A Merkle tree (RFC 6962). Metadata servers sign its root from time to time, as a
//!   [`Checkpoint`]. It shows *that* something was changed, even if somebody has recomputed all
//!   hashes.
//!
//! [`Trail`] gathers records in segments, as they are stored. [`export`] is the file that auditors
//! get, and that can be checked without the cluster. [`witness`] reads checkpoints that were kept
//! elsewhere, and [`Continuity`] compares a trail with them. The code is pure.

mod checkpoint;
mod continuity;
pub mod export;
mod head;
mod malformed;
mod note;
mod receipts;
mod record;
mod trail;
pub mod witness;

#[cfg(test)]
mod tests;

pub use checkpoint::{Checkpoint, origin};
pub use continuity::{Break, Continuity, Extent};
pub use head::{Hash, Head};
pub use malformed::ParseError;
pub use note::{Note, Signature, key_id};
pub use receipts::Receipts;
pub use record::{Actor, DETAIL_MAX_BYTES, Record, RecordedPlace};
pub use trail::{Changes, SEGMENT_BYTES, Segment, Trail};
