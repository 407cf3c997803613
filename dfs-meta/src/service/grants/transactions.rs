//! The running transactions, their locks, and the deadlocks among them. Pure.
//!
//! Guards alone make transactions serializable. Locks only spare them retries, so the leader keeps
//! them in memory, and a new leader learns them from the next claims.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;

use dfs_common::wire::transaction::{CLAIM_OVER_MS, Claim, LockName, TransactionId, TransactionStatus};

/// Transactions of one session that run or have just ended.
const OF_SESSION_MAX: usize = 16_384;
/// Locks that the transactions of one session have or wait for.
const LOCKS_OF_SESSION_MAX: usize = 65_536;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("deadlock: {0}")]
    Deadlock(String),
    #[error("transaction {0} has ended")]
    Ended(TransactionId),
    #[error("this session has too many transactions, or they have too many locks")]
    TooMany,
}

dfs_common::error_code!(Refusal {
    Deadlock => Deadlock,
    Ended => BadHandle,
    TooMany => NoLocks,
});

#[derive(Debug, Default)]
struct Transaction {
    label: String,
    age_ms: u64,
    heard_ms: u64,
    /// It has all of these, except perhaps the last.
    queued: Vec<LockName>,
    /// It is remembered so that a late copy of a claim takes no lock.
    has_ended: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Transactions {
    running: BTreeMap<TransactionId, Transaction>,
    /// The first one has the lock.
    queues: BTreeMap<LockName, VecDeque<TransactionId>>,
    counts: BTreeMap<dfs_common::SessionId, usize>,
    locks: BTreeMap<dfs_common::SessionId, usize>,
    swept_ms: u64,
}

impl Transactions {
    /// Returns whether it has all its locks. The claim that closes a cycle of waits is refused.
    pub(crate) fn claim(&mut self, now_ms: u64, claim: &Claim) -> Result<bool, Refusal> {
        self.sweep(now_ms);
        let id = claim.id;
        let own = self.entry(id)?;
        if own.has_ended {
            return Err(Refusal::Ended(id));
        }
        own.label.clone_from(&claim.label);
        (own.age_ms, own.heard_ms) = (claim.age_ms, now_ms);
        for name in &claim.locks {
            if self.queues.get(name).is_some_and(|queue| queue.front() == Some(&id)) {
                continue;
            }
            if self.wait_of(id).is_some() {
                return Ok(false);
            }
            let locks = self.locks.entry(id.session).or_default();
            if *locks >= LOCKS_OF_SESSION_MAX {
                return Err(Refusal::TooMany);
            }
            *locks += 1;
            self.queues.entry(name.clone()).or_default().push_back(id);
            self.entry(id)?.queued.push(name.clone());
            if let Some(cycle) = self.cycle(id) {
                self.end(now_ms, id);
                return Err(Refusal::Deadlock(cycle));
            }
        }
        Ok(self.wait_of(id).is_none())
    }

    fn entry(&mut self, id: TransactionId) -> Result<&mut Transaction, Refusal> {
        if !self.running.contains_key(&id) {
            let count = self.counts.entry(id.session).or_default();
            if *count >= OF_SESSION_MAX {
                return Err(Refusal::TooMany);
            }
            *count += 1;
        }
        Ok(self.running.entry(id).or_default())
    }

    /// The locks that it has not named before.
    pub(crate) fn new_locks(&self, claim: &Claim) -> Vec<LockName> {
        let is_known = |name: &&LockName| self.queues.get(name).is_some_and(|queue| queue.contains(&claim.id));
        claim.locks.iter().filter(|name| !is_known(name)).cloned().collect()
    }

    fn wait_of(&self, id: TransactionId) -> Option<(&LockName, TransactionId)> {
        let name = self.running.get(&id)?.queued.last()?;
        let holder = *self.queues.get(name)?.front()?;
        (holder != id).then_some((name, holder))
    }

    /// Who waits for whom, if that leads back to `first`. Every cycle is broken when it closes, so
    /// there is no other.
    fn cycle(&self, first: TransactionId) -> Option<String> {
        let (mut at, mut text) = (first, format!("transaction {first}"));
        for _ in 0..self.running.len() {
            let (name, holder) = self.wait_of(at)?;
            let _ = write!(
                text,
                " waits for {name}, held by transaction {holder} ({})",
                self.running.get(&holder)?.label
            );
            if holder == first {
                return Some(text);
            }
            text.push_str(", which");
            at = holder;
        }
        None
    }

