//! Decides when this server stands for election. Pure: the caller passes times and random numbers.
//!
//! openraft's own election timer only notices silence, so it is switched off. Instead, a server
//! stands
//!
//! - as soon as its leader's process is known to be dead (its kernel reported it), or the leader
//!   has resigned, and the others may vote again, or
//! - after [`SILENCE_MS`] without a message from a leader. No busy machine should cause such a long
//!   silence.
//!
//! It first asks the others, and stands only if a majority, itself included, hears no leader
//! either and has no newer log. (This is Raft's pre-vote, which openraft lacks: a server that is
//! cut off in one direction must not depose a leader that everybody else hears.) Servers with lower
//! numbers go first, so that two candidates do not split the votes.
//!
//! On slow disks an election takes longer. So a server adds what a vote takes to reach a disk
//! to the time that it gives each candidate.
//!
//! A server that has just started does not know which leader it acknowledged before. That leader
//! may answer reads alone until its lease expires. Until then, this server neither votes, nor
//! stands, nor lets others stand.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::confirm::LEASE_MS;
use super::hearing::MUTE_MS;

/// Longer than a busy machine delays a process that is ready to run; shorter than a person notices.
pub(super) const SILENCE_MS: u64 = 550;

/// Delay from one candidate to the next: an election takes one round trip and two syncs.
const STEP_MS: u64 = 120;

/// Added to the lease, for coarse clocks and messages in flight.
const MARGIN_MS: u64 = 5;

/// Upper bound of a random delay, so that two servers that collide do not collide again.
const JITTER_MS: u64 = 40;

/// After this many attempts without a leader, each pause is twice the last one: on machines without
/// enough processor time, an election takes longer, and every new candidate ends it.
const QUICK_ATTEMPTS: u32 = 3;

/// The pause doubles this often at most.
const DOUBLINGS: u32 = 3;

/// A voter and its candidate save the vote one after the other.
const SAVES: u32 = 2;

/// The usual pauses leave time for votes that are saved faster than this.
const SAVING_SLOW: Duration = Duration::from_millis(STEP_MS);

/// A server that takes longer to save a vote could not lead either.
pub(super) const SAVING_MAX: Duration = Duration::from_secs(2);

/// When this server stands for election, compared with the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    ByRank,
    /// After all others: it would be a poor leader.
    Last,
}

#[derive(Debug)]
pub(super) struct Elections {
    me: u64,
    members: BTreeSet<u64>,
    started: Instant,
    /// When this server last heard a leader or gave a vote. Whoever got the vote must have its
    /// chance.
    heard: Instant,
    /// The leader that it heard, and the term. `None` after a vote.
    leader: Option<u64>,
    term: u64,
    /// The leader's process has died, or the leader has resigned.
    is_dead: bool,
    /// When the leader resigned. It counts as dead until it sends again after its silence.
    resigned: Option<Instant>,
    /// `Last` while this server's disk is nearly full, so that servers with room go first.
    turn: Turn,
    /// A candidate that cannot win, because its log is older than this one's.
    behind: Option<u64>,
    /// Earliest time of the next attempt, after an earlier one.
    rest: Option<Instant>,
    /// Attempts since this server last heard a leader.
    attempts: u32,
    /// How long a vote in this election takes to be saved. Zero unless that is slow.
    saving: Duration,
    /// As the last leader has measured it. Zero if all servers are near.
    round_trip: Duration,
}

impl Elections {
    pub(super) fn new(me: u64, members: BTreeSet<u64>, now: Instant) -> Self {
        Self {
            me,
            members,
            started: now,
            heard: now,
            leader: None,
            term: 0,
            is_dead: false,
            resigned: None,
            turn: Turn::ByRank,
            behind: None,
            rest: None,
            attempts: 0,
            saving: Duration::ZERO,
            round_trip: Duration::ZERO,
        }
    }

