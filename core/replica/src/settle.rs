//! Settling: ensures that the second member has every mutation that the head kept from earlier
//! epochs.
//!
//! A write at QUORUM is on the first two members. When one of them fails, the next member takes its
//! place, and may lack what is pending at the head. Until it has that durably, only the head is
//! complete. So the head of a chain that is not settled waits until its successor has everything
//! that was pending when the epoch began, has the successor's store synced, and reports that the
//! chain is settled. The sync is needed because a write that was synced at QUORUM was on two disks,
//! and one of them may be gone.

use dfs_common::planted::{self, Bug};
use dfs_common::{Error, Level};

use super::effect::{Effect, Report};
use super::state::{Purpose, ReplicaCore, Role, Settlement, Successor};
use super::sync::RETRY_MS;

impl ReplicaCore {
    /// Called at the beginning of an epoch, once the pending mutations have been forwarded again.
    pub(super) fn start_settling(&mut self) {
        let unsettled = self.config.as_ref().is_some_and(|config| !config.settled);
        let successor = matches!(
            self.role,
            Role::Serving {
                predecessor: None,
                successor: Successor::Serving(_),
            }
        );
        if !unsettled || !successor {
            return;
        }
        self.settling = Some(Settlement {
            left: self
                .queues
                .iter()
                .filter(|_| !planted::is(Bug::SettledUnheard))
                .flat_map(|(&chunk, queue)| queue.entries.iter().map(move |entry| (chunk, entry.version)))
                .collect(),
            flushing: false,
        });
        self.advance_settling();
    }

    pub(super) fn advance_settling(&mut self) {
        let Some(settling) = self.settling.as_mut().filter(|settling| !settling.flushing) else {
            return;
        };
        let queues = &self.queues;
        settling.left.retain(|&(chunk, version)| {
            queues
                .get(&chunk)
                .and_then(|queue| queue.entries.iter().find(|entry| entry.version == version))
                .is_some_and(|entry| !entry.has(Level::Quorum))
        });
        if settling.left.is_empty() {
            settling.flushing = true;
            if planted::is(Bug::SettledUnflushed) {
                return self.second_flushed(&Ok(()));
            }
            self.flush_second(0);
        }
    }

    fn flush_second(&mut self, after_ms: u64) {
        let Some(to) = self.successor() else {
            return;
        };
        let ticket = self.ticket(Purpose::FlushSecond);
        self.send_sync((to, after_ms), Level::Quorum, Vec::new(), ticket);
    }

    pub(super) fn second_flushed(&mut self, result: &Result<(), Error>) {
        if self.settling.is_none() {
            return;
        }
        if result.is_err() {
            return self.flush_second(RETRY_MS);
        }
        self.settling = None;
        let epoch = self.epoch();
        self.effects.push(Effect::Report(Report::Settled { epoch }));
    }
}
