//! Tests the links between followers, which only an election uses. So a broken one is known before
//! the leader fails, and an election finds their connections open and their round trips measured.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::{MetaId, codec};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::engine::Leadership;
use super::network::{KIND_LOG_END, KIND_UNREACHED, Transport};

const EVERY: Duration = Duration::from_secs(1);
const DEADLINE: Duration = Duration::from_secs(1);

/// A server that restarts or moves fails fewer rounds in a row.
const ROUNDS: u32 = 3;

/// For pairs of followers, in how many rounds in a row the first has not reached the second.
#[derive(Debug, Default)]
pub(super) struct Links(BTreeMap<(MetaId, MetaId), u32>);

impl Links {
    /// `reports` has the followers that answer the leader. The others are simply down.
    fn note_round(&mut self, reports: &BTreeMap<MetaId, BTreeSet<MetaId>>) {
        let pairs = reports
            .iter()
            .flat_map(|(&from, all)| all.iter().map(move |&to| (from, to)));
        let failed = pairs.filter(|(_, to)| reports.contains_key(to));
        self.0 = failed
            .map(|pair| (pair, self.0.get(&pair).map_or(1, |rounds| ROUNDS.min(rounds + 1))))
            .collect();
    }

    pub(super) fn broken(&self) -> BTreeSet<(MetaId, MetaId)> {
        self.0
            .iter()
            .filter(|(_, rounds)| **rounds == ROUNDS)
            .map(|(&pair, _)| pair)
            .collect()
    }
}

async fn ask_all(
    transport: &Arc<dyn Transport>,
    servers: &BTreeSet<MetaId>,
    kind: u8,
    deadline: Duration,
) -> BTreeMap<MetaId, Vec<u8>> {
    let mut asked = JoinSet::new();
    for &server in servers {
        let transport = Arc::clone(transport);
        asked.spawn(async move { Some((server, transport.send(server, kind, Vec::new(), deadline).await.ok()?)) });
    }
    let mut answers = BTreeMap::new();
    while let Some(answer) = asked.join_next().await {
        answers.extend(answer.ok().flatten());
    }
    answers
}

/// A follower's part.
pub(super) async fn unreached(transport: &Arc<dyn Transport>, mut others: BTreeSet<MetaId>) -> BTreeSet<MetaId> {
    let answers = ask_all(transport, &others, KIND_LOG_END, DEADLINE).await;
    others.retain(|other| !answers.contains_key(other));
    others
}

/// The leader's part.
pub(super) async fn survey(
    links: Arc<Mutex<Links>>,
    transport: Arc<dyn Transport>,
    others: BTreeSet<MetaId>,
    leadership: watch::Receiver<Leadership>,
) {
    loop {
        tokio::time::sleep(EVERY).await;
        let (leads, mut reports) = (leadership.borrow().is_self, BTreeMap::new());
        if leads {
            let answers = ask_all(&transport, &others, KIND_UNREACHED, 2 * DEADLINE).await;
            reports.extend(
                answers
                    .iter()
                    .filter_map(|(&from, answer)| Some((from, codec::decode(answer).ok()?))),
            );
        }
        links.lock().note_round(&reports);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_broken_only_while_it_fails_between_two_servers_that_run() {
        let (mut links, [second, third]) = (Links::default(), [2, 3].map(MetaId));
        let mut reports = BTreeMap::from([(second, BTreeSet::from([third]))]);
        (0..10).for_each(|_| links.note_round(&reports));
        reports.insert(third, BTreeSet::new());
        for _ in 0..ROUNDS {
            assert!(links.broken().is_empty());
            links.note_round(&reports);
        }
        assert_eq!(links.broken(), [(second, third)].into());
        reports.insert(second, BTreeSet::new());
        links.note_round(&reports);
        assert!(links.broken().is_empty());
    }
}
