//! Begins the history of one engine with the state that the other, or a lost group, has left.
//!
//! All servers have the same rows then, so each writes the first snapshot by itself.

use std::collections::BTreeSet;
use std::sync::Arc;

use dfs_bft::Head;
use dfs_common::codec;
use openraft::{CommittedLeaderId, Membership};

use crate::byzantine::position_of;
use crate::error::ConsensusError;
use crate::options::RaftOptions;
use crate::state_machine::{MachineError, RowSink, StateMachine};
use crate::types::{LogId, Position, StoredMembership};

/// Which engine orders the commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Raft,
    Byzantine,
}

/// Brings the state to the end of a log whose group is lost, and returns the last index. Entries
/// that were not known to be committed count too, since the others may have acknowledged them.
pub fn replay(
    options: &RaftOptions,
    mode: Mode,
    machine: &Arc<dyn StateMachine>,
) -> Result<Option<u64>, ConsensusError> {
    if mode == Mode::Byzantine {
        crate::byzantine::replay(options, &**machine)?;
    } else {
        let (log, _, mut store, _) = crate::recovery::recover(options, Arc::clone(machine))?;
        let applied = store.apply_all();
        log.close();
        applied?;
    }
    Ok(crate::machine::read_position(&**machine)?.applied.map(|id| id.index))
}

/// The state with one row replaced, at another position.
struct RenumberedState<'a> {
    machine: &'a dyn StateMachine,
    row: (Vec<u8>, Vec<u8>),
    position: Vec<u8>,
}

impl crate::snapshot::Export for RenumberedState<'_> {
    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError> {
        self.machine
            .export(&mut |key, value| sink(key, if key == self.row.0 { &self.row.1 } else { value }))?;
        Ok(self.position.clone())
    }
}

/// Writes the state, with `row` in place of the one with that key, as the first snapshot in
/// `options.directory`. Each `era` has positions of its own, so nothing signed in one counts in
/// another.
pub fn found_from_state(
    options: &RaftOptions,
    (mode, era): (Mode, u64),
    machine: &dyn StateMachine,
    row: (Vec<u8>, Vec<u8>),
) -> Result<(), ConsensusError> {
    let index = era << 40;
    let position = match mode {
        Mode::Byzantine => position_of(Head {
            height: index,
            primary: options.members.first().copied().unwrap_or(options.me),
        }),
        Mode::Raft => {
            let applied = Some(LogId::new(CommittedLeaderId::new(0, 0), index));
            let voters: BTreeSet<u64> = options.members.iter().map(|id| id.0).collect();
            Position {
                applied,
                membership: StoredMembership::new(applied, Membership::new(vec![voters], ())),
            }
        }
    };
    let position = codec::encode(&position).map_err(ConsensusError::StateUnreadable)?;
    let snapshots = options.open_snapshots(None)?;
    snapshots.build(&RenumberedState { machine, row, position })?;
    Ok(())
}
