//! Makes, expands and removes volumes and their snapshots. Each call can be repeated, also after it
//! was cut off.

mod cluster;
mod create;
mod delete;
mod paging;
mod record;
mod sizes;
mod snapshots;
mod volumes;

use std::path::PathBuf;
use std::time::Duration;

use parking_lot::Mutex;

use self::cluster::Cluster;
use self::delete::Backlog;
use crate::layout::Layout;
use crate::status::Answer;
use crate::turns::Turns;

/// How long a call waits for its place. The sidecars repeat it afterwards.
const QUEUE_PATIENCE: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub struct Controller {
    layout: Layout,
    file: PathBuf,
    turns: Turns,
    backlog: Mutex<Backlog>,
}

/// Each call has a connection to the cluster, so their number is bounded. Calls that take as long
/// as a tenant's data wants have bounds of their own, and so delay no others.
#[derive(Clone, Copy, Debug, derive_more::Display)]
enum Lane {
    #[display("short requests")]
    Short,
    #[display("copies of volumes")]
    Copy,
    #[display("deletions of volumes")]
    Deletion,
    #[display("new snapshots")]
    Snapshot,
}

impl Controller {
    /// `file` describes the cluster.
    #[must_use]
    pub fn new(layout: Layout, file: PathBuf) -> Self {
        Self {
            layout,
            file,
            turns: Turns::default(),
            backlog: Mutex::default(),
        }
    }

    fn call<T>(&self, lane: Lane, work: impl FnOnce(&Cluster<'_>) -> Answer<T>) -> Answer<T> {
        let most = match lane {
            Lane::Short | Lane::Deletion => 16,
            Lane::Copy | Lane::Snapshot => 8,
        };
        let _place = self.turns.wait(lane, most, QUEUE_PATIENCE)?;
        Cluster::with(&self.file, &self.layout, work)
    }
}