    /// Records that this server accepted a message from a leader. The last messages of a dead
    /// leader may arrive after the news of its death.
    pub(super) fn heard(&mut self, leader: u64, term: u64, now: Instant) {
        self.heard = now;
        if (self.leader, self.term) != (Some(leader), term) {
            (self.leader, self.term) = (Some(leader), term);
            self.is_dead = false;
            self.resigned = None;
        }
        // The leader sends again after its silence, and nobody else was elected.
        let silent = Duration::from_millis(MUTE_MS - 2 * LEASE_MS / 5);
        if self
            .resigned
            .is_some_and(|at| now.saturating_duration_since(at) > silent)
        {
            self.is_dead = false;
            self.resigned = None;
        }
        if !self.is_dead {
            self.rest = None;
            self.ended();
        }
    }

    pub(super) const fn set_round_trip(&mut self, time: Duration) {
        self.round_trip = time;
    }

    pub(super) const fn round_trip(&self) -> Duration {
        self.round_trip
    }

    /// A leader sends its next message when the last one is answered, and one may be lost.
    const fn silence_ms(&self) -> u64 {
        SILENCE_MS + 2 * self.round_trip.as_millis() as u64
    }

    /// Records that there is a leader.
    pub(super) const fn ended(&mut self) {
        self.attempts = 0;
        self.behind = None;
        self.saving = Duration::ZERO;
    }

    /// Whether votes are slow, or may be since the first attempt has failed.
    pub(super) const fn is_dragging(&self) -> bool {
        self.attempts > 1 || !self.saving.is_zero()
    }

    /// Records how long a server takes to save a vote.
    pub(super) fn vote_takes(&mut self, time: Duration) {
        if time >= SAVING_SLOW {
            self.saving = self.saving.max(time.min(SAVING_MAX));
        }
    }

    /// Records that this server gave a candidate its vote.
    pub(super) fn voted(&mut self, now: Instant) {
        self.heard = now;
        self.leader = None;
        self.is_dead = false;
        self.resigned = None;
    }

    pub(super) const fn last_heard(&self) -> Instant {
        self.heard
    }

    pub(super) fn died(&mut self, leader: u64) {
        if self.leader == Some(leader) {
            self.is_dead = true;
        }
    }

    /// Records that the leader of this term has resigned.
    pub(super) fn resigned(&mut self, leader: u64, term: u64, now: Instant) {
        if (self.leader, self.term) == (Some(leader), term) {
            self.is_dead = true;
            self.resigned = Some(now);
        }
    }

    /// Whether a leader may still rely on an answer that this server's previous process gave. In a
    /// group of one there are no such answers.
    pub(super) fn may_have_vouched(&self, now: Instant) -> bool {
        self.members.len() > 1 && now < self.forgets_at()
    }

    /// When the answers from before the start no longer count.
    fn forgets_at(&self) -> Instant {
        self.started + Duration::from_millis(LEASE_MS + MARGIN_MS)
    }

    pub(super) const fn set_turn(&mut self, turn: Turn) {
        self.turn = turn;
    }

    /// Records that a server with an older log has asked to stand. In a group of three it cannot
    /// win without this one, which therefore takes its turn.
    pub(super) fn refused(&mut self, candidate: u64) {
        if self.members.len() == 3 {
            self.behind = Some(candidate);
        }
    }

    /// How many of the others stand before this server. The missing leader is not one of them.
    fn rank(&self) -> u64 {
        let before = self.members.range(..self.me);
        let others = match self.turn {
            Turn::ByRank => 0,
            Turn::Last => self.members.len(),
        };
        let may_win = |member: &&u64| ![self.leader, self.behind].contains(&Some(**member));
        (before.filter(may_win).count() + others) as u64
    }

    /// When to ask the others whether to stand. `chance` is a random number.
    pub(super) fn due(&self, chance: u64) -> Instant {
        let silence_ms = if self.is_dead {
            LEASE_MS + MARGIN_MS
        } else {
            self.silence_ms()
        };
        let wait_ms = match self.members.len() {
            1 => 0,
            // All know who is missing, so their ranks differ.
            _ if self.is_dead => silence_ms + self.rank() * STEP_MS,
            _ => silence_ms + self.rank() * STEP_MS + chance % JITTER_MS,
        };
        let mut due = self.heard + Duration::from_millis(wait_ms);
        if self.members.len() > 1 {
            due = due.max(self.forgets_at());
        }
        let is_under_way = self.leader.is_none() || self.attempts > 0;
        let candidates = self.rank() as u32 + u32::from(is_under_way);
        self.rest.map_or(due, |rest| due.max(rest)) + self.saving * SAVES * candidates
    }

