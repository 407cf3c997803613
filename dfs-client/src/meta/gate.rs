//! The state of the pause for a snapshot, which `pause` keeps.

use dfs_common::wire::snapshots::PauseId;
use parking_lot::Mutex;
use std::sync::atomic::AtomicBool;
use tokio::sync::RwLock;
use tokio_util::sync::DropGuard;

#[derive(Debug, Default)]
pub(crate) struct Pause {
    pub(super) gate: RwLock<()>,
    /// Dropping the guard ends the pause.
    pub(super) present: Mutex<Option<(PauseId, DropGuard)>>,
    pub(super) is_standby: AtomicBool,
}
