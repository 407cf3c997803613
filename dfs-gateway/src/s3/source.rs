//! Reads a file for a download or a copy, in bounded memory.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use dfs_client::OpenMode;
use dfs_client::staged::Staged;
use dfs_common::inline::SealedBlock;
use dfs_common::units::MAX_IO_SIZE_BYTES;
use dfs_common::wire::namespace::{Attributes, Caller};
use dfs_common::wire::visit::Purpose;
use dfs_common::{ErrorCode, FileHandleId, InodeId, Result};
use futures_util::stream;
use parking_lot::Mutex;
use s3s::dto::StreamingBlob;
use tokio::sync::{mpsc, oneshot};

use super::customer::Cipher;
use super::record::may_read;
use super::transfer::{CALLER, Digester, TRANSFER_BYTES};
use crate::edge::Visitor;
use crate::edge::pace::{Pace, in_turn};

/// What is read at a time without a lane.
const SMALL_BYTES: usize = 64 << 10;
/// Bytes a second from which a download gets a lane. Below that, its read-ahead would expire
/// unused.
const FAST: u32 = 16 << 20;

/// A revocation must end a download within a second.
const CHECK_EVERY: Duration = Duration::from_millis(500);

fn reading() -> OpenMode {
    OpenMode {
        read: true,
        ..OpenMode::default()
    }
}

enum Backing {
    Handle(FileHandleId),
    /// The whole content of a small file.
    Memory(Bytes),
}

/// A file that is open for reading.
pub(super) struct Source {
    visitor: Arc<Visitor>,
    backing: Backing,
    /// When the caller was last known to have the right to read it.
    checked: Mutex<Instant>,
    pub(super) attributes: Attributes,
    /// Decrypts what is read.
    pub(super) cipher: Option<Cipher>,
}

impl Drop for Source {
    fn drop(&mut self) {
        if let Some(handle) = self.handle() {
            let _ = self.visitor.reader().release(handle);
        }
    }
}

impl Source {
    pub(super) async fn open(visitor: &Arc<Visitor>, inode: InodeId) -> Result<Self> {
        if visitor.is_sharing {
            visitor.client.check_open(inode, Purpose::Read).await?;
            return Self::of_host(visitor, inode).await;
        }
        let (attributes, handle, _) = visitor.client.open(inode, reading()).await?;
        Self::audited(visitor, attributes, Backing::Handle(handle)).await
    }

    /// For a caller of the shared session, whose lookup the group has just recorded as an open.
    pub(super) async fn allowed(visitor: &Arc<Visitor>, found: &Attributes) -> Result<Self> {
        if found.length_bytes <= SMALL_BYTES as u64
            && let Some(content) = visitor.client.read_unopened(found, &visitor.host).await?
        {
            return Ok(Self::new(visitor, found.clone(), Backing::Memory(content)));
        }
        Self::of_host(visitor, found.inode).await
    }

    async fn of_host(visitor: &Arc<Visitor>, inode: InodeId) -> Result<Self> {
        let (attributes, handle, _) = visitor.reader().open(inode, reading()).await?;
        Ok(Self::new(visitor, attributes, Backing::Handle(handle)))
    }

    /// With its block, an inline file needs no handle.
    pub(super) async fn of_lookup(
        visitor: &Arc<Visitor>,
        found: &Attributes,
        block: Option<SealedBlock>,
    ) -> Result<Self> {
        if let Some(block) = block
            && let Some(content) = visitor.client.unseal_inline(found, &block).await?
        {
            return Self::audited(visitor, found.clone(), Backing::Memory(content.into())).await;
        }
        Box::pin(Self::open(visitor, found.inode)).await
    }

    fn new(visitor: &Arc<Visitor>, attributes: Attributes, backing: Backing) -> Self {
        Self {
            visitor: Arc::clone(visitor),
            backing,
            checked: Mutex::new(Instant::now()),
            attributes,
            cipher: None,
        }
    }

    /// The host's session reads for callers of the shared one, and does not end with their rights.
    async fn check_caller(&self) -> Result<()> {
        if !self.visitor.is_sharing || self.checked.lock().elapsed() < CHECK_EVERY {
            return Ok(());
        }
        *self.checked.lock() = Instant::now();
        let (inode, uid) = (self.attributes.inode, self.visitor.identity.uid);
        // As with an open file, bits do not limit the owner. Others without rights get no key.
        let has_key = |it: &Attributes| it.file.as_ref().is_some_and(|file| !file.key.bytes.is_empty());
        let denial = match self.visitor.client.attributes(inode).await {
            Ok(found) if may_read(&found) || (found.uid == uid && has_key(&found)) => return Ok(()),
            Ok(_) => ErrorCode::AccessDenied.into(),
            Err(error) if error.code == ErrorCode::AccessDenied => error,
            Err(error) if error.code == ErrorCode::Unauthorized => return Err(error),
            Err(_) => return Ok(()),
        };
        // Grants go by path, so every file that was replaced or removed would be refused.
        match self.visitor.host.attributes(inode).await {
            Ok(found) if found.nlink == 0 => Ok(()),
            _ => Err(denial),
        }
    }

    async fn audited(visitor: &Arc<Visitor>, attributes: Attributes, backing: Backing) -> Result<Self> {
        let source = Self::new(visitor, attributes, backing);
        let caller = Caller {
            uid: visitor.identity.uid,
            ..CALLER
        };
        visitor.client.report_open(caller, &source.attributes).await?;
        Ok(source)
    }

