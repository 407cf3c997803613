//! The bounds on what is buffered.

use std::sync::Arc;

use dfs_common::Result;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use super::waiting::timeout;
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;

/// Room for a write in the budgets of its file and of the mount. It is returned when this is
/// dropped, also by a killed writer.
#[derive(Default)]
pub(super) struct Room<'a> {
    permits: Vec<SemaphorePermit<'a>>,
}

impl Room<'_> {
    /// Keeps this much taken until the slab has arrived.
    pub(super) fn keep(&mut self, size: usize) {
        for permits in &mut self.permits {
            if let Some(kept) = permits.split(size) {
                kept.forget();
            }
        }
    }
}

impl Mount {
    pub(super) fn try_reserve<'a>(&'a self, file: &'a FileState, size: usize) -> Option<Room<'a>> {
        let take = |room: &'a Semaphore| room.try_acquire_many(size as u32).ok();
        let permits = vec![take(&file.dirty_room)?, take(&self.dirty_room)?];
        Some(Room { permits })
    }

    /// Waits until there is room for a write of this size.
    pub(super) async fn reserve<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        size: usize,
        deadline: Instant,
    ) -> Result<Room<'a>> {
        let mut held = Room::default();
        for (room, whole_mount) in [(&file.dirty_room, false), (&self.dirty_room, true)] {
            let permits = if let Ok(permits) = room.try_acquire_many(size as u32) {
                permits
            } else {
                // Slabs would wait for their age, so send everything now.
                if whole_mount {
                    self.busy_files().iter().for_each(|other| self.kick(other, 0));
                } else {
                    self.kick(file, 0);
                }
                timeout(deadline, room.acquire_many(size as u32), || {
                    format!(
                        "write to inode {}: the buffer is full and the chains accept no data",
                        file.inode
                    )
                })
                .await?
                .map_err(|_| Reason::Closing)?
            };
            held.permits.push(permits);
        }
        Ok(held)
    }

    pub(super) fn give_back(&self, file: &FileState, size: usize) {
        file.dirty_room.add_permits(size);
        self.dirty_room.add_permits(size);
    }
}
