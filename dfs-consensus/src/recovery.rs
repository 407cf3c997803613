//! What happens on the disk before Raft starts: recovery, and the preparation of a rebuild.

use std::path::Path;
use std::sync::Arc;

use tokio::sync::watch;

use super::directory::sync_directory;
use super::error::{ConsensusError, LogError, stopped};
use super::joining::{self, JoinState};
use super::log::Log;
use super::machine::{MachineStore, read_position};
use super::options::RaftOptions;
use super::state_machine::StateMachine;

/// Damaged logs that are kept for inspection. A disk with more rebuilds than this needs a person,
/// not another attempt.
const MAX_PUT_ASIDE: u32 = 16;

/// The log, how far snapshots cover it, the state machine, and whether this server is joining.
pub(super) type DiskState = (Log, watch::Receiver<u64>, MachineStore, JoinState);

/// Does everything that blocks on the disk before Raft can start.
pub(super) fn recover(options: &RaftOptions, machine: Arc<dyn StateMachine>) -> Result<DiskState, ConsensusError> {
    let (log, unread) = options.open_raft_files()?;
    let open = || -> Result<_, ConsensusError> {
        // A state that is as new as the snapshot does not need it, so that is verified later.
        let applied = read_position(&*machine)?.applied;
        let snapshots = options.open_snapshots(unread.filter(|it| it.meta.last_log_id <= applied))?;
        let covered = snapshots.covered();
        options.room.note_logged(log.bytes_since(*covered.borrow()));
        Ok((covered, MachineStore::open(machine, Arc::new(snapshots), &log)?))
    };
    let (covered, machine) = open().inspect_err(|_| log.close())?;
    let joining = JoinState::open(&options.directory, Arc::clone(&options.committed));
    Ok((log, covered, machine, joining))
}

/// Sets a damaged log and its snapshots aside (renamed, for inspection) and marks this server as
/// joining, so that it catches up before it votes. Keeps the vote if it can be read, so that the
/// server does not vote twice in a term.
pub fn reset_for_rebuild(directory: &Path) -> Result<(), ConsensusError> {
    joining::mark(directory)?;
    let log = directory.join("log");
    let vote = dfs_disk::directory::read_small(&log.join("vote")).ok();
    for name in ["log", "snapshots"] {
        let from = directory.join(name);
        if !from.exists() {
            continue;
        }
        let aside = (1..=MAX_PUT_ASIDE)
            .map(|number| directory.join(format!("{name}.damaged-{number}")))
            .find(|path| !path.exists())
            .ok_or_else(|| stopped(format!("{MAX_PUT_ASIDE} rebuilds are kept; remove some")))?;
        std::fs::rename(&from, &aside).map_err(LogError::io("putting aside", &from))?;
        tracing::warn!(aside = %aside.display(), "put aside; this server is rebuilt from the others");
    }
    if let Some(vote) = vote {
        std::fs::create_dir_all(&log).map_err(LogError::io("creating", &log))?;
        let path = log.join("vote");
        std::fs::write(&path, vote)
            .and_then(|()| std::fs::File::open(&path)?.sync_all())
            .map_err(LogError::io("writing", &path))?;
        sync_directory(&log)?;
    }
    sync_directory(directory)?;
    Ok(())
}
