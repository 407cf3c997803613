//! What the servers tell each other about themselves: certificates, clocks, disks and snapshots.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::wire::byzantine::MEMBERS;
use dfs_common::{CertificateIssue, MetaId, Timestamp, codec};
use dfs_net::{BootInstant, wall_clock};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::keyring::Keyring;
use super::links::KIND_GREETING;
use crate::engine::{ConsensusStatus, SelfReport};
use crate::network::Transport;
use crate::options::RaftOptions;

const EVERY: Duration = Duration::from_millis(200);
const DEADLINE: Duration = Duration::from_secs(1);
/// A server that has not answered for this long is not waited for as the primary.
const SILENT: Duration = Duration::from_secs(1);

/// How far this server has come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) height: u64,
    /// The lowest height that it can send to others.
    pub(super) first_height: u64,
    /// It has caught up, votes and answers requests.
    pub(super) takes_part: bool,
    pub(super) stopped: Option<String>,
}

/// A snapshot. Honest servers make theirs at the same heights, so their offers are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Offer {
    pub(super) height: u64,
    pub(super) primary: MetaId,
    pub(super) digest: [u8; 32],
    pub(super) size_bytes: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Greeting {
    clock: Timestamp,
    report: SelfReport,
    certificates: Vec<Vec<u8>>,
    height: u64,
    first_height: u64,
    offer: Option<Offer>,
}

pub(super) struct Greetings {
    options: Arc<RaftOptions>,
    keyring: Arc<Keyring>,
    transport: Arc<dyn Transport>,
    heard: Mutex<BTreeMap<MetaId, (Greeting, Instant)>>,
}

impl Greetings {
    pub(super) fn new(options: &Arc<RaftOptions>, keyring: &Arc<Keyring>, transport: &Arc<dyn Transport>) -> Self {
        Self {
            options: Arc::clone(options),
            keyring: Arc::clone(keyring),
            transport: Arc::clone(transport),
            heard: Mutex::default(),
        }
    }

    pub(super) fn round_trip(&self) -> Duration {
        self.transport.round_trip()
    }

    fn report(&self, progress: &Progress) -> SelfReport {
        SelfReport {
            room: self.options.room.report(),
            port_taken: self.transport.is_port_taken(),
            panics: dfs_tasks::recent(),
            farthest: self.transport.farthest(),
            joining: !progress.takes_part,
            service: self.options.service_report.lock().clone(),
        }
    }

    /// For a server that has the certificates of these issues.
    pub(super) fn answer(
        &self,
        known: &BTreeMap<MetaId, CertificateIssue>,
        progress: &Progress,
        offer: Option<Offer>,
    ) -> Greeting {
        Greeting {
            clock: wall_clock(),
            report: self.report(progress),
            certificates: self.keyring.newer_than(known),
            height: progress.height,
            first_height: progress.first_height,
            offer,
        }
    }

    /// A banned server is greeted too: its successor answers with a newer certificate.
    pub(super) async fn keep_greeting(self: Arc<Self>, other: MetaId) {
        loop {
            let (asked, known) = (
                BootInstant::now(),
                codec::encode(&self.keyring.issues()).unwrap_or_default(),
            );
            let answer = self.transport.send(other, KIND_GREETING, known, DEADLINE).await;
            if let Ok(mut greeting) = answer.and_then(|answer| codec::decode::<Greeting>(&answer)) {
                greeting
                    .certificates
                    .drain(..)
                    .take(MEMBERS)
                    .for_each(|it| self.keyring.learn(it));
                self.options
                    .clocks
                    .lock()
                    .heard(other, greeting.clock, (asked, BootInstant::now()));
                self.heard.lock().insert(other, (greeting, Instant::now()));
            }
            if self.keyring.is_banned(other) {
                self.heard.lock().remove(&other);
            }
            tokio::time::sleep(EVERY).await;
        }
    }

    pub(super) fn answers(&self, server: MetaId) -> bool {
        server == self.options.me
            || self
                .heard
                .lock()
                .get(&server)
                .is_some_and(|(_, at)| at.elapsed() < SILENT)
    }

    /// The snapshots of the servers that no longer have the decision after this height.
    pub(super) fn offers_after(&self, height: u64) -> Vec<(MetaId, Offer)> {
        let heard = self.heard.lock();
        let ahead = heard
            .iter()
            .filter(|(_, (it, at))| it.first_height > height + 1 && at.elapsed() < SILENT);
        ahead
            .filter_map(|(&server, (it, _))| Some((server, it.offer.filter(|offer| offer.height > height)?)))
            .collect()
    }

    /// The parts of the status that are about each server.
    pub(super) fn status(&self, progress: &Progress) -> ConsensusStatus {
        let (me, banned) = (self.options.me, self.keyring.banned());
        let own = self.report(progress);
        let heard = self.heard.lock();
        let others = || heard.iter().filter(|(server, _)| !banned.contains(server));
        ConsensusStatus {
            matched: others()
                .map(|(&id, (it, _))| (id, Some(it.height)))
                .chain([(me, Some(progress.height))])
                .collect(),
            answered_ms_ago: others()
                .map(|(&id, (_, at))| (id, at.elapsed().as_millis() as u64))
                .collect(),
            self_reports: others()
                .map(|(&id, (it, _))| (id, it.report.clone()))
                .chain([(me, own)])
                .collect(),
            ..ConsensusStatus::default()
        }
    }
}

#[cfg(test)]
#[test]
fn messages_of_releases_keep_their_bytes() {
    dfs_fuzz::golden::<Greeting>("byzantine-greeting");
}
