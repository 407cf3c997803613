//! Events of nodes and chains, as the metadata group records them.

use std::net::SocketAddr;

use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{ChainId, ChainTableId, Epoch, Incarnation, Location, NodeName, Rest, StorageId, StoreId, Timing};
use serde::{Deserialize, Serialize};

/// Events that change nodes and chains. [`apply`](crate::apply()) applies them to the routing
/// table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClusterEvent {
    /// A storage node has registered, restarted or moved: it has a new incarnation or address. If
    /// it has another store, its disk was replaced; see [`apply`](crate::apply()).
    NodeUp {
        node: StorageId,
        incarnation: Incarnation,
        store: StoreId,
        address: SocketAddr,
    },
    /// The node's lease has expired, or it has reported a fault.
    NodeDown {
        node: StorageId,
        incarnation: Incarnation,
    },
    /// Copying to a syncing member has finished in this epoch.
    Resynced {
        chain: ChainId,
        epoch: Epoch,
        node: StorageId,
    },
    /// The chain's second member now has everything that it may have lacked when this epoch began.
    Settled {
        chain: ChainId,
        epoch: Epoch,
    },
    /// The chain has come to rest, or has left rest.
    Rest {
        chain: ChainId,
        epoch: Epoch,
        rest: Rest,
    },
    /// A node becomes a member of a chain. Like the events below, it has no effect if the chain is
    /// no longer in this epoch.
    Join {
        chain: ChainId,
        epoch: Epoch,
        node: StorageId,
    },
    /// A member that has stopped serving in this epoch leaves the chain.
    Leave {
        chain: ChainId,
        epoch: Epoch,
        node: StorageId,
    },
    /// A member that has stopped serving in this epoch stays after all.
    Renew {
        chain: ChainId,
        epoch: Epoch,
    },
    /// The head, which has stopped serving in this epoch, becomes the tail. All members of the
    /// chain must serve.
    Rotate {
        chain: ChainId,
        epoch: Epoch,
    },
    /// A server has reported where it stands.
    Located {
        server: NodeName,
        location: Location,
    },
    Weighted {
        node: StorageId,
        weight: u64,
    },
    /// It has no effect unless the timing is still `from`.
    Timed {
        from: Timing,
        to: Timing,
    },
    /// New files use a table of new chains with these members. It has no effect if another table
    /// has been added since `after` was the last.
    NewTable {
        after: Option<ChainTableId>,
        chains: Vec<[StorageId; REPLICATION_TARGET]>,
    },
    /// The member that syncs in this epoch waits behind all others. From protocol 37 on.
    GiveWay {
        chain: ChainId,
        epoch: Epoch,
    },
    /// Like `NewTable`, for another tier than the default one. Each six members of a coded table
    /// are an erasure set. From protocol 37 on.
    NewTierTable {
        tier: dfs_common::Tier,
        after: Option<ChainTableId>,
        chains: Vec<Vec<StorageId>>,
    },
}

/// Events that affect one chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ChainEvent {
    /// The node has a lease again. Its process has not restarted.
    Up(StorageId),
    /// The node's lease has expired, or it has reported a fault.
    Down(StorageId),
    /// The node has a new process, which has lost everything that was only in memory.
    Restarted(StorageId),
    /// The node is there, but with another disk: its copy is gone.
    Lost(StorageId),
    /// The member has everything that its predecessor has. Valid only in the epoch in which it was
    /// resynced.
    Resynced { node: StorageId, epoch: Epoch },
    /// The second serving member now has everything that it may have lacked when this epoch began.
    Settled { epoch: Epoch },
    /// Every serving member has everything; or, when rest ends, some may lack new writes from now
    /// on.
    Rest { epoch: Epoch, rest: Rest },
    /// A node that is there becomes a member.
    Join { node: StorageId, epoch: Epoch },
    /// A member leaves the chain, if enough others serve.
    Leave { node: StorageId, epoch: Epoch },
    /// A new configuration with the same members, because one of them has stopped serving in the
    /// present one.
    Renew { epoch: Epoch },
    /// The head has stopped serving in this configuration, has no operation in flight, and becomes
    /// the tail.
    Rotate { epoch: Epoch },
    /// The chain no longer waits for this node, although no other member may have everything that
    /// was acknowledged.
    Abandon(StorageId),
}

/// A change of members that the leader plans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Move {
    Join {
        chain: ChainId,
        epoch: Epoch,
        node: StorageId,
    },
    Leave {
        chain: ChainId,
        epoch: Epoch,
        node: StorageId,
    },
    /// Makes the head the tail.
    Rotate { chain: ChainId, epoch: Epoch },
}

impl Move {
    #[must_use]
    pub const fn chain(&self) -> ChainId {
        match *self {
            Self::Join { chain, .. } | Self::Leave { chain, .. } | Self::Rotate { chain, .. } => chain,
        }
    }
}
