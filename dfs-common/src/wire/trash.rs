//! What is in the trash, for tools.

use serde::{Deserialize, Serialize};

use super::namespace::FileKind;
use crate::id::InodeId;
use crate::name::ValidName;
use crate::time::Timestamp;
use crate::trash::TrashId;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrashEntry {
    pub id: TrashId,
    /// The directory from which it was removed, which may be in the trash too.
    pub directory: InodeId,
    /// The path of that directory, without a slash at the end. `None`: the directory was removed.
    pub directory_path: Option<Vec<u8>>,
    pub name: ValidName,
    pub kind: FileKind,
    pub length_bytes: u64,
    /// The owner.
    pub uid: u32,
    pub removed_at: Timestamp,
    pub removed_by_uid: u32,
    /// The path of `directory` from the directory that was listed, also through removed ones.
    /// `None`: it is not known.
    pub relative_path: Option<Vec<u8>>,
}
