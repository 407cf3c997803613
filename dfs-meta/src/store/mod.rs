//! The applied state on disk.
//!
//! The store is a cache of what the log contains, never the only copy of anything. If it does not
//! open, or does not match the log, the server deletes it and rebuilds it from a snapshot and the
//! log. So no command waits for a sync here, and a commit only has to be atomic: after a crash,
//! either all rows of a batch are there or none, and no batch is there without the ones before it.

mod block;
mod checksum;
mod compaction;
mod database;
mod digest;
mod items;
mod pending;
mod read_cache;
mod sealed;
#[cfg(test)]
mod sealed_tests;
mod spill;
#[cfg(test)]
mod state_tests;
mod thread;
mod write_back;
mod writes;

#[cfg(test)]
use checksum::mend_checksum;
pub use digest::StateDigest;
pub use sealed::SledStore;
pub use write_back::WriteBack;
