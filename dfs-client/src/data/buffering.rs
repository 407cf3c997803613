//! Takes a write into the buffer. [`FileCore::write`] decides, and this waits for what that lacks.
//!
//! [`FileCore::write`]: dfs_file::state::FileCore::write

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::{ErrorCode, Result};
use dfs_file::write_call::{Buffered, Circumstances, FileChange, Obstacle, Right, WriteCall, WriteKind};
use dfs_file::write_state::Need;
use dfs_net::BoxFuture;
use tokio::sync::RwLockReadGuard;
use tokio::time::Instant;

use super::room::Room;
use super::waiting::timeout;
use super::writer::too_big;
use crate::chunks::Durability;
use crate::mount::reason::Reason;
use crate::mount::state::{Cover, FileState};
use crate::mount::{Handle, Mount};

/// A call that takes longer may have been killed before its data arrives here.
const PROMPT: Duration = Duration::from_millis(2);

/// Keeps truncations out, and has what was done to get the lease.
type Turn<'a> = (RwLockReadGuard<'a, ()>, Cover<'a>);

impl Mount {
    /// Adds a write to the buffer. Waits while too much is dirty.
    pub(crate) fn write<'a>(
        self: &'a Arc<Self>,
        handle: &'a Handle,
        (offset, data): (u64, &'a Bytes),
        kind: WriteKind,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<u32>> {
        Box::pin(async move {
            let file = &handle.file;
            if !handle.mode.write {
                return Err(Reason::NotForWriting(file.inode).into());
            }
            if data.is_empty() {
                return Ok(0);
            }
            // If the process is killed, the handle may be closed in the meantime. The file's state
            // must not be dropped before the write is done.
            let _user = self.using(file);
            let mut call = WriteCall {
                offset,
                data,
                kind,
                is_cached: handle.mode.is_cached(),
                begun: None,
                has_called: false,
            };
            let (began, mut drawn) = (Instant::now(), None);
            let mut room = self.try_reserve(file, data.len());
            let mut turn = file.gate.try_read().ok().map(|gate| (gate, Cover::Unchecked));
            let mut buffered = loop {
                let obstacle = match self.try_write(handle, &mut call, (room.as_ref(), turn.as_ref()), began)? {
                    Ok(buffered) => break buffered,
                    Err(obstacle) => obstacle,
                };
                // Neither a truncation nor another mount may wait behind what follows.
                drop(turn.take());
                match obstacle {
                    Obstacle::TooBig(end) => return Err(too_big(file, end)),
                    Obstacle::Allowance => {
                        // A full volume must not take the buffer from the others.
                        room = None;
                        let at = (kind != WriteKind::Append).then_some(offset);
                        drawn = Some(self.draw(file, (at, data.len() as u64), deadline).await?);
                    }
                    Obstacle::BufferRoom | Obstacle::Right => {}
                    Obstacle::Gap => self.clear_gap(file, offset, deadline).await?,
                    Obstacle::Stores => {
                        self.call_readers(file, None).await;
                        call.has_called = true;
                    }
                }
                if room.is_none() {
                    room = Some(self.reserve(file, data.len(), deadline).await?);
                }
                turn = Some(self.write_turn(file, kind, deadline).await?);
            };
            for (index, slab) in std::mem::take(&mut buffered.full) {
                self.start(file, index, slab, Durability::Later);
            }
            // The room for what the buffer grew by is returned when the data has arrived.
            if let Some(mut room) = room {
                room.keep(buffered.grown_bytes);
            }
            drop((drawn, turn));
            self.finish_write(file, &buffered).await;
            Ok(data.len() as u32)
        })
    }

    /// One attempt, under one lock. The end of a lease takes that too, and so finds the write.
    fn try_write(
        &self,
        handle: &Handle,
        call: &mut WriteCall<'_>,
        (room, turn): (Option<&Room<'_>>, Option<&Turn<'_>>),
        began: Instant,
    ) -> Result<std::result::Result<Buffered, Obstacle>> {
        let file = &handle.file;
        let mut inner = file.inner.lock();
        // Returned once for each late error, because there may be room again. fsync and close
        // report it too.
        if call.begun.is_none()
            && let Some(error) = inner.errors().peek(&mut handle.seen_by_writes.lock())
            && error.code == ErrorCode::NoSpace
        {
            return Err(error);
        }
        let is_held = self.session.may_grow(file.inode).is_some();
        let now = Circumstances {
            right: match turn {
                Some((_, Cover::Waived)) => Right::Waived,
                Some(_) if is_held || self.session.may_write(file.inode) => Right::Granted,
                _ => Right::Missing,
            },
            has_buffer_room: room.is_some(),
            is_held,
            session: file.session,
            volume: file.volume,
            max_length_bytes: file.layout().max_length_bytes(),
            read_level: file.read_level,
            pages: &self.kernel_pages,
            now_ms: self.now_ms(),
            time: self.session.file_clock.now(),
        };
        let draw = |owner, bytes| self.allowances.take((file.volume, owner), self.session.id(), bytes);
        let outcome = inner.write(call, &now, draw);
        if now.right != Right::Missing && (!call.is_cached || began.elapsed() > PROMPT) {
            // The kernel may have read the old data again in the meantime.
            inner.doubt_pages();
        }
        Ok(outcome)
    }

    async fn write_turn<'a>(
        self: &Arc<Self>,
        file: &'a Arc<FileState>,
        kind: WriteKind,
        deadline: Instant,
    ) -> Result<Turn<'a>> {
        let late = || format!("write to inode {}: a truncation of it has not finished", file.inode);
        let gate = timeout(deadline, file.gate.read(), late).await?;
        let need = match kind {
            WriteKind::Append => Need::Certain,
            WriteKind::AtOffset | WriteKind::Mapping => Need::IfPossible,
        };
        Ok((gate, self.cover(file, need, deadline).await?))
    }

    async fn finish_write(self: &Arc<Self>, file: &Arc<FileState>, buffered: &Buffered) {
        match buffered.callback {
            None => {}
            Some(FileChange::Content) => self.call_readers(file, None).await,
            Some(FileChange::Length(length)) => self.call_readers(file, Some(length)).await,
            Some(FileChange::Mapping) => self.call_readers_soon(file),
        }
        if let Some(pages) = self.pages.get().filter(|_| buffered.displaced.is_some()) {
            pages.refresh(self, file.inode, buffered.displaced).await;
        }
    }
}
