//! Combines the parts in which agreeing answers differ.
//!
//! A right needs three servers. A warning needs one if it is always safe to follow, and otherwise
//! two. Of figures and clocks the median counts, which lies between two honest ones.

use dfs_common::Result;
use dfs_common::wire::byzantine::{MEMBERS, QUORUM, WITNESSES};
use dfs_common::wire::gateway::GatewayAnswer;
use dfs_common::wire::keys::KeyServerAnswer;
use dfs_common::wire::lease::{Grant, LeasedAnswer, WriteGrant};
use dfs_common::wire::meta::{HeartbeatAnswer, MetaResponse as R};
use dfs_common::wire::namespace::NamespaceAnswer;
use dfs_common::wire::transaction::TransactionAnswer;

/// How long a mount waits for the server that could complete a right.
const RIGHT_PATIENCE_MS: u64 = 5;
/// The same for the lease of a storage node.
const LEASE_PATIENCE_MS: u64 = 100;

/// What the answers so far amount to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    pub response: R,
    /// How long further answers are worth waiting for, since they may allow more.
    pub patience_ms: u64,
}

/// The part of each answer that matches a pattern.
macro_rules! parts {
    ($all:expr, $pattern:pat => $part:expr) => {
        $all.iter()
            .filter_map(|answer| if let $pattern = answer { Some($part) } else { None })
            .collect::<Vec<_>>()
    };
}

/// The value that at least this many have.
fn common<T: PartialEq + Copy>(values: &[T], needed: usize) -> Option<T> {
    values
        .iter()
        .copied()
        .find(|value| values.iter().filter(|other| *other == value).count() >= needed)
}

