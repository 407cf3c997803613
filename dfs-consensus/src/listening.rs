//! Polls the other servers while this one leads, and resigns if another should lead: the shell
//! around [`hearing`](super::hearing).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::MetaId;
use dfs_net::BootInstant;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::clocks::Clocks;
use super::elections::{Elections, Turn};
use super::engine::{Leadership, SelfReport};
use super::hearing::{ASK_EVERY_MS, DEAF_MS, News, QuorumWatch};
use super::links::Links;
use super::network::{KIND_HELLO, KIND_RESIGN, Transport};
use crate::room::{Room, RoomLeft};

/// The other servers' reports about themselves, and when they arrived.
pub(super) type SelfReports = Arc<Mutex<BTreeMap<MetaId, (SelfReport, Instant)>>>;

/// An older report about a server's disk does not justify handing over to it.
const ROOM_HOLDS: Duration = Duration::from_secs(1);

/// A leader that was remote stands last for this long, so two remote servers do not take turns.
const REMOTE_HOLDS: Duration = Duration::from_mins(1);

/// Polls the others at a steady pace while this server leads.
pub(super) struct Poller {
    pub(super) me: MetaId,
    pub(super) members: BTreeSet<MetaId>,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) hearing: Arc<Mutex<QuorumWatch>>,
    pub(super) clocks: Arc<Mutex<Clocks>>,
    pub(super) elections: Arc<Mutex<Elections>>,
    pub(super) links: Arc<Mutex<Links>>,
    pub(super) room: Arc<Room>,
    pub(super) self_reports: SelfReports,
    pub(super) leadership: watch::Receiver<Leadership>,
}

impl Poller {
    pub(super) async fn run(self) {
        let mut ticks = dfs_tasks::beat::interval(Duration::from_millis(ASK_EVERY_MS));
        let mut was_remote: Option<Instant> = None;
        loop {
            ticks.tick().await;
            let leadership = *self.leadership.borrow();
            let is_short = self.room.left() != RoomLeft::Ample;
            // A nearer server that is short of room would hand the lead back.
            let is_remote = self.links.lock().is_leader_remote() && self.all_have_room();
            was_remote = is_remote
                .then(Instant::now)
                .or(was_remote.filter(|at| at.elapsed() < REMOTE_HOLDS));
            self.elections.lock().set_turn(if is_short || was_remote.is_some() {
                Turn::Last
            } else {
                Turn::ByRank
            });
            if !leadership.is_self {
                continue;
            }
            let (now, round_trip) = (Instant::now(), self.transport.round_trip());
            let (deaf, news) = {
                let mut hearing = self.hearing.lock();
                hearing.set_round_trip(round_trip);
                (hearing.ask(leadership.term, now), hearing.take_news())
            };
            let resigns =
                !deaf && (is_short || is_remote) && self.somebody_has_room() && self.hearing.lock().make_way(now);
            for news in news {
                match news {
                    News::IsSilent(id) => tracing::warn!("server {id} of this group does not answer this leader"),
                    News::AnswersAgain(id) => tracing::info!("server {id} of this group answers again"),
                }
            }
            if deaf {
                tracing::warn!(
                    term = leadership.term,
                    "no quorum answers this leader: it falls silent so that another can be elected"
                );
            }
            if resigns && is_remote {
                tracing::warn!(
                    term = leadership.term,
                    "this leader is far from the majority: it falls silent so that a server there can be elected"
                );
            } else if resigns {
                tracing::warn!(
                    term = leadership.term,
                    "this leader's disk is nearly full: it falls silent so that a server with room can be elected"
                );
            }
            for &member in self.members.iter().filter(|&&member| member != self.me) {
                let joins = self.self_reports.lock().get(&member).is_none_or(|(it, _)| it.joining);
                if !(deaf || resigns || joins || self.hearing.lock().polls(member.0, now)) {
                    continue;
                }
                let (transport, hearing) = (Arc::clone(&self.transport), Arc::clone(&self.hearing));
                let (clocks, self_reports) = (Arc::clone(&self.clocks), Arc::clone(&self.self_reports));
                // The deadline keeps at most DEAF_MS / ASK_EVERY_MS in flight to each server.
                dfs_tasks::spawn(async move {
                    let deadline = Duration::from_millis(DEAF_MS);
                    if (deaf || resigns)
                        && let Ok(term) = dfs_common::codec::encode(&leadership.term)
                    {
                        let _ = transport.send(member, KIND_RESIGN, term, deadline).await;
                        return;
                    }
                    let asked = BootInstant::now();
                    let body = (round_trip.as_millis() as u16).to_le_bytes().to_vec();
                    if let Ok(answer) = transport.send(member, KIND_HELLO, body, deadline).await {
                        hearing.lock().answered(member.0, now);
                        if let Ok((wall, report)) = dfs_common::codec::decode(&answer) {
                            self_reports.lock().insert(member, (report, Instant::now()));
                            clocks.lock().heard(member, wall, (asked, BootInstant::now()));
                        }
                    }
                });
            }
        }
    }

    fn all_have_room(&self) -> bool {
        self.self_reports.lock().values().all(|(it, _)| !it.room.is_short())
    }

    fn somebody_has_room(&self) -> bool {
        let self_reports = self.self_reports.lock();
        let mut others = self_reports.values();
        others.any(|(report, heard)| !report.room.is_short() && heard.elapsed() < ROOM_HOLDS)
    }
}
