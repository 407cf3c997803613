//! Whether a leader still hears the others. Pure: the caller passes the times.
//!
//! A leader that can send but not receive cannot lead, yet its heartbeats would keep the others
//! from electing a new one. So a leader polls the others at short intervals. Their answer involves
//! no disk, so a slow disk is not mistaken for silence. If no quorum has answered for a while, the
//! leader resigns and sends nothing for longer than an election takes. If nobody was elected in
//! that time (because nobody could be), it resumes.
//!
//! The heartbeats of an idle group involve no disk either, so their answers replace most polls.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::confirm::HEARTBEAT_EVERY_MS;

/// How often a leader polls the others.
pub(super) const ASK_EVERY_MS: u64 = 60;

/// An answered heartbeat replaces the polls until the next one should have been answered.
const SPARES: Duration = Duration::from_millis(HEARTBEAT_EVERY_MS + 15);

/// Polls also carry clocks and reports, so only this many in a row are left out.
const SPARED_MAX: u32 = 4;

/// A leader without answers from a quorum for this long is deaf. A busy machine delays the answers
/// of two others for less time.
pub(super) const DEAF_MS: u64 = 300;

/// How long a leader that resigned stays silent: the others' leases, two attempts at an election,
/// and a margin.
pub(super) const MUTE_MS: u64 = 600;

/// Pause between two attempts of a leader to hand over to another server.
const MAKES_WAY_EVERY: Duration = Duration::from_secs(10);

/// A server that has not answered for this long is reported as silent.
const SILENT_MS: u64 = 1_000;

/// A change to report about another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum News {
    IsSilent(u64),
    AnswersAgain(u64),
}

#[derive(Debug)]
pub(super) struct QuorumWatch {
    others: BTreeSet<u64>,
    term: u64,
    /// Per server, when the newest question that it answered was sent; without an answer, when
    /// counting began.
    heard: BTreeMap<u64, Instant>,
    /// Per server, when its newest answered heartbeat was sent, and the polls left out in a row.
    beats: BTreeMap<u64, (Instant, u32)>,
    asked: Instant,
    mute_until: Option<Instant>,
    made_way: Option<Instant>,
    silent: BTreeSet<u64>,
    news: Vec<News>,
    /// Zero if all servers are near.
    round_trip: Duration,
}

impl QuorumWatch {
    pub(super) fn new(me: u64, members: &BTreeSet<u64>, now: Instant) -> Self {
        Self {
            others: members.iter().copied().filter(|&member| member != me).collect(),
            term: 0,
            heard: BTreeMap::new(),
            beats: BTreeMap::new(),
            asked: now,
            mute_until: None,
            made_way: None,
            silent: BTreeSet::new(),
            news: Vec::new(),
            round_trip: Duration::ZERO,
        }
    }

    /// This server leads in `term` and is about to poll the others again. Returns whether it has
    /// just been found deaf.
    pub(super) fn ask(&mut self, term: u64, now: Instant) -> bool {
        let pause = now.saturating_duration_since(self.asked);
        self.asked = now;
        if self.term != term {
            self.term = term;
            self.mute_until = None;
            self.silent.clear();
            self.beats.clear();
            self.hear_all(now);
        } else if pause > Duration::from_millis(3 * ASK_EVERY_MS) {
            // This server was paused and did not ask, so nobody could answer.
            self.hear_all(now);
        }
        for (&other, &heard) in &self.heard {
            let is_silent = now.saturating_duration_since(heard) > Duration::from_millis(SILENT_MS);
            if is_silent && self.silent.insert(other) {
                self.news.push(News::IsSilent(other));
            }
        }
        if self.is_mute(now) {
            return false;
        }
        let fresh = self
            .heard
            .values()
            .filter(|&&heard| {
                now.saturating_duration_since(heard) <= Duration::from_millis(DEAF_MS) + 3 * self.round_trip
            })
            .count();
        if (fresh + 1) * 2 > self.others.len() + 1 {
            return false;
        }
        let until = now + Duration::from_millis(MUTE_MS) + 6 * self.round_trip;
        self.mute_until = Some(until);
        self.hear_all(until);
        true
    }

    /// Makes this leader fall silent so that another server is elected. Returns `false` if it tried
    /// a moment ago and nobody was elected.
    pub(super) fn make_way(&mut self, now: Instant) -> bool {
        if self.made_way.is_some_and(|at| now < at + MAKES_WAY_EVERY) {
            return false;
        }
        self.made_way = Some(now);
        let until = now + Duration::from_millis(MUTE_MS) + 6 * self.round_trip;
        self.mute_until = Some(until);
        self.hear_all(until);
        true
    }

    pub(super) const fn set_round_trip(&mut self, time: Duration) {
        self.round_trip = time;
    }

    fn hear_all(&mut self, at: Instant) {
        self.heard = self.others.iter().map(|&other| (other, at)).collect();
    }

    pub(super) fn answered(&mut self, by: u64, asked: Instant) {
        if let Some(heard) = self.heard.get_mut(&by) {
            *heard = asked.max(*heard);
        }
        if self.silent.remove(&by) {
            self.news.push(News::AnswersAgain(by));
        }
    }

    /// A server has answered an append without entries.
    pub(super) fn answered_heartbeat(&mut self, by: u64, sent: Instant) {
        self.answered(by, sent);
        // After a gap it may be another process, whose report is needed at once.
        let before = self.beats.get(&by).filter(|(last, _)| sent <= *last + SPARES);
        let spared = before.map_or(SPARED_MAX, |&(_, spared)| spared);
        self.beats.insert(by, (sent, spared));
    }

