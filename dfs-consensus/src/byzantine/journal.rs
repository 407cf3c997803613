//! A replica's journal, in the files of the Raft log: each entry holds some [`Record`]s.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use dfs_bft::{Block, Decision, Head, Record, SavedState, WINDOW};
use dfs_common::{MetaId, codec};
use openraft::{CommittedLeaderId, EntryPayload};

use crate::error::{ConsensusError, LogError};
use crate::log::Log;
use crate::machine::read_position;
use crate::options::RaftOptions;
use crate::snapshot::Snapshots;
use crate::state_machine::StateMachine;
use crate::types::{CommandBatch, Entry, LogId, Position, StoredMembership};

/// With one more block of the largest size, a batch of messages still fits a request.
pub(super) const BATCH_BYTES: usize = 256 << 10;
/// Further records go into the next entry.
const ENTRY_BYTES: usize = 128 << 10;

/// A position is the same on all servers. Snapshots are ordered by their term, so that is the
/// height too.
pub(crate) fn position_of(head: Head) -> Position {
    let applied = Some(LogId::new(
        CommittedLeaderId::new(head.height, head.primary.0),
        head.height,
    ));
    Position {
        applied,
        membership: StoredMembership::default(),
    }
}

pub(super) const fn head_of(id: LogId) -> Head {
    Head {
        height: id.index,
        primary: MetaId(id.leader_id.node_id),
    }
}

fn log_id(index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(1, 0), index)
}

/// Applies a block, and returns the outcome of each command.
pub fn apply(machine: &dyn StateMachine, block: &Block) -> Result<Vec<Vec<u8>>, ConsensusError> {
    let failed = |error: dfs_common::Error| ConsensusError::Machine(error.into());
    let time = codec::encode(&block.time).map_err(failed)?;
    let commands: Vec<Vec<u8>> = block
        .entries
        .iter()
        .map(|entry| [&time, &entry.command[..]].concat())
        .collect();
    let position = codec::encode(&position_of(Head {
        height: block.height,
        primary: block.author,
    }))
    .map_err(failed)?;
    machine
        .apply(&commands.iter().map(Vec::as_slice).collect::<Vec<_>>(), &position)
        .map_err(ConsensusError::Machine)
}

fn records(log: &Log, index: u64) -> Result<Vec<Record>, ConsensusError> {
    let mut records = Vec::new();
    for entry in log.read(index, index + 1)? {
        if let EntryPayload::Normal(batch) = entry.payload {
            for bytes in batch.0 {
                records.push(codec::decode(&bytes).map_err(super::stopped)?);
            }
        }
    }
    Ok(records)
}

/// The decisions in these entries from a height on, as many as fit a message. Blocks on the disk.
pub(super) fn read_decisions(log: &Log, from: u64, indexes: &[u64]) -> Result<Vec<Arc<Decision>>, ConsensusError> {
    let (mut found, mut bytes) = (Vec::new(), 0);
    for &index in indexes {
        for record in records(log, index)? {
            if let Record::Decided(decision) = record
                && decision.block.height == from + found.len() as u64
            {
                bytes += decision.block.size_bytes() + 1_024;
                if bytes > BATCH_BYTES && !found.is_empty() {
                    return Ok(found);
                }
                found.push(decision);
            }
        }
    }
    Ok(found)
}

pub(super) struct Journal {
    pub(super) log: Log,
    next_index: u64,
    /// The lowest height whose decision is here, and the entry of each from there on.
    first_height: u64,
    indexes: VecDeque<u64>,
    /// Not handed to the log yet.
    unwritten: Vec<Record>,
}

impl Journal {
    /// Opens the journal, and brings the state to its end. Blocks on the disk.
    pub(super) fn open(
        options: &RaftOptions,
        machine: &dyn StateMachine,
    ) -> Result<(Self, Arc<Snapshots>, SavedState), ConsensusError> {
        let snapshots = Arc::new(options.open_snapshots(None)?);
        let log = Log::open(&options.log_options())?;
        let next_index = log.state().1.map_or(0, |id| id.index + 1);
        let mut this = Self {
            log,
            next_index,
            first_height: 0,
            indexes: VecDeque::new(),
            unwritten: Vec::new(),
        };
        let snapshot = snapshots.current().and_then(|(meta, _)| meta.last_log_id).map(head_of);
        let base = snapshot.unwrap_or(Head {
            height: 0,
            primary: options.members.first().copied().unwrap_or(options.me),
        });
        let resumed = this
            .scan(base)
            .and_then(|resumed| this.restore(machine, &snapshots, base).map(|()| resumed));
        let resumed = resumed.inspect_err(|_| this.log.close())?;
        Ok((this, snapshots, resumed))
    }

    fn scan(&mut self, base: Head) -> Result<SavedState, ConsensusError> {
        let purged = self.log.state().0;
        let mut resumed = SavedState {
            base,
            decisions: Vec::new(),
            steps: Vec::new(),
            silent_until: purged.map(|_| 0),
        };
        for index in purged.map_or(0, |id| id.index + 1)..self.next_index {
            for record in records(&self.log, index)? {
                match record {
                    Record::Step(step) => {
                        resumed.steps.push(step);
                        continue;
                    }
                    Record::SilentUntil(height) => resumed.silent_until = Some(height),
                    Record::Decided(decision) => {
                        self.note(decision.block.height, index);
                        resumed.decisions.push(decision);
                        let surplus = resumed
                            .decisions
                            .len()
                            .saturating_sub(self.indexes.len().min(WINDOW as usize));
                        resumed.decisions.drain(..surplus);
                    }
                }
                resumed.steps.clear();
            }
        }
        match resumed.decisions.first() {
            Some(first) if self.next_height() > base.height => resumed.base.height = first.block.height - 1,
            _ => {
                resumed.decisions.clear();
                self.skip_to(base.height + 1);
            }
        }
        Ok(resumed)
    }