/// The items that are in at least this many lists.
fn shared<'a, T: PartialEq + Clone + 'a, L>(lists: &[&'a L], needed: usize) -> Vec<T>
where
    &'a L: IntoIterator<Item = &'a T>,
{
    let has = |list: &'a L, item: &T| list.into_iter().any(|other| other == item);
    let mut found = Vec::new();
    for (at, &list) in lists.iter().enumerate() {
        let is_first = |item: &&T| !lists[..at].iter().any(|earlier| has(earlier, item));
        let is_shared = |item: &&T| lists[at + 1..].iter().filter(|later| has(later, item)).count() + 1 >= needed;
        found.extend(list.into_iter().filter(is_first).filter(is_shared).cloned());
    }
    found
}

/// The figure by which the median of agreeing answers is chosen.
fn figure(answer: &R) -> i128 {
    match answer {
        R::SessionOpened { time, .. } => time.nanos.into(),
        R::KeepAlive(it) => it.time.nanos.into(),
        R::Heartbeat(it) => it.time.nanos.into(),
        R::Keys(KeyServerAnswer::Validity(it)) => it.time.nanos.into(),
        R::Gateway(GatewayAnswer::Loan(it) | GatewayAnswer::IdentityAndLoan(_, it)) => {
            i128::from(it.requests) - i128::from(it.retry_ms)
        }
        R::AwaitedLock(it) => i128::from(it.held.is_some()) << 32 | i128::from(it.ahead),
        R::Leases(Some(it)) => it.len() as i128,
        R::Transaction(TransactionAnswer::List(it)) => it.len() as i128,
        R::Read(answers) | R::Leased(LeasedAnswer::Read { answers, .. }) => {
            parts!(answers, Ok(NamespaceAnswer::StatFs(it)) => i128::from(it.free_bytes))
                .iter()
                .sum()
        }
        _ => 0,
    }
}

/// `all` agree with `first`, which is among them.
pub(super) fn merge(first: &R, all: &[&R]) -> Verdict {
    let mut sorted = all.to_vec();
    sorted.sort_by_key(|answer| figure(answer));
    let mut response = sorted.get(sorted.len() / 2).copied().unwrap_or(first).clone();
    // One more answer can complete what two have granted.
    let wait_for = |granted: usize, patience_ms| {
        if granted == QUORUM - 1 && all.len() < MEMBERS {
            patience_ms
        } else {
            0
        }
    };
    let mut patience_ms = 0;

    if let R::Read(own) | R::Leased(LeasedAnswer::Read { answers: own, .. }) = &mut response {
        for theirs in parts!(all, R::Read(it) | R::Leased(LeasedAnswer::Read { answers: it, .. }) => it) {
            own.iter_mut()
                .zip(theirs)
                .for_each(|(own, theirs)| adopt_marks(own, theirs));
        }
    }
    match &mut response {
        R::Failed(error) => {
            if let Some(said) = common(&parts!(all, R::Failed(it) => it), WITNESSES) {
                error.clone_from(said);
            }
        }
        R::KeepAlive(own) => {
            own.send_all = parts!(all, R::KeepAlive(it) => it.send_all)
                .iter()
                .filter(|&&it| it)
                .count()
                >= WITNESSES;
            own.routing = common(&parts!(all, R::KeepAlive(it) => &it.routing), QUORUM)
                .cloned()
                .flatten();
        }
        R::Heartbeat(own) => {
            patience_ms = wait_for(heartbeat(own, &parts!(all, R::Heartbeat(it) => it)), LEASE_PATIENCE_MS);
        }
        R::Change(own) => own.parents = shared(&parts!(all, R::Change(it) => &it.parents), QUORUM),
        R::Leased(LeasedAnswer::Read { grant: own, .. }) => {
            let grants = parts!(all, R::Leased(LeasedAnswer::Read { grant: Some(it), .. }) => it);
            (*own, patience_ms) = (grant(&grants), wait_for(grants.len(), RIGHT_PATIENCE_MS));
        }
        R::Leased(LeasedAnswer::Change {
            answer,
            grant: own,
            touched,
        }) => {
            let parts =
                parts!(all, R::Leased(LeasedAnswer::Change { answer, grant, touched }) => (answer, grant, touched));
            answer.parents = shared(&parts.iter().map(|it| &it.0.parents).collect::<Vec<_>>(), QUORUM);
            *touched = shared(&parts.iter().map(|it| it.2).collect::<Vec<_>>(), 1);
            // A server's grant covers only what its own answer describes.
            let is_whole = |it: &&(_, _, &Vec<_>)| touched.iter().all(|inode| it.2.contains(inode));
            let grants: Vec<&Grant> = parts.iter().filter(is_whole).filter_map(|it| it.1.as_ref()).collect();
            (*own, patience_ms) = (grant(&grants), wait_for(grants.len(), RIGHT_PATIENCE_MS));
        }
        R::Reserved(own) => {
            let granted = parts!(all, R::Reserved(it) => it.is_recalled)
                .iter()
                .filter(|&&it| !it)
                .count();
            (own.is_recalled, patience_ms) = (granted < QUORUM, wait_for(granted, RIGHT_PATIENCE_MS));
        }
        R::WriteLease(Some(own)) => write_grant(own, &parts!(all, R::WriteLease(Some(it)) => it)),
        R::CalledBack(own) => *own = parts!(all, R::CalledBack(it) => *it).into_iter().max().unwrap_or(*own),
        // A storage node wants the tags of two servers.
        R::Capability(_) => response = R::Capabilities(parts!(all, R::Capability(it) => *it)),
        R::Capabilities(own) => *own = parts!(all, R::Capabilities(it) => it.clone()).concat(),
        _ => {}
    }
    Verdict { response, patience_ms }
}

/// A listing marks a file with a `change` of 0 if another mount may have buffered writes to it.
/// Each server judges that from its own memory, and one that has restarted suspects every file. A
/// mark only makes the mount ask about the file again, so one server's is enough.
pub(super) fn adopt_marks(own: &mut Result<NamespaceAnswer>, other: &Result<NamespaceAnswer>) {
    use NamespaceAnswer::Directory;
    if let (Ok(Directory { entries: own, .. }), Ok(Directory { entries: theirs, .. })) = (own, other) {
        for (own, _) in own.iter_mut().zip(theirs).filter(|(_, it)| it.attributes.change == 0) {
            own.attributes.change = 0;
        }
    }
}

fn grant(all: &[&Grant]) -> Option<Grant> {
    let run = common(&all.iter().map(|it| it.run).collect::<Vec<_>>(), QUORUM)?;
    let except = shared(&all.iter().map(|it| &it.except).collect::<Vec<_>>(), 1);
    Some(Grant { run, except })
}

/// Only one honest server may know of a silent writer or of an open file.
fn write_grant(own: &mut WriteGrant, all: &[&WriteGrant]) {
    own.after_silence = all.iter().any(|it| it.after_silence);
    own.present = shared(&all.iter().map(|it| &it.present).collect::<Vec<_>>(), QUORUM);
    own.open_elsewhere = shared(&all.iter().map(|it| &it.open_elsewhere).collect::<Vec<_>>(), 1);
}

/// Returns how many servers grant a lease. Each relies on the node's taking its list of sessions
/// first, so a grant counts only together with that list.
fn heartbeat(own: &mut HeartbeatAnswer, all: &[&HeartbeatAnswer]) -> usize {
    let terms: Vec<_> = all.iter().map(|it| (&it.sessions, it.timing)).collect();
    let agreed = common(&terms, QUORUM);
    let terms_granted = agreed.or_else(|| common(&terms, WITNESSES));
    let granted = all
        .iter()
        .filter(|it| it.lease && Some((&it.sessions, it.timing)) == terms_granted)
        .count();

    *own = HeartbeatAnswer {
        lease: granted >= QUORUM,
        stand_aside: all.iter().filter(|it| it.stand_aside).count() >= WITNESSES,
        routing: common(&all.iter().map(|it| &it.routing).collect::<Vec<_>>(), QUORUM)
            .cloned()
            .flatten(),
        timing: agreed.map_or_default(|it| it.1),
        retire: shared(&all.iter().map(|it| &it.retire).collect::<Vec<_>>(), WITNESSES),
        full: shared(&all.iter().map(|it| &it.full).collect::<Vec<_>>(), WITNESSES)
            .into_iter()
            .collect(),
        sessions: agreed.and_then(|it| it.0.clone()),
        time: own.time,
        own_key: None,
    };
    granted
}
