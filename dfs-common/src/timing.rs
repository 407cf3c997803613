//! The leases of storage nodes, and how they grow with the round trip between servers.
//!
//! Invariant: the leader waits at least as long as any lease that it or an earlier leader granted.
//! So `awaited_ms` rises together with `granted_ms`, and falls only some time after it.

use serde::{Deserialize, Serialize};

use crate::id::NodeName;

/// A storage node stops serving when its last acknowledged heartbeat was sent longer ago than this.
/// This and the next three times grow with the round trip between servers; see [`Timing`].
pub const SELF_FENCE_MS: u64 = 550;

/// The metadata group declares a storage node down after this long without a heartbeat. The gap to
/// [`SELF_FENCE_MS`] covers a deposed leader that does not know it yet. Such a leader grants leases
/// only while a quorum has answered it within [`LEADER_CONFIRMED_MS`], and a new leader waits a
/// whole lease before it removes any node.
pub const NODE_LEASE_MS: u64 = 800;

/// The leader grants no lease to a node whose last answered heartbeat is older than this. A granted
/// lease must end, by the node's own clock, within [`NODE_LEASE_MS`] of the last heartbeat that was
/// answered. The 50 ms allow for clocks that run at different speeds.
pub const HEARD_WITHIN_MS: u64 = NODE_LEASE_MS - SELF_FENCE_MS - 50;

/// A leader that no quorum has confirmed for this long grants no leases, and confirms its
/// leadership before it answers a read.
pub const LEADER_CONFIRMED_MS: u64 = 160;

/// Every time-out has room for a round trip below this.
pub const NEAR_MS: u32 = 40;

/// The longest round trip between two servers that dfs supports.
pub const SERVERS_APART_MAX_MS: u32 = 250;

/// The same between a mount and a server.
pub const MOUNT_APART_MAX_MS: u32 = 500;

/// A measured round trip to another process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub peer: NodeName,
    pub round_trip_ms: u32,
}

/// The round trips that leases allow for. Both are 0 on a local network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// In the leases that the leader grants.
    pub granted_ms: u32,
    /// In the time that it waits for a lease to end.
    pub awaited_ms: u32,
}

impl Timing {
    #[must_use]
    pub const fn self_fence_ms(self) -> u64 {
        SELF_FENCE_MS + 2 * self.granted_ms as u64
    }

    #[must_use]
    pub const fn heard_within_ms(self) -> u64 {
        HEARD_WITHIN_MS + self.granted_ms as u64
    }

    /// The next message to a follower is sent when the last one is answered, so the newest answered
    /// one may be two round trips old.
    #[must_use]
    pub const fn leader_confirmed_ms(self) -> u64 {
        LEADER_CONFIRMED_MS + 2 * self.granted_ms as u64
    }

    #[must_use]
    pub const fn node_lease_ms(self) -> u64 {
        NODE_LEASE_MS + 4 * self.awaited_ms as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_stops_before_any_leader_goes_on_without_it() {
        for ms in 0..1_000 {
            let timing = Timing {
                granted_ms: ms,
                awaited_ms: ms,
            };
            let margin = timing.node_lease_ms() - timing.self_fence_ms();
            assert!(margin > timing.leader_confirmed_ms() && margin > timing.heard_within_ms());
        }
    }
}
