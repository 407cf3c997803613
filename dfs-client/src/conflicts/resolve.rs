//! Resolves a conflict: keeps one of the two versions, both, or what a program made of them.

use std::sync::Arc;

use dfs_common::conflict::ConflictEntry;
use dfs_common::wire::namespace::{Attributes, NamespaceChange, NamespaceOp, SetAttributes};
use dfs_common::{CutKind, ErrorCode, FileHandleId, Resolution, Result};
use tokio::io::{AsyncRead, AsyncReadExt};

use super::listing::Paths;
use super::reason::{Reason, check_open, or_gone};
use super::versions::{MIB, READ, Versions, write_all};
use crate::client::Client;
use crate::leader::mismatch;
use crate::meta::SYSTEM;
use crate::options::{OpenMode, SyncScope};

const WRITE: OpenMode = OpenMode { write: true, ..READ };

/// Which version stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    /// The file keeps its present content.
    Current,
    /// The other version replaces it.
    Other,
    /// The other version becomes a file of its own next to it.
    Both,
}

impl Client {
    /// Carries out the choice, makes it durable, and resolves the conflict. For [`Choice::Both`] it
    /// returns the path of the new file, or `None` if the two versions are the same and need no
    /// other file.
    ///
    /// # Errors
    /// `NotFound`: the file is gone. `Exists`: another file has the new file's name. After any
    /// error the conflict can be resolved again.
    pub async fn resolve(&self, entry: &ConflictEntry, choice: Choice, by: &str) -> Result<Option<Vec<u8>>> {
        let (inode, id) = (entry.conflict.inode, entry.conflict.id);
        let (sibling, how) = match choice {
            Choice::Current => {
                // Also while the other version is still being copied, since the node that copies it
                // may never return.
                if entry.conflict.state.is_resolved() {
                    check_open(entry)?;
                }
                entry.path.as_ref().ok_or(Reason::Gone(id))?;
                (None, Resolution::Current)
            }
            Choice::Other => {
                let versions = self.versions(entry).await?;
                self.put_other(&versions).await.map_err(or_gone(id))?;
                (None, Resolution::Other)
            }
            Choice::Both => {
                let versions = self.versions(entry).await?;
                // This happens when a mount found its write lost and repeated it, and the lost one
                // came back as the other version.
                if self
                    .has_other(&versions, versions.attributes())
                    .await
                    .map_err(or_gone(id))?
                {
                    (None, Resolution::Current)
                } else {
                    let sibling = self.make_sibling(&versions).await.map_err(or_gone(id))?;
                    (Some(sibling), Resolution::Both)
                }
            }
        };
        self.record_resolution(inode, id, how, by).await?;
        Ok(sibling)
    }

    /// Replaces the file with what a program made of the two versions, and resolves the conflict.
    ///
    /// # Errors
    /// `Busy`: the file was written after the versions were read, so they must be merged again.
    /// `NotFound`: the file is gone.
    pub async fn resolve_merged<R: AsyncRead + Unpin>(
        &self,
        versions: &Versions,
        content: &mut R,
        by: &str,
    ) -> Result<()> {
        let (inode, id) = (versions.inode(), versions.id());
        check_open(&self.one(inode, id, Paths::Omitted).await?)?;
        self.replace(versions, content).await.map_err(or_gone(id))?;
        self.record_resolution(inode, id, Resolution::Application, by).await
    }

    /// Writes the other version's blocks to the file. If they determine where the file ends, its
    /// length is set first, on condition that nobody wrote to it after the versions were read. What
    /// others append later lies beyond the chosen end, and stays.
    async fn put_other(&self, versions: &Versions) -> Result<()> {
        let (now, handle, _) = self.open(versions.inode(), WRITE).await?;
        let since = self.seen(handle);
        let put = async {
            let then = versions.attributes();
            let other = versions.other();
            let decides = other.end(then.length_bytes).is_some() || other.end(now.length_bytes).is_some();
            if decides && !is_unchanged(then, &now) {
                return Err(Reason::WrittenMeanwhile {
                    again: "resolve it again",
                }
                .into());
            }
            let length = other.length(now.length_bytes);
            if length != now.length_bytes {
                self.end_at(handle, length, since?, "resolve it again").await?;
            }
            for (offset, piece) in other.filled(length) {
                write_all(self, handle, offset, piece).await?;
            }
            self.fsync(handle, SyncScope::All).await
        }
        .await;
        self.release(handle)?;
        put
    }

