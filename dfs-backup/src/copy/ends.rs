//! The two ends of a copy.
//!
//! Every call of a destination takes one name in a directory that is already open, and follows no
//! symlink. So nothing outside the target is written, whatever either tree contains.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use dfs_common::wire::namespace::RenameMode;
use dfs_common::{InodeId, ValidName};

use super::inode::{FileId, Inode};
use super::plan::AccessChange;
use crate::error::Result;
use crate::format::Totals;
use crate::tally::Path;

/// What a source knows of the name in the destination without a look at it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Base {
    Unknown,
    /// The name has a copy of an earlier state of the same inode.
    Changed,
    /// Nothing in it or below it has changed since then.
    Unchanged(Totals),
}

/// How a present inode is related to the wanted one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum History {
    Unrelated,
    /// It has another state of the same inode, and the source knows which pieces differ.
    Changed,
    /// Likewise, and none differs.
    SameContent,
}

/// An inode of the source.
#[async_trait]
pub trait Original: Send + Sync {
    async fn describe(&self) -> Result<Inode>;

    fn base(&self) -> Base {
        Base::Unknown
    }

    /// Chooses the samples in which its pieces are compared. Files that can only be read together
    /// have the same key, or a sample would read far more than its share.
    fn sample_key(&self) -> u64 {
        0
    }

    async fn history(&self, _present: &Inode) -> Result<History> {
        Ok(History::Unrelated)
    }

    async fn content(&self) -> Result<Box<dyn Content>>;

    /// The file in the destination's cluster whose data a copy may share.
    fn shareable(&self) -> Option<InodeId> {
        None
    }

    /// After [`History::Changed`]: only the pieces that may differ.
    async fn changes(&self) -> Result<Box<dyn Content>> {
        self.content().await
    }

    async fn list(&self) -> Result<Box<dyn Listing>>;
}

/// A directory of the source.
#[async_trait]
pub trait Listing: Send + Sync {
    /// Calls `each` for every name that the destination must keep.
    async fn names(&mut self, each: &mut (dyn for<'a> FnMut(&'a ValidName) + Send)) -> Result<()>;
    /// Some more entries, or `None` at the end. After an error it goes on if it can.
    async fn next(&mut self) -> Result<Option<Vec<(ValidName, Arc<dyn Original>)>>>;
}

/// Bytes of a file that are not in a hole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub(crate) offset: u64,
    pub(crate) bytes: Bytes,
}

/// A file's data, in pieces of [`PIECE_BYTES`](crate::format::PIECE_BYTES).
#[async_trait]
pub trait Content: Send + Sync {
    /// The first piece from this one on that needs reading.
    fn next(&self, index: u64) -> Option<u64>;
    async fn read(&self, index: u64) -> Result<Vec<Run>>;
}

/// The copy of a file's first name, to which the others are linked.
#[derive(Clone, Debug)]
pub struct Anchor {
    pub(crate) id: FileId,
    pub(crate) path: Path,
}

/// A directory of the destination. Calls that make a name fail with `EEXIST` if it is taken.
#[async_trait]
pub trait Directory: Send + Sync {
    /// Drops what this destination has no place for.
    fn adapt(&self, wanted: &mut Inode);
    /// Itself, as far as that can be compared with `wanted`.
    async fn describe(&self, wanted: &Inode) -> Result<Inode>;
    async fn names(&self) -> Result<Box<dyn Names>>;

    /// These names are about to be looked at.
    async fn prefetch(&self, _names: &[ValidName]) -> Result<()> {
        Ok(())
    }

    async fn look(&self, name: &ValidName, wanted: &Inode) -> Result<Option<Inode>>;
    async fn content(&self, name: &ValidName) -> Result<Box<dyn Content>>;
    async fn enter(&self, name: &ValidName, present: &Inode) -> Result<Arc<dyn Directory>>;

    /// Only its owner can use it, until it is finished. With settings in `wanted`, it is a volume.
    async fn make_directory(&self, name: &ValidName, wanted: &Inode) -> Result<(Arc<dyn Directory>, FileId)>;
    /// Sets what must precede the entries.
    async fn prepare(&self, wanted: &Inode, access: Option<&AccessChange>) -> Result<()>;
    /// Sets the rest, after the entries.
    async fn finish(&self, wanted: &Inode) -> Result<()>;

    /// With everything below it. A missing name is no error.
    async fn remove(&self, name: &ValidName) -> Result<()>;
    async fn rename(&self, from: &ValidName, to: &ValidName, mode: RenameMode) -> Result<()>;
    async fn link(&self, name: &ValidName, anchor: &Anchor) -> Result<()>;
    /// A symlink or a special file.
    async fn make(&self, name: &ValidName, wanted: &Inode) -> Result<FileId>;
    async fn create(&self, name: &ValidName) -> Result<(Box<dyn File>, FileId)>;
    async fn open(&self, name: &ValidName, id: FileId) -> Result<Box<dyn File>>;
    /// Sets the attributes of anything but a directory.
    async fn adjust(&self, at: (&ValidName, FileId), wanted: &Inode, access: Option<&AccessChange>) -> Result<()>;
    /// Makes the whole target durable.
    async fn sync(&self) -> Result<()>;
}

/// The names in a directory of the destination. Those that it has returned may be removed
/// meanwhile.
#[async_trait]
pub trait Names: Send {
    /// Empty at the end.
    async fn next(&mut self) -> Result<Vec<ValidName>>;
}

/// A file of the destination that is open for writing.
#[async_trait]
pub trait File: Send + Sync {
    async fn write(&self, run: Run) -> Result<()>;
    /// Makes this empty file a clone of `source`. `false`: the data has to be written.
    async fn share(&self, _source: InodeId, _length: u64) -> bool {
        false
    }
    async fn punch(&self, offset: u64, length: u64) -> Result<()>;
    /// Also reports the failure of an earlier write.
    async fn set_length(&self, length: u64) -> Result<()>;
    async fn sync(&self) -> Result<()>;
}
