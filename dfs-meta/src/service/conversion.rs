//! The first start of a server after `dfs meta convert`.

use std::fs;

use dfs_consensus::{Mode, RaftOptions, StateMachine, found_from_state};
use tracing::info;

use super::data_directory::DataDirectory;
use super::error::StartError;
use super::shared::AppliedState;

/// If the directory has the log of the other mode, begins this one's with the frozen state. A crash
/// before the old log is gone only repeats that.
pub(super) fn convert(
    data: &DataDirectory,
    mode: Mode,
    options: &RaftOptions,
    (state, machine): (&AppliedState, &dyn StateMachine),
) -> Result<(), StartError> {
    let before = data.consensus(if mode == Mode::Raft {
        Mode::Byzantine
    } else {
        Mode::Raft
    });
    if !before.exists() {
        return Ok(());
    }
    let conversions = state.conversions().map_err(|error| StartError::State(error.into()))?;
    if !conversions.is_frozen {
        return Err(StartError::OtherMode(before));
    }
    let (new, aside) = (&options.directory, before.with_extension("converted"));
    for stale in [new, &aside].into_iter().filter(|path| path.exists()) {
        fs::remove_dir_all(stale).map_err(StartError::io("remove", stale))?;
    }

    let row = conversions
        .thawed_row()
        .map_err(|error| StartError::State(error.into()))?;
    found_from_state(options, (mode, conversions.count), machine, row).map_err(StartError::Consensus)?;
    let sync = |path: Option<&std::path::Path>| path.map_or(Ok(()), |path| fs::File::open(path)?.sync_all());
    let switch = || {
        sync(Some(new))
            .and(sync(new.parent()))
            .and_then(|()| fs::rename(&before, &aside))
            .and_then(|()| sync(new.parent()))
    };
    switch().map_err(StartError::io("put aside", &before))?;
    fs::remove_dir_all(&aside).map_err(StartError::io("remove", &aside))?;
    info!(?mode, "this server is converted");
    Ok(())
}
