//! What a process may believe of the answers of four servers.
//!
//! It believes three equal answers. Two would not do: a liar and an honest server that lags give
//! two equal stale ones. Parts that are each server's own, such as its clock, are left out of the
//! comparison, and `merge` combines them. Exceptions are named in [`needed`].

mod merge;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::byzantine::{QUORUM, WITNESSES};
use dfs_common::wire::gateway::GatewayAnswer;
use dfs_common::wire::inline::InlineAnswer;
use dfs_common::wire::keys::KeyServerAnswer;
use dfs_common::wire::lease::LeasedAnswer;
use dfs_common::wire::members::Validity;
use dfs_common::wire::meta::{ChangeAnswer, ClusterStatus, MetaResponse};
use dfs_common::wire::namespace::NamespaceAnswer;
use dfs_common::wire::transaction::TransactionAnswer;
use dfs_common::{Capability, ErrorCode, Result, RetryClass};

pub use self::merge::Verdict;

/// How long a refusal that lacks a quorum waits for one.
const REFUSAL_PATIENCE_MS: u64 = 300;

/// Whether the server should be asked again.
pub fn is_transient(answer: &MetaResponse) -> bool {
    match answer {
        MetaResponse::Failed(error) => error.retry_class() != RetryClass::Fatal,
        answer => matches!(answer, MetaResponse::NotLeader { .. }),
    }
}

/// Takes at most one answer of each server.
pub fn tally(answers: &[&MetaResponse]) -> Option<Verdict> {
    let verdict = |answer: &&MetaResponse| {
        let equal: Vec<&MetaResponse> = answers.iter().copied().filter(|other| agree(answer, other)).collect();
        let (certain, at_least) = needed(answer);
        (equal.len() >= at_least).then(|| {
            let mut verdict = merge::merge(answer, &equal);
            if equal.len() < certain {
                verdict.patience_ms = REFUSAL_PATIENCE_MS;
            }
            verdict
        })
    };
    let mut best: Option<Verdict> = None;
    for verdict in answers
        .iter()
        .filter(|answer| !is_transient(answer))
        .filter_map(verdict)
    {
        if verdict.patience_ms == 0 {
            return Some(verdict);
        }
        best = best.into_iter().chain([verdict]).min_by_key(|it| it.patience_ms);
    }
    best
}

/// How many equal answers settle a request at once, and how many do when no more come.
///
/// Some answers come from what a server has in memory, on which honest servers may differ for long.
/// Fewer of those are enough where a wrong one breaks no promise.
fn needed(answer: &MetaResponse) -> (usize, usize) {
    use ErrorCode::{Busy, Deadlock, HoldLost, LocksUnknown, NoSpace};
    match answer {
        _ if planted::is(Bug::TwoAnswersTrusted) => (WITNESSES, WITNESSES),
        // Guards, not locks, make transactions serializable.
        MetaResponse::Status(_)
        | MetaResponse::Running(true)
        | MetaResponse::Transaction(TransactionAnswer::Granted) => (WITNESSES, WITNESSES),
        MetaResponse::Failed(error) if error.code == Deadlock => (WITNESSES, WITNESSES),
        MetaResponse::Failed(error) if matches!(error.code, Busy | HoldLost | LocksUnknown | NoSpace) => {
            (QUORUM, WITNESSES)
        }
        MetaResponse::Capability(_) => (QUORUM, WITNESSES),
        MetaResponse::Held(None) | MetaResponse::Transaction(TransactionAnswer::Waiting) => (QUORUM, 1),
        _ => (QUORUM, QUORUM),
    }
}

