//! Callbacks travel with the recalls, and end like them: with the mount's answer, or with its
//! leases. A mount that has missed one begins a new run, and then checks all its open files.

use dfs_common::wire::callback::CallbackDone;

use super::LeaseTable;
use super::holder::RecallKind;
use crate::call::{Call, CallState};

/// Answers of one session that are kept. Only those of callers that gave up pile up.
const ANSWERS_MAX: usize = 1_024;

impl LeaseTable {
    /// Queues a callback unless that has been done, and returns its state.
    pub fn call_back(&mut self, now_ms: u64, call: &mut Call) -> CallState {
        if self.unheard.contains(&call.session) && now_ms < self.earlier_until_ms {
            let longest_ms = self.earlier_until_ms - now_ms;
            return CallState::Waiting { longest_ms };
        }
        let Some(holder) = self.sessions.get_mut(&call.session) else {
            return CallState::Absent;
        };
        if let Some(answer) = call.queued.and_then(|(_, number)| holder.answers.remove(&number)) {
            return CallState::Answered(answer);
        }
        let is_queued = call.queued.is_some_and(|(run, _)| run == holder.run);
        match (holder.over_ms().saturating_sub(now_ms), holder.joined) {
            (0, false) => CallState::Absent,
            (0, true) => {
                self.expire(now_ms, call.session);
                CallState::Silent
            }
            (longest_ms, true) if !is_queued => {
                let number = holder.recall(call.inode, RecallKind::Callback(call.kind));
                call.queued = Some((holder.run, number));
                CallState::Queued { longest_ms }
            }
            (longest_ms, _) => CallState::Waiting { longest_ms },
        }
    }

    pub fn callback_done(&mut self, done: &CallbackDone) {
        let holder = self.sessions.get_mut(&done.session).filter(|_| done.term == self.term);
        let Some(holder) = holder.filter(|holder| done.number <= holder.recalls) else {
            return;
        };
        holder.answers.insert(done.number, done.file_use);
        if holder.answers.len() > ANSWERS_MAX {
            holder.answers.pop_first();
        }
        self.forgotten += 1;
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::callback::{CallbackKind, FileUse};
    use dfs_common::wire::lease::{GrantOrder, LEASE_OVER_MS, LeaseRun, RecallQuestion, Recalls};
    use dfs_common::{InodeId, SessionId};

    use super::*;

    const SESSION: SessionId = SessionId(1);
    const KIND: CallbackKind = CallbackKind::DropPages { length_bytes: Some(9) };

    fn ask(table: &mut LeaseTable, now_ms: u64, (run, done): (LeaseRun, u64)) -> Recalls {
        let _ = table.hear(&RecallQuestion {
            session: SESSION,
            run,
            done,
            wait_ms: 0,
            writing: Vec::new(),
            last_grant: GrantOrder::default(),
            holds: None,
        });
        table.answer(now_ms, SESSION)
    }

    fn join(table: &mut LeaseTable, now_ms: u64) -> LeaseRun {
        let run = ask(table, now_ms, (LeaseRun::default(), 0)).run;
        ask(table, now_ms, (run, 0)).run
    }

    #[test]
    fn a_callback_waits_for_the_answer_and_not_only_for_its_receipt() {
        let mut table = LeaseTable::new(3, 0, [SESSION]);
        let mut call = Call::new(SESSION, InodeId(7), KIND);
        assert!(matches!(table.call_back(0, &mut call), CallState::Waiting { .. }));
        let run = join(&mut table, 10);
        assert!(matches!(table.call_back(10, &mut call), CallState::Queued { .. }));
        let recalls = ask(&mut table, 10, (run, 0));
        assert_eq!(
            recalls.callbacks,
            ask(&mut table, 11, (run, 0)).callbacks,
            "it was lost"
        );
        assert_eq!(ask(&mut table, 12, (run, recalls.number)).callbacks, []);
        let done = |term| CallbackDone {
            session: SESSION,
            term,
            number: recalls.callbacks[0].number,
            file_use: FileUse::Open,
        };
        table.callback_done(&done(2));
        assert!(matches!(table.call_back(13, &mut call), CallState::Waiting { .. }));
        table.callback_done(&done(3));
        assert_eq!(table.call_back(14, &mut call), CallState::Answered(FileUse::Open));
    }

    #[test]
    fn a_mount_that_misses_a_callback_has_to_begin_a_new_run() {
        let mut table = LeaseTable::new(3, 0, []);
        let run = join(&mut table, 10);
        let (mut first, later) = (Call::new(SESSION, InodeId(7), KIND), 10 + LEASE_OVER_MS);
        let mut second = first;
        assert!(matches!(table.call_back(10, &mut first), CallState::Queued { .. }));
        assert_eq!(table.call_back(later, &mut first), CallState::Silent);
        assert_eq!(table.call_back(later, &mut second), CallState::Absent);
        assert!(ask(&mut table, later, (run, 0)).run > run);
        assert!(matches!(table.call_back(later, &mut second), CallState::Waiting { .. }));
    }
}
