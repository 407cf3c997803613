//! Where a copy reads: a repository, a snapshot, or a directory of this machine.

mod local;
mod repository;
mod snapshot;

pub use self::local::{Holes, LocalSource};
pub(crate) use self::repository::{BaseMatch, StoredNode};
pub use self::snapshot::FileData;
pub(crate) use self::snapshot::InSnapshot;
