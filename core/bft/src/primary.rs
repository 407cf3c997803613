//! How long a replica waits for the primary, and when it refuses a proposal.
//!
//! None of this can be proven to others, so it only makes the next server the primary. That takes
//! two replicas which refuse, and costs one round.

use dfs_common::Timestamp;
use dfs_common::planted::{self, Bug};

use crate::message::{BLOCK_MAX_BYTES, Block, Phase};
use crate::pool::Pool;

/// For a proposal in the first round. Each further round waits this much longer.
const PROPOSE_MS: u64 = 250;
/// For the fourth vote, when three do not agree.
const VOTE_MS: u64 = 30;
/// Timeouts grow for this many rounds.
const GROWTH_MAX: u32 = 20;
/// A primary that leaves a command out for this long censors it.
const CENSORED_MS: u64 = 300;
/// A primary whose delays add up to this is slow.
const DELAYS_MAX_MS: u64 = 200;
/// Each block makes up for this much delay.
const FORGIVEN_MS: u64 = 2;
/// Two honest servers keep their clocks within a second of the median.
const CLOCKS_APART_NS: i64 = 2_500_000_000;

pub(crate) fn timeout_ms(phase: Phase, round: u32, round_trip_ms: u64) -> u64 {
    let base_ms = if phase == Phase::Propose { PROPOSE_MS } else { VOTE_MS };
    (base_ms + 2 * round_trip_ms) * u64::from(1 + round.min(GROWTH_MAX))
}

/// The earliest time for a block. Time steps back only to correct a clock that was wrong.
pub(crate) fn earliest(clock: Timestamp, last: Option<Timestamp>) -> Timestamp {
    let near = Timestamp::from_nanos(clock.nanos.saturating_sub(CLOCKS_APART_NS));
    last.filter(|&last| is_near(last, clock)).unwrap_or(near)
}

pub(crate) fn is_near(time: Timestamp, clock: Timestamp) -> bool {
    time.nanos.abs_diff(clock.nanos) <= CLOCKS_APART_NS.cast_unsigned()
}

/// What this replica holds against the present primary.
#[derive(Debug, Default)]
pub(crate) struct Conduct {
    /// When it became the primary.
    since_ms: u64,
    delays_ms: u64,
}

impl Conduct {
    pub(crate) const fn new(since_ms: u64) -> Self {
        Self { since_ms, delays_ms: 0 }
    }

    /// Whether to prevote for a new block, for which this replica has waited `late_ms`.
    pub(crate) fn accepts(&mut self, now_ms: u64, block: &Block, pool: &Pool, late_ms: u64) -> bool {
        let Some(commands) = pool.check(block) else {
            return false;
        };
        self.delays_ms = (self.delays_ms + late_ms).saturating_sub(FORGIVEN_MS);
        let is_censored = |(ready_ms, hash): (u64, _)| {
            now_ms >= ready_ms.max(self.since_ms) + CENSORED_MS && !commands.contains(&hash)
        };
        // A full block must leave commands out.
        let censors = block.size_bytes() < BLOCK_MAX_BYTES / 8 && pool.ready().any(is_censored);
        (!censors && self.delays_ms < DELAYS_MAX_MS) || planted::is(Bug::CensorshipIgnored)
    }
}
