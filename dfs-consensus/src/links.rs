//! Tests the links between followers, which only an election uses. So a broken one is known before
//! the leader fails, and an election finds their connections open and their round trips measured.
//!
//! It also shows a leader that it is far from a majority whose servers are near each other. Every
//! command would cross that link, so such a leader resigns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::{MetaId, codec};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::engine::Leadership;
use super::network::{KIND_LINKS, KIND_LOG_END, Transport};

const EVERY: Duration = Duration::from_secs(1);
const DEADLINE: Duration = Duration::from_secs(1);

/// A server that restarts or moves fails fewer rounds in a row.
const ROUNDS: u32 = 3;

/// Equal links must not pass the lead around.
const FARTHER_TIMES: u32 = 4;

/// The round trips from one server to others. `None` if no answer has come.
type RoundTrips = BTreeMap<MetaId, Option<Duration>>;

#[derive(Debug, Default)]
pub(super) struct Links {
    /// For pairs of followers, in how many rounds in a row the first has not reached the second.
    failures: BTreeMap<(MetaId, MetaId), u32>,
    /// In how many rounds in a row a follower was much nearer to a majority than this leader.
    remote_rounds: u32,
}

/// How long a server waits for this many answers.
fn time_for(answers: usize, round_trips: &RoundTrips) -> Option<Duration> {
    let mut times: Vec<_> = round_trips.values().flatten().copied().collect();
    times.sort_unstable();
    times.get(answers.checked_sub(1)?).copied()
}

impl Links {
    /// `reports` has the followers that answer the leader. The others are simply down.
    fn note_round(&mut self, own: &RoundTrips, reports: &BTreeMap<MetaId, RoundTrips>) {
        let before = std::mem::take(&mut self.failures);
        for (&from, all) in reports {
            for (&to, _) in all
                .iter()
                .filter(|(to, time)| time.is_none() && reports.contains_key(to))
            {
                let rounds = before.get(&(from, to)).map_or(1, |rounds| ROUNDS.min(rounds + 1));
                self.failures.insert((from, to), rounds);
            }
        }
        let answers = own.len().div_ceil(2);
        let best = reports.values().filter_map(|all| time_for(answers, all)).min();
        self.remote_rounds = match (time_for(answers, own), best) {
            (Some(own), Some(best)) if own / FARTHER_TIMES > best => ROUNDS.min(self.remote_rounds + 1),
            _ => 0,
        };
    }

    pub(super) const fn is_leader_remote(&self) -> bool {
        self.remote_rounds == ROUNDS
    }

    pub(super) fn broken(&self) -> BTreeSet<(MetaId, MetaId)> {
        self.failures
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
) -> BTreeMap<MetaId, (Vec<u8>, Duration)> {
    let (mut asked, began) = (JoinSet::new(), Instant::now());
    for &server in servers {
        let transport = Arc::clone(transport);
        asked.spawn(async move {
            let answer = transport.send(server, kind, Vec::new(), deadline).await.ok()?;
            Some((server, (answer, began.elapsed())))
        });
    }
    let mut answers = BTreeMap::new();
    while let Some(answer) = asked.join_next().await {
        answers.extend(answer.ok().flatten());
    }
    answers
}

/// A follower's part.
pub(super) async fn measure(transport: &Arc<dyn Transport>, others: BTreeSet<MetaId>) -> RoundTrips {
    let answers = ask_all(transport, &others, KIND_LOG_END, DEADLINE).await;
    let time = |other| (other, answers.get(&other).map(|(_, time)| *time));
    others.into_iter().map(time).collect()
}

/// The leader's part.
pub(super) async fn survey(
    links: Arc<Mutex<Links>>,
    transport: Arc<dyn Transport>,
    others: BTreeSet<MetaId>,
    leadership: watch::Receiver<Leadership>,
) {
    loop {
        dfs_tasks::beat::pause(EVERY).await;
        let (leads, mut reports) = (leadership.borrow().is_self, BTreeMap::new());
        if leads {
            let answers = ask_all(&transport, &others, KIND_LINKS, 2 * DEADLINE).await;
            reports.extend(
                answers
                    .iter()
                    .filter_map(|(&from, (answer, _))| Some((from, codec::decode(answer).ok()?))),
            );
        }
        // Unlike the time of one answer, the distance does not grow when this leader is busy.
        let distance = |&other| (other, reports.contains_key(&other).then(|| transport.distance(other)));
        let own = others.iter().map(distance).collect();
        links.lock().note_round(&own, &reports);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_broken_only_while_it_fails_between_two_servers_that_run() {
        let (mut links, [second, third]) = (Links::default(), [2, 3].map(MetaId));
        let mut reports = BTreeMap::from([(second, RoundTrips::from([(third, None)]))]);
        (0..10).for_each(|_| links.note_round(&RoundTrips::new(), &reports));
        reports.insert(third, RoundTrips::new());
        for _ in 0..ROUNDS {
            assert!(links.broken().is_empty());
            links.note_round(&RoundTrips::new(), &reports);
        }
        assert_eq!(links.broken(), [(second, third)].into());
        reports.insert(second, RoundTrips::new());
        links.note_round(&RoundTrips::new(), &reports);
        assert!(links.broken().is_empty());
    }

    #[test]
    fn a_leader_is_remote_only_if_a_majority_without_it_is_much_nearer() {
        let times = |all: &[u64]| {
            (2..)
                .map(MetaId)
                .zip(all.iter().map(|&ms| Some(Duration::from_millis(ms))))
                .collect()
        };
        for (own, theirs, is_remote) in [
            (&[120, 120][..], &[1][..], true),
            (&[0, 0], &[0], false),
            (&[0, 120], &[1], false),
            (&[120, 120], &[60], false),
            (&[120, 120], &[], false),
            (&[0, 120, 120, 120], &[1, 1, 120], true),
            (&[0, 120, 120, 120], &[1, 120, 120], false),
        ] {
            let mut links = Links::default();
            for _ in 0..ROUNDS {
                assert!(!links.is_leader_remote());
                links.note_round(&times(own), &[(MetaId(2), times(theirs))].into());
            }
            assert_eq!(links.is_leader_remote(), is_remote, "{own:?} {theirs:?}");
        }
    }
}