    /// Whether this round of polls includes that server.
    pub(super) fn polls(&mut self, other: u64, now: Instant) -> bool {
        let Some((sent, spared)) = self.beats.get_mut(&other) else {
            return true;
        };
        let is_due = *spared >= SPARED_MAX || now.saturating_duration_since(*sent) > SPARES;
        *spared = if is_due { 0 } else { *spared + 1 };
        is_due
    }

    /// The changes since the last call: the beginning and the end of each silence, once each.
    pub(super) fn take_news(&mut self) -> Vec<News> {
        std::mem::take(&mut self.news)
    }

    /// Whether this server must send nothing as leader.
    pub(super) fn is_mute(&self, now: Instant) -> bool {
        self.mute_until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct World {
        hearing: QuorumWatch,
        now: Instant,
        start: Instant,
    }

    impl World {
        fn new(members: &[u64]) -> Self {
            let now = Instant::now();
            Self {
                hearing: QuorumWatch::new(1, &members.iter().copied().collect(), now),
                now,
                start: now,
            }
        }

        /// Polls for `ms` milliseconds while `answered_by` answer. Returns when the leader was
        /// found deaf, in milliseconds from the start.
        fn ask(&mut self, ms: u64, answered_by: &[u64]) -> Vec<u64> {
            let mut deaf = Vec::new();
            for _ in 0..ms / ASK_EVERY_MS {
                if self.hearing.ask(5, self.now) {
                    deaf.push(self.now.duration_since(self.start).as_millis() as u64);
                }
                for &other in answered_by {
                    self.hearing.answered(other, self.now);
                }
                self.now += Duration::from_millis(ASK_EVERY_MS);
            }
            deaf
        }
    }

    #[test]
    fn answered_heartbeats_replace_most_polls_and_deafness_is_found_as_early() {
        const CUT_MS: u64 = 6_000;
        let World { mut hearing, start, .. } = World::new(&[1, 2, 3]);
        let mut polls = Vec::new();
        let deaf = (0..2 * CUT_MS).find(|&ms| {
            let now = start + Duration::from_millis(ms);
            if ms % HEARTBEAT_EVERY_MS == 0 && ms <= CUT_MS {
                hearing.answered_heartbeat(2, now);
            }
            let is_round = ms % ASK_EVERY_MS == 0;
            polls.extend((is_round && hearing.polls(2, now)).then_some(ms));
            is_round && hearing.ask(5, now)
        });
        assert_eq!(deaf, Some(CUT_MS + DEAF_MS + ASK_EVERY_MS));
        assert!(
            polls.len() < 30 && polls.windows(2).all(|two| two[1] - two[0] <= 300),
            "{polls:?}"
        );
        assert!(
            polls.ends_with(&[120, 180, 240, 300, 360].map(|ms| CUT_MS + ms)),
            "{polls:?}"
        );
    }

    #[test]
    fn one_answer_of_three_servers_is_enough_and_none_is_not() {
        let mut world = World::new(&[1, 2, 3]);
        assert_eq!(world.ask(3_000, &[3]), [0_u64; 0]);
        world.start = world.now;
        let deaf = world.ask(600, &[]);
        assert_eq!(deaf.len(), 1, "reported once: {deaf:?}");
        assert!(
            deaf[0] > DEAF_MS - 2 * ASK_EVERY_MS && deaf[0] <= DEAF_MS + ASK_EVERY_MS,
            "{deaf:?}"
        );
        assert!(world.hearing.is_mute(world.now));
        // Then it tries again, and resumes because it gets answers.
        assert_eq!(world.ask(600, &[2]), [0_u64; 0]);
        assert!(!world.hearing.is_mute(world.now));
        assert_eq!(world.ask(3_000, &[2]), [0_u64; 0]);
    }

    #[test]
    fn a_silence_is_told_once_and_so_is_its_end() {
        let mut world = World::new(&[1, 2, 3]);
        world.ask(900, &[2]);
        assert_eq!(world.hearing.take_news(), []);
        world.ask(5_000, &[2]);
        assert_eq!(world.hearing.take_news(), [News::IsSilent(3)]);
        // The leader itself was paused. That does not count as an answer from the silent server.
        world.now += Duration::from_secs(5);
        world.ask(120, &[2]);
        assert_eq!(world.hearing.take_news(), []);
        world.ask(500, &[2, 3]);
        assert_eq!(world.hearing.take_news(), [News::AnswersAgain(3)]);
    }

    #[test]
    fn five_need_two_and_one_needs_nobody() {
        let mut world = World::new(&[1, 2, 3, 4, 5]);
        assert_eq!(world.ask(2_000, &[2, 5]), [0_u64; 0]);
        assert_eq!(world.ask(600, &[2]).len(), 1);
        assert_eq!(World::new(&[1]).ask(2_000, &[]), [0_u64; 0]);
    }

    #[test]
    fn a_server_that_stood_still_is_not_deaf_nor_is_a_new_leader() {
        let mut world = World::new(&[1, 2, 3]);
        assert_eq!(world.ask(300, &[2]), [0_u64; 0]);
        world.now += Duration::from_secs(5);
        assert!(!world.hearing.ask(5, world.now));
        assert!(!world.hearing.is_mute(world.now));
        let mut world = World::new(&[1, 2, 3]);
        assert_eq!(world.ask(420, &[]).len(), 1);
        assert!(
            !world.hearing.ask(9, world.now) && !world.hearing.is_mute(world.now),
            "elected again"
        );
    }
}