    /// For so long no news can make an election due, not even that of the leader's death.
    pub(super) fn not_due_for(&self, now: Instant) -> Duration {
        let lease_ms = if self.members.len() > 1 { LEASE_MS } else { 0 };
        (self.heard + Duration::from_millis(lease_ms)).saturating_duration_since(now)
    }

    /// Records that this server has asked the others or stood, and schedules the next attempt.
    pub(super) fn tried(&mut self, chance: u64, now: Instant) {
        self.attempts += 1;
        self.pause(chance, now);
    }

    /// Schedules the next attempt from now.
    pub(super) fn pause(&mut self, chance: u64, now: Instant) {
        let factor = 1 << self.attempts.saturating_sub(QUICK_ATTEMPTS).min(DOUBLINGS);
        let pause_ms = STEP_MS + self.rank() * STEP_MS / 2 + chance % JITTER_MS;
        self.rest = Some(now + Duration::from_millis(pause_ms * factor));
    }

    /// In how many milliseconds another server may stand, as far as this one knows. `None`: a
    /// leader is alive.
    pub(super) fn may_stand_in_ms(&self, now: Instant) -> Option<u32> {
        let silent_ms = now.saturating_duration_since(self.heard).as_millis() as u64;
        if self.leader.is_some() && !self.is_dead && silent_ms < self.silence_ms() {
            return None;
        }
        // The engine does not vote earlier.
        let lease_ms = if self.leader.is_some() { LEASE_MS + MARGIN_MS } else { 0 };
        let start_ms = self.forgets_at().saturating_duration_since(now).as_millis() as u64;
        Some(lease_ms.saturating_sub(silent_ms).max(start_ms) as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(start: Instant, ms: u64) -> Instant {
        start + Duration::from_millis(ms)
    }

    fn server(me: u64, start: Instant) -> Elections {
        let mut elections = Elections::new(me, [1, 2, 3].into(), start);
        elections.heard(1, 5, start);
        elections
    }

    #[test]
    fn silence_is_borne_longer_than_death() {
        let start = Instant::now();
        let mut second = server(2, start);
        assert_eq!(second.due(0), at(start, SILENCE_MS), "the first of the others");
        assert_eq!(server(3, start).due(0), at(start, SILENCE_MS + STEP_MS));
        assert_eq!(second.may_stand_in_ms(at(start, 100)), None);
        assert_eq!(second.may_stand_in_ms(at(start, SILENCE_MS)), Some(0));
        second.died(3);
        assert_eq!(second.may_stand_in_ms(at(start, 100)), None, "it was another");
        second.died(1);
        assert_eq!(
            second.due(0),
            at(start, LEASE_MS + MARGIN_MS),
            "the first of those who live"
        );
        assert_eq!(
            second.may_stand_in_ms(at(start, 100)),
            Some((LEASE_MS + MARGIN_MS - 100) as u32)
        );
        let mut third = server(3, start);
        third.died(1);
        assert_eq!(third.due(0), at(start, LEASE_MS + MARGIN_MS + STEP_MS));
        // A message that the dead leader had sent before, then a new leader.
        second.heard(1, 5, at(start, 10));
        assert_eq!(second.due(0), at(start, 10 + LEASE_MS + MARGIN_MS));
        second.heard(3, 6, at(start, 400));
        assert_eq!(second.may_stand_in_ms(at(start, 450)), None);
        assert_eq!(second.due(0), at(start, 400 + SILENCE_MS + STEP_MS), "after the first");
    }

    #[test]
    fn a_leader_that_resigns_is_as_good_as_dead_until_it_hears_again() {
        let start = Instant::now();
        let mut second = server(2, start);
        second.resigned(1, 4, at(start, 10));
        second.resigned(3, 5, at(start, 10));
        assert_eq!(second.due(0), at(start, SILENCE_MS), "that was another");
        second.resigned(1, 5, at(start, 10));
        assert_eq!(second.due(0), at(start, LEASE_MS + MARGIN_MS));
        // A message that it had sent before it resigned.
        second.heard(1, 5, at(start, 20));
        assert_eq!(second.due(0), at(start, 20 + LEASE_MS + MARGIN_MS));
        assert!(second.may_stand_in_ms(at(start, 20)).is_some());
        // Nobody was elected, and the leader resumes.
        second.heard(1, 5, at(start, 10 + MUTE_MS));
        assert_eq!(second.may_stand_in_ms(at(start, 20 + MUTE_MS)), None);
        assert_eq!(second.due(0), at(start, 10 + MUTE_MS + SILENCE_MS));
    }

    #[test]
    fn a_server_takes_the_turn_of_one_with_an_older_log() {
        let start = Instant::now();
        let mut third = server(3, start);
        third.died(1);
        third.refused(2);
        assert_eq!(third.due(39), at(start, LEASE_MS + MARGIN_MS));
        third.heard(1, 6, start);
        assert_eq!(third.due(0), at(start, SILENCE_MS + STEP_MS), "only in that election");
    }

    #[test]
    fn attempts_are_apart() {
        let start = Instant::now();
        let mut second = server(2, start);
        second.died(1);
        second.tried(7, at(start, 300));
        assert!(second.due(0) >= at(start, 300 + STEP_MS));
        second.voted(at(start, 350));
        assert!(
            second.due(0) >= at(start, 350 + SILENCE_MS),
            "the candidate that got the vote has its chance"
        );
        assert_eq!(second.may_stand_in_ms(at(start, 351)), Some(0));
        for _ in 0..20 {
            second.tried(7, at(start, 2_000));
        }
        let pause_ms = (STEP_MS + STEP_MS / 2 * second.rank() + 7) << DOUBLINGS;
        assert_eq!(second.due(0), at(start, 2_000 + pause_ms), "no election ends");
        second.heard(3, 6, at(start, 5_000));
        second.died(3);
        second.tried(7, at(start, 5_300));
        assert_eq!(
            second.due(0),
            at(start, 5_300 + STEP_MS + 7 + STEP_MS / 2 * second.rank())
        );
        let alone = Elections::new(1, [1].into(), start);
        assert_eq!(alone.due(5), start);
        assert!(!alone.may_have_vouched(start));
    }

    #[test]
    fn a_candidate_gets_more_time_while_votes_are_slow() {
        let start = Instant::now();
        let mut second = server(2, start);
        second.vote_takes(Duration::from_millis(400));
        assert_eq!(second.due(0), at(start, SILENCE_MS), "the first one need not wait");
        second.voted(start);
        assert_eq!(second.due(0), at(start, SILENCE_MS + STEP_MS + 1_600));
        second.heard(1, 6, start);
        assert_eq!(second.due(0), at(start, SILENCE_MS), "a silent leader does not");
    }

    #[test]
    fn who_has_just_started_waits_for_the_lease_that_it_may_have_given() {
        let start = Instant::now();
        let mut second = Elections::new(2, [1, 2, 3].into(), start);
        let lease_ms = LEASE_MS + MARGIN_MS;
        assert!(second.may_have_vouched(at(start, lease_ms - 1)));
        assert!(!second.may_have_vouched(at(start, lease_ms)));
        assert_eq!(second.may_stand_in_ms(at(start, 55)), Some((lease_ms - 55) as u32));
        assert_eq!(second.may_stand_in_ms(at(start, lease_ms)), Some(0));
        // Hearing a leader that then dies does not shorten the wait.
        second.heard(1, 5, start);
        second.died(1);
        assert!(second.due(0) >= at(start, lease_ms));
        second.voted(at(start, 10));
        assert_eq!(second.may_stand_in_ms(at(start, 55)), Some((lease_ms - 55) as u32));
    }
}
