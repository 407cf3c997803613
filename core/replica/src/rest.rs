//! Rest: while nothing is written to a chain, all of its members are complete.
//!
//! A write at QUORUM is on the first two members. If both fail, the third member may lack something
//! and has to wait for one of them. But most chains of a cluster are idle, and there the third
//! member has everything. So when nothing has arrived for a while and nothing is pending, the head
//! has every member's store synced and reports that the chain *rests*: all members are complete,
//! and any of them may carry the chain on alone.
//!
//! Invariant: while the metadata group may believe that the chain rests, a mutation or a sync at
//! QUORUM counts only once every serving member has it. So the head marks mutations `everywhere`
//! and sends syncs to all members, from before it reports the rest until it has seen in the routing
//! table that the rest is over.
//!
//! The first mutation makes the head report the end of the rest, and does not wait for the group.
//! Reports are numbered ([`Rest`]), because the group may decide an old one late.

use dfs_common::planted::{self, Bug};
use dfs_common::{Level, Rest};

use super::effect::{Effect, Report};
use super::state::{ReplicaCore, Role, Successor, SyncOrigin};
use super::types::Now;

/// How long a chain must be idle before it rests.
const REST_AFTER_MS: u64 = 1_000;

impl ReplicaCore {
    /// Whether the metadata group may believe that this chain rests.
    pub(super) fn may_rest(&self) -> bool {
        let known = self.config.as_ref().map_or(Rest(0), |config| config.rest);
        let reported = self.resting.reported;
        (reported.is_resting() || reported != known) && !planted::is(Bug::RestUnheeded)
    }

    /// Called at the head before it accepts a mutation. Ends the rest, and returns whether the
    /// mutation must be on every member.
    pub(super) fn end_rest(&mut self, now: Now) -> bool {
        self.resting.quiet_since_ms = now.ms;
        self.resting.flush = None;
        if self.resting.reported.is_resting() {
            self.report_rest(self.resting.reported.next());
        }
        self.may_rest()
    }

    /// Whether this is a head that lets its chain rest if nothing arrives.
    pub(super) fn may_begin_rest(&self) -> bool {
        let Some(config) = &self.config else {
            return false;
        };
        let head = matches!(
            self.role,
            Role::Serving {
                predecessor: None,
                successor: Successor::Serving(_),
            }
        );
        // With two members both are complete anyway.
        head && config.settled
            && config.serving().count() > dfs_common::chain::COMPLETE_MEMBERS
            && self.resting.flush.is_none()
            && self.resting.reported == config.rest
            && !config.rest.is_resting()
    }

    /// Whether this is a head that knows of serving members which are not complete.
    pub(super) fn has_incomplete_members(&self) -> bool {
        let serving = self.config.as_ref().map_or(0, |config| config.serving().count());
        self.is_head() && serving > dfs_common::chain::COMPLETE_MEMBERS && !self.resting.reported.is_resting()
    }

    pub(super) fn rest_if_idle(&mut self, now: Now) {
        if !self.may_begin_rest() {
            return;
        }
        if !self.is_idle() || !self.ranges.is_empty() {
            self.resting.quiet_since_ms = now.ms;
        } else if self.resting.is_urgent || now.ms >= self.resting.quiet_since_ms.saturating_add(REST_AFTER_MS) {
            if planted::is(Bug::RestUnflushed) {
                return self.report_rest(self.resting.reported.next());
            }
            self.resting.flush = Some(self.start_flush());
        }
    }

    /// Called when every member's store is synced. Reports the rest, unless something was written
    /// since the sync began.
    pub(super) fn all_flushed(&mut self, job: u64) {
        if self.resting.flush == Some(job) {
            self.resting.flush = None;
            self.report_rest(self.resting.reported.next());
        }
    }

    fn report_rest(&mut self, rest: Rest) {
        self.resting.reported = rest;
        let epoch = self.epoch();
        self.effects.push(Effect::Report(Report::Rest { epoch, rest }));
    }

    /// The level at which to carry out a client's sync.
    pub(super) fn reach(&self, level: Level) -> Level {
        if level == Level::Quorum && self.may_rest() {
            Level::All
        } else {
            level
        }
    }

    fn start_flush(&mut self) -> u64 {
        self.add_sync(SyncOrigin::Rest, Level::All, std::collections::BTreeSet::new())
    }
}