    fn restore(&self, machine: &dyn StateMachine, snapshots: &Snapshots, snapshot: Head) -> Result<(), ConsensusError> {
        let mut applied = read_position(machine)?.applied.map_or(0, |id| id.index);
        if applied >= self.next_height() {
            let log = format!("decisions up to {}", self.next_height() - 1);
            return Err(ConsensusError::StateAhead {
                position: applied.to_string(),
                log,
            });
        }
        if applied + 1 < self.first_height {
            let found = snapshots.current().filter(|_| snapshot.height + 1 >= self.first_height);
            let (meta, path) = found.ok_or(ConsensusError::Gap {
                from: applied + 1,
                to: self.first_height,
            })?;
            snapshots.import(&path, &meta, machine)?;
            applied = snapshot.height;
        }
        while applied + 1 < self.next_height() {
            let decisions = read_decisions(&self.log, applied + 1, &self.indexes_from(applied + 1))?;
            if decisions.is_empty() {
                return Err(ConsensusError::Gap {
                    from: applied + 1,
                    to: self.next_height(),
                });
            }
            for decision in decisions {
                apply(machine, &decision.block)?;
                applied += 1;
            }
        }
        Ok(())
    }

    fn next_height(&self) -> u64 {
        self.first_height + self.indexes.len() as u64
    }

    pub(super) const fn first_height(&self) -> u64 {
        self.first_height
    }

    /// The decisions before this height are in a snapshot only.
    pub(super) fn skip_to(&mut self, height: u64) {
        (self.first_height, self.indexes) = (height, VecDeque::new());
    }

    fn note(&mut self, height: u64, index: u64) {
        if height != self.next_height() {
            self.skip_to(height);
        }
        self.indexes.push_back(index);
    }

    /// The entries with the next decisions from this height on.
    pub(super) fn indexes_from(&self, height: u64) -> Vec<u64> {
        const TOGETHER: usize = 256;
        let Some(skipped) = height.checked_sub(self.first_height) else {
            return Vec::new();
        };
        let mut indexes: Vec<u64> = self
            .indexes
            .iter()
            .skip(skipped as usize)
            .take(TOGETHER)
            .copied()
            .collect();
        indexes.dedup();
        indexes
    }

    /// Every write to the log costs a sync. So steps wait until this replica sends what follows
    /// from them, and a decision makes them needless.
    pub(super) fn append(&mut self, records: Vec<Record>) -> Result<(), ConsensusError> {
        let is_step = |record: &Record| matches!(record, Record::Step(_));
        for record in records {
            if record.decision().is_some() {
                self.unwritten.retain(|earlier| !is_step(earlier));
            }
            self.unwritten.push(record);
        }
        if self.unwritten.iter().all(is_step) {
            return Ok(());
        }
        self.write()
    }

    /// Returns before the records are on the disk.
    pub(super) fn write(&mut self) -> Result<(), ConsensusError> {
        let mut batches: Vec<Vec<Bytes>> = Vec::new();
        let mut bytes = ENTRY_BYTES;
        for record in &std::mem::take(&mut self.unwritten) {
            let encoded = codec::encode(record).map_err(super::stopped)?;
            bytes += encoded.len();
            if let Some(batch) = batches.last_mut().filter(|_| bytes <= ENTRY_BYTES) {
                batch.push(encoded.into());
            } else {
                bytes = encoded.len();
                batches.push(vec![encoded.into()]);
            }
            if let Record::Decided(decision) = record {
                self.note(decision.block.height, self.next_index + batches.len() as u64 - 1);
            }
        }
        let entry = |(index, batch)| Entry {
            log_id: log_id(index),
            payload: EntryPayload::Normal(CommandBatch(batch)),
        };
        let entries: Vec<Entry> = (self.next_index..).zip(batches).map(entry).collect();
        if !entries.is_empty() {
            self.next_index += entries.len() as u64;
            // A failure stops the log, which the next call reports.
            self.log.append(entries, Box::new(drop))?;
        }
        Ok(())
    }

    /// Waits until the records that were written are on the disk.
    pub(super) async fn sync(&self) -> Result<(), LogError> {
        match self.next_index.checked_sub(1) {
            Some(last) => self.log.durable(log_id(last)).await,
            None => Ok(()),
        }
    }

    /// Removes what comes before the decision of this height.
    pub(super) fn purge(&mut self, height: u64) {
        let count = height.saturating_sub(self.first_height) as usize;
        if let Some(upto) = self
            .indexes
            .get(count)
            .and_then(|index| index.checked_sub(1))
            .filter(|_| count > 0)
        {
            self.indexes.drain(..count);
            self.first_height = height;
            let log = self.log.clone();
            dfs_tasks::spawn_blocking(move || log.purge(log_id(upto)));
        }
    }
}