    pub(crate) fn end(&mut self, now_ms: u64, id: TransactionId) {
        let Ok(own) = self.entry(id) else { return };
        (own.has_ended, own.heard_ms) = (true, now_ms);
        for name in std::mem::take(&mut own.queued) {
            self.leave(id, &name);
        }
    }

    fn leave(&mut self, id: TransactionId, name: &LockName) {
        self.locks.entry(id.session).and_modify(|count| *count -= 1);
        if let Some(queue) = self.queues.get_mut(name) {
            queue.retain(|&other| other != id);
            if queue.is_empty() {
                self.queues.remove(name);
            }
        }
    }

    /// Forgets those that are silent. If one is still alive, its next claim queues it again.
    fn sweep(&mut self, now_ms: u64) {
        if now_ms < self.swept_ms + CLAIM_OVER_MS / 12 {
            return;
        }
        self.swept_ms = now_ms;
        let silent: Vec<_> = self
            .running
            .extract_if(.., |_, it| now_ms >= it.heard_ms + CLAIM_OVER_MS)
            .collect();
        for (id, running) in silent {
            running.queued.iter().for_each(|name| self.leave(id, name));
            self.counts.entry(id.session).and_modify(|count| *count -= 1);
        }
        self.counts.retain(|_, count| *count > 0);
        self.locks.retain(|_, count| *count > 0);
    }

    pub(crate) fn list(&mut self, now_ms: u64) -> Vec<TransactionStatus> {
        self.sweep(now_ms);
        let running = self.running.iter().filter(|(_, it)| !it.has_ended);
        let status = |(&id, it): (&TransactionId, &Transaction)| {
            let waits_for = self.wait_of(id).map(|(name, holder)| (name.clone(), holder));
            TransactionStatus {
                id,
                label: it.label.clone(),
                age_ms: it.age_ms.saturating_add(now_ms.saturating_sub(it.heard_ms)),
                holds: it.queued[..it.queued.len() - usize::from(waits_for.is_some())].to_vec(),
                waits_for,
            }
        };
        running.map(status).collect()
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{InodeId, SessionId};

    use super::*;

    fn claim(number: u64, locks: &[u64]) -> Claim {
        let locks = locks.iter().map(|&inode| LockName {
            directory: InodeId(inode),
            name: None,
        });
        Claim {
            id: TransactionId {
                session: SessionId(number),
                number,
            },
            label: format!("job {number}"),
            age_ms: 0,
            locks: locks.collect(),
        }
    }

    #[test]
    fn the_claim_that_closes_a_cycle_is_told_who_holds_what() {
        let mut table = Transactions::default();
        for number in 1..=3 {
            assert!(table.claim(0, &claim(number, &[number])).unwrap());
        }
        assert!(!table.claim(0, &claim(1, &[1, 2])).unwrap());
        assert!(!table.claim(0, &claim(2, &[2, 3])).unwrap());
        let text = table.claim(0, &claim(3, &[3, 1])).unwrap_err().to_string();
        assert!(
            text.contains("directory 1, held by transaction 1.1 (job 1), which waits for directory 2"),
            "{text}"
        );
        assert!(table.claim(0, &claim(2, &[2, 3])).unwrap());
        assert!(!table.claim(0, &claim(1, &[1, 2])).unwrap());
    }

    #[test]
    fn a_session_that_takes_lock_after_lock_is_refused_and_others_are_not() {
        let mut table = Transactions::default();
        let all: Vec<u64> = (0..LOCKS_OF_SESSION_MAX as u64).collect();
        for some in all.chunks(1_000) {
            assert!(table.claim(0, &claim(1, some)).unwrap());
        }
        let mut next = claim(1, &[u64::MAX]);
        next.id.number = 2;
        assert!(matches!(table.claim(0, &next), Err(Refusal::TooMany)));
        assert!(table.claim(0, &claim(2, &[u64::MAX - 1])).unwrap());
        table.end(0, claim(1, &[]).id);
        assert!(table.claim(0, &next).unwrap());
    }

    #[test]
    fn locks_pass_on_in_order_when_their_holder_ends_or_is_silent() {
        let mut table = Transactions::default();
        let granted: Vec<_> = (1..=3)
            .map(|number| table.claim(0, &claim(number, &[7])).unwrap())
            .collect();
        assert_eq!(granted, [true, false, false]);
        table.end(0, claim(1, &[]).id);
        assert!(table.claim(0, &claim(1, &[7])).is_err());
        assert!(!table.claim(CLAIM_OVER_MS - 200, &claim(3, &[7])).unwrap());
        assert!(table.claim(CLAIM_OVER_MS, &claim(3, &[7])).unwrap());
        assert_eq!(table.list(CLAIM_OVER_MS).len(), 1);
    }
}