    pub(super) const fn handle(&self) -> Option<FileHandleId> {
        match self.backing {
            Backing::Handle(handle) => Some(handle),
            Backing::Memory(_) => None,
        }
    }

    /// For a reader that never makes the gateway wait.
    pub(super) fn full_pace(&self) -> Pace {
        let mut pace = Pace::new(&self.visitor.lanes, FAST);
        pace.trust();
        pace
    }

    async fn read_piece(&self, range: &Range<u64>, pace: &Pace) -> Result<Bytes> {
        let handle = match &self.backing {
            Backing::Handle(handle) => *handle,
            Backing::Memory(content) => {
                let bytes = content.get(range.start as usize..range.end as usize);
                return Ok(content.slice_ref(bytes.ok_or(ErrorCode::ConditionFailed)?));
            }
        };
        self.check_caller().await?;
        let piece = if pace.has_lane() {
            self.visitor.reader().resume_read_ahead(handle);
            MAX_IO_SIZE_BYTES as u64
        } else {
            self.visitor.reader().stop_read_ahead(handle);
            SMALL_BYTES as u64
        };
        let size = (piece - range.start % piece).min(range.end - range.start);
        let read = self.visitor.reader().read(handle, range.start, size as u32);
        let is_short = range.start == 0 && size == range.end;
        let bytes = if pace.has_lane() || is_short {
            read.await?
        } else {
            in_turn(&self.visitor.turns, read).await?
        };
        // A mount has truncated the file.
        if (bytes.len() as u64) < size {
            return Err(ErrorCode::ConditionFailed.into());
        }
        Ok(bytes)
    }

    /// Reads the beginning of the range, and removes it from that.
    pub(super) async fn read(&self, range: &mut Range<u64>, pace: &Pace) -> Result<Bytes> {
        let mut bytes = self.read_piece(range, pace).await?;
        if let Some(cipher) = &self.cipher {
            bytes = cipher.apply(range.start, &bytes)?;
        }
        range.start += bytes.len() as u64;
        Ok(bytes)
    }

    pub(super) async fn copy(
        &self,
        mut range: Range<u64>,
        staged: &mut Staged,
        mut hashing: Option<&mut Digester>,
    ) -> Result<()> {
        let mut pace = self.full_pace();
        while !range.is_empty() {
            let mut bytes = self.read(&mut range, &pace).await?;
            if let Some(hashing) = &mut hashing {
                bytes = hashing.pass(bytes)?;
            }
            staged.write(&bytes).await?;
            pace.moved(bytes.len());
            if !pace.has_lane() {
                staged.drain().await?;
            }
        }
        Ok(())
    }

    /// Sends what is read already, and then the range after it.
    async fn send(
        &self,
        (mut read, mut range): (Bytes, Range<u64>),
        pace: &mut Pace,
        sender: &mpsc::Sender<Result<Bytes>>,
    ) -> Result<()> {
        while !read.is_empty() || !range.is_empty() {
            if read.is_empty() {
                read = self.read(&mut range, pace).await?;
            }
            let spare = pace.spare_lane();
            // A copy, so that a client that stalls keeps no more than this.
            let bytes = if pace.has_lane() && spare.is_none() {
                Bytes::copy_from_slice(&read.split_to(read.len().min(SMALL_BYTES)))
            } else {
                std::mem::take(&mut read)
            };
            let (length, (guard, mut sent)) = (bytes.len(), oneshot::channel::<()>());
            if sender
                .send(Ok(Bytes::from_owner(GuardedBytes {
                    bytes,
                    _guard: (guard, spare),
                })))
                .await
                .is_err()
            {
                break;
            }
            while let Err(_lane) = pace.wait(&mut sent).await {
                range.start -= std::mem::take(&mut read).len() as u64;
                if let Some(handle) = self.handle() {
                    self.visitor.reader().stop_read_ahead(handle);
                }
            }
            pace.moved(length);
        }
        Ok(())
    }

    /// An error in the first piece is still an answer. A later one breaks the connection off.
    pub(super) async fn into_body(self, mut range: Range<u64>) -> Result<StreamingBlob> {
        let length = range.end - range.start;
        let room = self.visitor.room(length.min(TRANSFER_BYTES)).await?;
        let mut pace = if length <= MAX_IO_SIZE_BYTES as u64 {
            self.full_pace()
        } else {
            Pace::new(&self.visitor.lanes, FAST)
        };
        let bytes = if range.is_empty() {
            Bytes::new()
        } else {
            self.read(&mut range, &pace).await?
        };
        if range.is_empty() && length <= TRANSFER_BYTES {
            return Ok(s3s::Body::from(Bytes::from_owner(GuardedBytes { bytes, _guard: room })).into());
        }
        let (sender, mut pieces) = mpsc::channel(1);
        dfs_tasks::spawn(dfs_tasks::trace::follow(async move {
            if let Err(error) = self.send((bytes, range), &mut pace, &sender).await {
                tracing::warn!(%error, "a download is broken off");
                let _ = sender.send(Err(error)).await;
            }
            drop(room);
        }));
        Ok(StreamingBlob::wrap(stream::poll_fn(move |context| {
            pieces.poll_recv(context)
        })))
    }
}

/// Bytes with something that is dropped once they are sent.
struct GuardedBytes<T> {
    bytes: Bytes,
    _guard: T,
}

impl<T> AsRef<[u8]> for GuardedBytes<T> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