    async fn replace<R: AsyncRead + Unpin>(&self, versions: &Versions, content: &mut R) -> Result<()> {
        let (now, handle, _) = self.open(versions.inode(), WRITE).await?;
        let since = self.seen(handle);
        let replaced = async {
            if !is_unchanged(versions.attributes(), &now) {
                return Err(Reason::WrittenMeanwhile { again: "run it again" }.into());
            }
            let mut at = 0;
            loop {
                let mut piece = Vec::with_capacity(MIB);
                let mut part = (&mut *content).take(MIB as u64);
                part.read_to_end(&mut piece).await.map_err(Reason::Copy)?;
                if piece.is_empty() {
                    // So that this mount has nothing left to report.
                    self.fsync(handle, SyncScope::All).await?;
                    self.end_at(handle, at, since?, "run it again").await?;
                    return self.fsync(handle, SyncScope::All).await;
                }
                let size = piece.len();
                // Bytes that are the same already are not written, so they are safe if this stops
                // halfway. Nothing is read beyond the end: that would request attributes, which may
                // show this mount's own commit before its answer arrives.
                let within = at + size as u64 <= now.length_bytes;
                if !within || self.read_upto(handle, at, size).await? != piece {
                    write_all(self, handle, at, piece.into()).await?;
                }
                at += size as u64;
            }
        }
        .await;
        self.release(handle)?;
        replaced
    }

    /// The number of changes to the open file that others may have made, as far as this mount
    /// knows.
    fn seen(&self, handle: FileHandleId) -> Result<u64> {
        Ok(self.mount().handle(handle)?.file.foreign())
    }

    /// Sets the file's length, unless somebody else has changed the file since `since`. In that
    /// case the length stays as it is.
    ///
    /// A cut that removes nothing goes first. The answer to it includes every earlier change, and
    /// nobody can extend the file while the cut is in progress.
    async fn end_at(&self, handle: FileHandleId, length: u64, since: u64, again: &'static str) -> Result<()> {
        let mount = self.mount();
        let file = Arc::clone(&mount.handle(handle)?.file);
        let inode = file.inode;
        let fence = NamespaceOp::BeginCut {
            inode,
            kind: CutKind::Garbage,
            mtime: None,
            only_in: None,
        };
        let begun = mount.session.change(SYSTEM, fence, mount.deadline()).await?;
        let NamespaceChange::CutBegun { attributes, .. } = begun else {
            return Err(mismatch());
        };
        let (unchanged, cut) = {
            let mut inner = file.inner.lock();
            inner.learn_own(&attributes);
            (inner.foreign() == since, inner.cut())
        };
        if unchanged && attributes.length_bytes != length {
            let set = SetAttributes::default();
            return self
                .set_attributes(SYSTEM, inode, set, Some(length), Some(handle))
                .await
                .map(|_| ());
        }
        let end = NamespaceOp::SetLength {
            inode,
            length_bytes: attributes.length_bytes,
            mtime: Some(attributes.mtime),
            cut: Some(cut),
        };
        match mount.session.change(SYSTEM, end, mount.deadline()).await {
            Ok(NamespaceChange::Entry { attributes, .. }) => file.inner.lock().learn_own(&attributes),
            Ok(_) => return Err(mismatch()),
            // Another cut has begun, which ended this one.
            Err(error) if error.code == ErrorCode::StaleCut => return Err(Reason::WrittenMeanwhile { again }.into()),
            Err(error) => return Err(error),
        }
        if unchanged {
            Ok(())
        } else {
            Err(Reason::WrittenMeanwhile { again }.into())
        }
    }
}

/// Every change of an inode raises `change`.
fn is_unchanged(then: &Attributes, now: &Attributes) -> bool {
    then.change == now.change
}
