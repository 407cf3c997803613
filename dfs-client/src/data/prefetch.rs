//! Fetches data before a program asks for it, where the read-ahead of a handle does not: the
//! segments in which random reads are dense, and the small files that follow in a directory.
//!
//! Only leased files are fetched, and only used while that lease lasts. A failed fetch costs
//! nothing but time, since the read then goes to the chain.

use std::sync::Arc;

use bytes::Bytes;
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, Level};
use dfs_crypto::block::BlockCipher;
use dfs_file::window::SEGMENT_SIZE_BYTES;
use tokio::time::Instant;

use super::small::SmallFile;
use crate::mount::Mount;
use crate::mount::cached::Calm;
use crate::mount::read_ahead::fetched;
use crate::mount::state::FileState;

/// A longer read gains little from fetching its whole segment.
const SMALL_READ_BYTES: u64 = 64 << 10;

impl Mount {
    /// Returns these bytes if they were fetched ahead. Starts the fetches that this read suggests.
    pub(super) async fn prefetched(
        self: &Arc<Self>,
        file: &Arc<FileState>,
        (offset, size): (u64, u64),
        length: u64,
        deadline: Instant,
    ) -> Option<Bytes> {
        // The disk cache has these bytes for longer.
        if self.cache.get().is_some() {
            return None;
        }
        if offset == 0 {
            self.fetch_following(file.inode);
        }
        // A replica that lags would leave its old bytes here.
        let calm = self.calm(file).filter(|_| file.read_level != Level::One)?;
        let id = (file.inode, offset / SEGMENT_SIZE_BYTES);
        let start = id.1 * SEGMENT_SIZE_BYTES;
        let range = (offset - start) as usize..(offset - start + size) as usize;
        let Some(segment) = self.prefetched.get(id, calm) else {
            if size <= SMALL_READ_BYTES && self.prefetched.is_dense_after_read(id, calm) {
                let mount = Arc::clone(self);
                let file = Arc::clone(file);
                let size = SEGMENT_SIZE_BYTES.min(length - start);
                let fetch = async move { mount.fetch(&file, start, size, mount.deadline()).await };
                self.prefetched.add((id, calm), size, fetch);
            }
            return None;
        };
        let bytes = fetched(segment, deadline).await;
        // The kernel keeps what it has read.
        if bytes.as_ref().is_none_or(|bytes| range == (0..bytes.len())) {
            self.prefetched.remove(id);
        }
        let bytes = bytes.filter(|bytes| bytes.len() >= range.end && self.calm(file) == Some(calm))?;
        // An fsync must cover what its caller has read.
        file.inner.lock().note_unannounced_data();
        Some(bytes.slice(range))
    }

    /// A program begins to read this file.
    fn fetch_following(self: &Arc<Self>, inode: InodeId) {
        let following = self.session.prefetcher.lock().read_after(inode);
        let known = |inode| match self.session.known(&NamespaceRead::GetAttributes { inode })? {
            Ok(NamespaceAnswer::Attributes(attributes)) => self.fetchable(&attributes),
            _ => None,
        };
        let files: Vec<_> = following.into_iter().filter_map(known).collect();

        for (file, cipher, calm) in files {
            let mount = Arc::clone(self);
            let fetch = async move { Ok(mount.read_small(file, &cipher).await?.ok_or(ErrorCode::NotSupported)?) };
            self.prefetched.add(((file.inode, 0), calm), file.length_bytes, fetch);
        }
    }

    /// `None`: the file is not to be fetched ahead, or not without asking the metadata group.
    fn fetchable(&self, attributes: &Attributes) -> Option<(SmallFile, Arc<BlockCipher>, Calm)> {
        let file = self.small_file(attributes).filter(|it| it.level != Level::One)?;
        // A refusal or an open would enter the audit trail, although the user has tried nothing.
        let may_read =
            attributes.rights.is_none_or(|rights| rights.read) && !self.session.records_opens(attributes.volume);
        let calm = self.calm_of(attributes).filter(|_| may_read)?;
        if self.prefetched.has((file.inode, 0), calm) {
            return None;
        }
        let cipher = self.session.keys.known_cipher(attributes, attributes.file.as_ref()?);
        Some((file, cipher.ok()??, calm))
    }
}
