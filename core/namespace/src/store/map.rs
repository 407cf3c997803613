//! The traits of a store: an ordered map of rows with atomic batches.

use std::collections::BTreeMap;
use std::sync::Arc;

use dfs_common::cause::with_sources;
use dfs_common::wire::meta::DiskRoom;
use dfs_common::{ClusterId, Error, ErrorCode};

use super::key::Key;
use super::value::Value;

/// A row: its key and its value.
pub type Row = (Vec<u8>, Vec<u8>);

/// Why the store failed. After any of these errors but the last two, stop using the store and
/// rebuild it.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("the metadata store in {directory} cannot be opened; delete the directory, and it is rebuilt from the log")]
    Open {
        directory: String,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("the metadata store failed while it was {doing}")]
    Backend {
        doing: &'static str,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The key of the sealer is another one, or the bytes have changed.
    #[error("a row of the metadata store cannot be decrypted (wrong key, or damaged); rebuild the store from the log")]
    Unsealable {
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("a row of kind {kind:?} in the metadata store is not readable; rebuild the store from the log")]
    Row {
        kind: char,
        #[source]
        source: Error,
    },
    #[error("a segment of the audit trail in the metadata store is not readable; rebuild the store from the log")]
    Audit(#[from] dfs_audit::ParseError),
    #[error("a row cannot be encoded")]
    Encode(#[source] Error),
    #[error("the metadata store is inconsistent: {0}; rebuild the store from the log")]
    Broken(String),
    #[error("the metadata store belongs to cluster {found}, this server to {wanted}")]
    OtherCluster { found: ClusterId, wanted: ClusterId },
    #[error("the metadata store has format {found}, this version reads {wanted}; rebuild it from the log")]
    OtherFormat { found: u32, wanted: u32 },
    #[error("the rows that changed during a Raft snapshot cannot be kept in a temporary file")]
    Spill(#[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("this metadata server is importing a snapshot")]
    Importing,
}

impl From<StoreError> for Error {
    #[expect(clippy::disallowed_methods, reason = "the text is that of a typed error")]
    fn from(error: StoreError) -> Self {
        let code = match error {
            // The caller asks another server.
            StoreError::Importing => ErrorCode::NotLeader,
            _ => ErrorCode::Internal,
        };
        Self::new(code, with_sources(&error))
    }
}

/// Reads rows, from a store or through a batch that is not committed yet.
pub trait Rows {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// Rows with `from <= key < to` in order of keys, at most `limit`. Nothing if `to <= from`.
    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError>;

    /// Like [`Self::get`]. A row that is in memory is not copied.
    fn value(&self, key: &[u8]) -> Result<Option<Value>, StoreError> {
        Ok(self.get(key)?.map(Value::from))
    }
}

/// An ordered map with atomic batches.
pub trait Store: Rows + Send + Sync + 'static {
    /// Commits the whole batch or nothing.
    fn commit(&self, batch: Batch) -> Result<(), StoreError>;

    /// The same, with a call of `step` between small pieces of the work.
    fn commit_in_steps(&self, batch: Batch, _step: &mut dyn FnMut()) -> Result<(), StoreError> {
        self.commit(batch)
    }

    /// How much of other rows a change of these keys, which are in order, would write again.
    fn bytes_around(&self, _changed: &mut dyn Iterator<Item = &[u8]>) -> Result<usize, StoreError> {
        Ok(0)
    }

    /// Slows down a caller that commits faster than the store can write. It must hold no lock that
    /// readers need.
    fn pace(&self, _next: &Batch) -> Result<(), StoreError> {
        Ok(())
    }

    /// Removes every row. This is not atomic: a crash may leave some of them.
    fn clear(&self) -> Result<(), StoreError>;

    /// Does one bounded piece of the work that returns space to the disk, whose free space is
    /// `_disk`. The thread that commits calls this. Returns `true` if there is more to do.
    fn compact(&self, _disk: DiskRoom) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Temporary room beside the store, for one caller at a time.
    fn spill(&self) -> Box<dyn Spill + '_> {
        Box::new(Vec::<Batch>::new())
    }
}

/// Keeps pages of rows until it is dropped. They are numbered from 0.
pub trait Spill: std::fmt::Debug {
    fn push(&mut self, page: Batch) -> Result<(), StoreError>;

    /// Returns a page that has been pushed, and not been taken before.
    fn take(&mut self, number: usize) -> Result<Batch, StoreError>;
}

/// For a store that is in memory itself.
impl Spill for Vec<Batch> {
    fn push(&mut self, page: Batch) -> Result<(), StoreError> {
        Vec::push(self, page);
        Ok(())
    }

    fn take(&mut self, number: usize) -> Result<Batch, StoreError> {
        Ok(std::mem::take(&mut self[number]))
    }
}

impl Rows for Arc<dyn Store> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.as_ref().get(key)
    }

    fn value(&self, key: &[u8]) -> Result<Option<Value>, StoreError> {
        self.as_ref().value(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        self.as_ref().scan(from, to, limit)
    }
}

/// Lets a program choose its store at run time, with one copy of the code above it.
impl Store for Arc<dyn Store> {
    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        self.as_ref().commit(batch)
    }

    fn pace(&self, next: &Batch) -> Result<(), StoreError> {
        self.as_ref().pace(next)
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.as_ref().clear()
    }

    fn compact(&self, disk: DiskRoom) -> Result<bool, StoreError> {
        self.as_ref().compact(disk)
    }

    fn spill(&self) -> Box<dyn Spill + '_> {
        self.as_ref().spill()
    }
}

/// Rows to write (`Some`) and to delete (`None`) together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    rows: BTreeMap<Key, Option<Value>>,
    /// Bytes of keys and values, including those that later ones replaced.
    bytes: usize,
}

impl FromIterator<(Key, Option<Value>)> for Batch {
    fn from_iter<I: IntoIterator<Item = (Key, Option<Value>)>>(rows: I) -> Self {
        let mut bytes = 0;
        let rows = rows
            .into_iter()
            .inspect(|(key, value)| bytes += key.len() + value.as_deref().map_or(0, <[u8]>::len));
        Self {
            rows: rows.collect(),
            bytes,
        }
    }
}

impl Batch {
    pub fn put(&mut self, key: impl AsRef<[u8]>, value: Vec<u8>) {
        self.set(Key::new(key.as_ref()), Some(value.into()));
    }

    pub fn delete(&mut self, key: impl AsRef<[u8]>) {
        self.set(Key::new(key.as_ref()), None);
    }

    pub fn set(&mut self, key: Key, value: Option<Value>) {
        self.bytes += key.len() + value.as_deref().map_or(0, <[u8]>::len);
        self.rows.insert(key, value);
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// The size of its keys and values, or more.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The rows in order of keys.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.rows.iter().map(|(key, value)| (&key[..], value.as_deref()))
    }

    pub fn into_rows(self) -> BTreeMap<Key, Option<Value>> {
        self.rows
    }
}
