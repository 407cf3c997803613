//! `dfs_consensus::room::Room` for a disk that never fills up.

use dfs_common::wire::meta::DiskRoom;

#[derive(Debug)]
pub struct Room;

impl Room {
    pub fn report(&self) -> DiskRoom {
        DiskRoom {
            total_bytes: 1 << 40,
            free_bytes: 1 << 40,
            kept_bytes: 0,
        }
    }

    pub const fn has_for_state(&self, _batch_bytes: u64) -> bool {
        true
    }

    pub const fn is_closing(&self) -> bool {
        false
    }
}