/// Whether two answers say the same.
pub fn agree(one: &MetaResponse, other: &MetaResponse) -> bool {
    use MetaResponse as R;
    match (one, other) {
        (R::Failed(a), R::Failed(b)) => a.code == b.code,
        (R::SessionOpened { time, .. }, R::SessionOpened { .. }) => {
            let mut other = other.clone();
            if let R::SessionOpened { time: theirs, .. } = &mut other {
                *theirs = *time;
            }
            *one == other
        }
        (R::KeepAlive(a), R::KeepAlive(b)) => (a.keys, &a.notices) == (b.keys, &b.notices),
        (R::Change(a), R::Change(b)) => changes_agree(a, b),
        (R::Read(a), R::Read(b))
        | (R::Leased(LeasedAnswer::Read { answers: a, .. }), R::Leased(LeasedAnswer::Read { answers: b, .. })) => {
            a.len() == b.len() && a.iter().zip(b).all(reads_agree)
        }
        (R::Leased(LeasedAnswer::Change { answer: a, .. }), R::Leased(LeasedAnswer::Change { answer: b, .. })) => {
            changes_agree(a, b)
        }
        (R::Reserved(a), R::Reserved(b)) => (a.reservation, &a.actor) == (b.reservation, &b.actor),
        (R::WriteLease(Some(a)), R::WriteLease(Some(b))) => a.number == b.number,
        (R::Capability(a), R::Capability(b)) => untagged(a) == untagged(b),
        (R::Capabilities(a), R::Capabilities(b)) => a.iter().map(untagged).eq(b.iter().map(untagged)),
        (R::Status(a), R::Status(b)) => statuses_agree(a, b),
        (R::Sessions(a), R::Sessions(b)) => a
            .iter()
            .map(|it| (it.session, &it.label))
            .eq(b.iter().map(|it| (it.session, &it.label))),
        (R::Removals(a), R::Removals(b)) => a
            .iter()
            .map(|it| (it.root, &it.path, &it.state))
            .eq(b.iter().map(|it| (it.root, &it.path, &it.state))),
        (R::Feeds(a), R::Feeds(b)) => a
            .feeds
            .iter()
            .map(|(name, it)| (name, &it.feed))
            .eq(b.feeds.iter().map(|(name, it)| (name, &it.feed))),
        (R::Keys(KeyServerAnswer::Validity(a)), R::Keys(KeyServerAnswer::Validity(b))) => {
            *a == Validity {
                time: a.time,
                ..b.clone()
            }
        }
        (R::Gateway(GatewayAnswer::Loan(a)), R::Gateway(GatewayAnswer::Loan(b))) => a.rate == b.rate,
        (R::Gateway(GatewayAnswer::IdentityAndLoan(who, a)), R::Gateway(GatewayAnswer::IdentityAndLoan(other, b))) => {
            who == other && a.rate == b.rate
        }
        // A wrong limit only costs time, since the commit checks it.
        (R::Inline(InlineAnswer::Limit(_)), R::Inline(InlineAnswer::Limit(_)))
        | (R::Heartbeat(_), R::Heartbeat(_))
        | (R::CalledBack(_), R::CalledBack(_))
        | (R::AwaitedLock(_), R::AwaitedLock(_))
        | (R::Leases(Some(_)), R::Leases(Some(_)))
        | (R::Transaction(TransactionAnswer::List(_)), R::Transaction(TransactionAnswer::List(_)))
        | (R::Keys(KeyServerAnswer::MetaKey(_)), R::Keys(KeyServerAnswer::MetaKey(_))) => true,
        _ => one == other,
    }
}

fn changes_agree(one: &ChangeAnswer, other: &ChangeAnswer) -> bool {
    one.outcome == other.outcome && one.list == other.list
}

fn reads_agree((one, other): (&Result<NamespaceAnswer>, &Result<NamespaceAnswer>)) -> bool {
    match (one, other) {
        (Ok(NamespaceAnswer::StatFs(_)), Ok(NamespaceAnswer::StatFs(_))) => true,
        (Ok(NamespaceAnswer::Directory { .. }), Ok(NamespaceAnswer::Directory { .. })) if one != other => {
            let (mut one, mut other) = (one.clone(), other.clone());
            merge::adopt_marks(&mut one, &other);
            merge::adopt_marks(&mut other, &one);
            one == other
        }
        (Err(a), Err(b)) => a.code == b.code,
        _ => one == other,
    }
}

const fn untagged(capability: &Capability) -> Capability {
    Capability {
        tag: [0; 16],
        ..*capability
    }
}

fn statuses_agree(one: &ClusterStatus, other: &ClusterStatus) -> bool {
    let alive = |status: &ClusterStatus| status.meta.values().map(|it| it.alive).collect::<Vec<_>>();
    let (a, b) = (&one.routing, &other.routing);
    (one.leader, &one.banned, alive(one)) == (other.leader, &other.banned, alive(other))
        && (a.version, &a.nodes, &a.chains, &a.moved) == (b.version, &b.nodes, &b.chains, &b.moved)
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::namespace::DirectoryEntry;

    use super::*;

    fn listing(change: u64, length_bytes: u64) -> MetaResponse {
        let mut entry: DirectoryEntry = dfs_fuzz::Fuzzer::new(1).make();
        (entry.attributes.change, entry.attributes.length_bytes) = (change, length_bytes);
        let (entries, end) = (vec![entry], true);
        MetaResponse::Read(vec![Ok(NamespaceAnswer::Directory { entries, end })])
    }

    #[test]
    fn a_listing_counts_although_only_some_servers_suspect_a_writer() {
        let (plain, marked) = (listing(5, 100), listing(0, 100));
        let verdict = |answers: [&MetaResponse; 3]| tally(&answers).map(|verdict| verdict.response);
        for at in 0..3 {
            let mut answers = [&plain; 3];
            answers[at] = &marked;
            assert_eq!(verdict(answers), Some(marked.clone()));
        }
        assert_eq!(verdict([&plain; 3]), Some(plain.clone()));
        assert_eq!(verdict([&plain, &plain, &listing(6, 100)]), None);
        assert_eq!(verdict([&plain, &plain, &listing(0, 101)]), None);
    }
}
