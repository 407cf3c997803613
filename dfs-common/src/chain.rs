//! Chains, nodes and the routing table: replicated state that every process reads and only the
//! metadata group changes.

mod stored;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::class::{Classes, Tier};
use crate::id::{
    CertificateIssue, ChainId, ChainTableId, Epoch, Incarnation, MetaId, NodeName, Role, RoutingVersion, StorageId,
    StoreId,
};
use crate::level::{Level, QUORUM};
use crate::location::Location;
use crate::planted::{self, Bug};
use crate::timing::Timing;

/// State of one member in its chain. `next_chain` in `core/chain` defines the transitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
#[serde(rename_all = "kebab-case")]
#[display(rename_all = "kebab-case")]
pub enum MemberState {
    /// In sync: it has every acknowledged write, serves reads, and counts towards levels.
    Serving,
    /// Back, and being resynced: it takes new writes at the end of the chain while its predecessor
    /// copies what differs. It does not serve.
    Syncing,
    /// Reachable, but out of sync or possibly incomplete: it waits for its turn to sync, or for a
    /// last server to return.
    Waiting,
    /// Away, and no complete member was left when it went: it may bring the chain back.
    LastServer,
    /// Away. The chain went on without it, so its copy is stale.
    Offline,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ChainMember {
    pub node: StorageId,
    pub state: MemberState,
    /// The last epoch before the present one in which it had everything acknowledged at QUORUM. 0:
    /// never, or its disk has been replaced since.
    pub complete_until: Epoch,
}

impl ChainMember {
    /// A member that has no data yet.
    #[must_use]
    pub const fn new(node: StorageId, state: MemberState) -> Self {
        Self {
            node,
            state,
            complete_until: Epoch(0),
        }
    }
}

/// How often the head of a chain has reported, within an epoch, that the chain came to rest or left
/// rest. Odd while the chain rests.
///
/// The reports are numbered so that the latest one wins, in whatever order the metadata group
/// commits them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Rest(pub u64);

impl Rest {
    #[must_use]
    pub const fn is_resting(self) -> bool {
        self.0 % 2 == 1
    }

    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// One configuration of one chain. `members` is ordered: serving members first (head to tail), then
/// syncing ones, then all others.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ChainInfo {
    pub id: ChainId,
    pub epoch: Epoch,
    /// Whether the second serving member has, on its disk, everything acknowledged at QUORUM before
    /// this epoch. It changes from `false` to `true` within an epoch. With one serving member it is
    /// `true`.
    pub settled: bool,
    /// While the chain rests, every serving member has, on its disk, everything acknowledged at
    /// QUORUM. The number rises within an epoch.
    pub rest: Rest,
    /// The epoch in which the present head became head. Writes acknowledged at ONE in earlier
    /// epochs may be lost.
    pub headed: Epoch,
    /// The last epoch in which the chain was brought back by a member whose memory did not hold
    /// everything: all complete members had gone, and this one had restarted or was not complete.
    /// Writes that were acknowledged earlier and never synced may be lost.
    pub revived: Epoch,
    pub members: Vec<ChainMember>,
}

/// How many replicas of a chain are in sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChainCondition {
    /// As many as there should be.
    Full,
    /// Fewer, but enough to write at QUORUM.
    Degraded,
    /// Too few to write at QUORUM.
    Failed,
}

/// Number of members, counted from the head, that have a write acknowledged at QUORUM.
pub const COMPLETE_MEMBERS: usize = QUORUM;

impl ChainInfo {
    /// Members in sync, head first.
    pub fn serving(&self) -> impl DoubleEndedIterator<Item = StorageId> + '_ {
        self.in_state(MemberState::Serving)
    }

    /// The members that are in `state`, in the order of the chain.
    pub fn in_state(&self, state: MemberState) -> impl DoubleEndedIterator<Item = StorageId> + '_ {
        let members = self.members.iter().filter(move |member| member.state == state);
        members.map(|member| member.node)
    }

    #[must_use]
    pub fn condition(&self) -> ChainCondition {
        let serving = self.serving().count();
        if serving < self.id.min_in_sync(Level::Quorum) {
            ChainCondition::Failed
        } else if serving < self.id.copies().min(self.members.len()) {
            ChainCondition::Degraded
        } else {
            ChainCondition::Full
        }
    }

    /// Members that take part in writes, in chain order: serving, then syncing.
    pub fn writers(&self) -> impl DoubleEndedIterator<Item = StorageId> + '_ {
        self.serving().chain(self.in_state(MemberState::Syncing))
    }

    /// Serving members that are known to have every write acknowledged at QUORUM or ALL, head
    /// first. Any of them can continue the chain alone. The others may lack the latest writes.
    pub fn complete(&self) -> impl Iterator<Item = StorageId> + '_ {
        self.serving().take(if self.rest.is_resting() {
            usize::MAX
        } else {
            self.answering()
        })
    }

    /// Members that may answer reads at QUORUM. While the chain rests, these are fewer than the
    /// complete ones: rest can end within the epoch, and a member that has not heard of it yet must
    /// not answer.
    pub fn quorum_readers(&self) -> impl Iterator<Item = StorageId> + '_ {
        self.serving().take(self.answering())
    }

    fn answering(&self) -> usize {
        if self.settled || planted::is(Bug::UnsettledServes) {
            COMPLETE_MEMBERS
        } else {
            1
        }
    }

    /// The first epoch from which every write acknowledged at this level is still on the chain,
    /// synced or not.
    #[must_use]
    pub const fn answers_since(&self, level: Level) -> Epoch {
        match level {
            Level::One => self.headed,
            Level::Quorum | Level::All => self.revived,
        }
    }

    #[must_use]
    pub fn head(&self) -> Option<StorageId> {
        self.serving().next()
    }

    /// The last member in sync. Whatever it has, every serving member has.
    #[must_use]
    pub fn tail(&self) -> Option<StorageId> {
        self.serving().next_back()
    }

    #[must_use]
    pub fn state_of(&self, node: StorageId) -> Option<MemberState> {
        self.members
            .iter()
            .find(|member| member.node == node)
            .map(|member| member.state)
    }

    /// The writer after `node`.
    #[must_use]
    pub fn successor(&self, node: StorageId) -> Option<StorageId> {
        self.writers().skip_while(|&writer| writer != node).nth(1)
    }

    /// The writer before `node`.
    #[must_use]
    pub fn predecessor(&self, node: StorageId) -> Option<StorageId> {
        self.writers()
            .take_while(|&writer| writer != node)
            .last()
            .filter(|_| self.writers().any(|writer| writer == node))
    }
}

/// An immutable list of chains. A file's layout names a table, and the file's chunks are striped
/// over it. Each chain is in one table, and the chains of a table have consecutive numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainTable {
    pub id: ChainTableId,
    pub chains: Vec<ChainId>,
}

impl ChainTable {
    /// Whether its chains keep shards.
    pub fn is_coded(&self) -> bool {
        self.chains.first().is_some_and(|chain| chain.is_shard())
    }
}

/// What an administrator wants a storage node to do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Duty {
    #[default]
    Active,
    /// Its chains are moving to other nodes.
    Draining,
    /// It may be away for a while, and no other node takes its place.
    Maintenance,
}

/// A storage node as the metadata group knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    pub id: StorageId,
    pub address: SocketAddr,
    pub incarnation: Incarnation,
    /// The store on its disk.
    pub store: StoreId,
    /// Whether it holds a lease, as of this routing version.
    pub alive: bool,
    pub duty: Duty,
    /// Its share of the chains follows this: the bytes that it can take, or fewer if it fills
    /// faster than others. 0: not known yet.
    pub weight: u64,
    /// It drains, and is then revoked and removed.
    pub is_retiring: bool,
}

/// Everything that a client or a storage node needs to find data. Only the metadata group changes
/// it.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct RoutingTable {
    pub version: RoutingVersion,
    pub nodes: BTreeMap<StorageId, NodeInfo>,
    pub chains: BTreeMap<ChainId, ChainInfo>,
    pub tables: BTreeMap<ChainTableId, ChainTable>,
    /// The table that new files without a class use. `None` until enough storage nodes have joined.
    pub default_table: Option<ChainTableId>,
    /// Addresses of the metadata servers. The server that sends the table fills them in from its
    /// configuration, except for the servers in `moved`.
    pub meta: BTreeMap<MetaId, SocketAddr>,
    /// Metadata servers that an administrator moved or replaced.
    pub moved: BTreeMap<MetaId, MetaPlace>,
    /// An administrator has paused copying to members that are out of sync.
    pub resyncs_paused: bool,
    /// Storage nodes acknowledge writes and syncs at this level or higher, whatever the request
    /// asks for.
    pub write_floor: Option<Level>,
    /// Where the servers of all roles stand, as far as they have reported.
    pub locations: BTreeMap<NodeName, Location>,
    pub timing: Timing,
    pub classes: Classes,
}

/// Address of a metadata server, and which machine may act as that server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaPlace {
    pub address: SocketAddr,
    /// Certificates with a lower issue are refused: they belong to a machine that has been
    /// replaced.
    pub issue: CertificateIssue,
}

impl RoutingTable {
    #[must_use]
    pub fn chain(&self, id: ChainId) -> Option<&ChainInfo> {
        self.chains.get(&id)
    }

    #[must_use]
    pub fn address(&self, node: StorageId) -> Option<SocketAddr> {
        self.nodes.get(&node).map(|info| info.address)
    }

    /// For each metadata server that has moved, the certificate issue that it must have.
    pub fn moved_issues(&self) -> impl Iterator<Item = (NodeName, CertificateIssue)> + '_ {
        self.moved.iter().map(|(&id, place)| (NodeName::from(id), place.issue))
    }

    /// The host names that metadata and key servers have reported.
    pub fn host_names(&self) -> impl Iterator<Item = (NodeName, String)> + '_ {
        let servers = self.locations.iter().filter(|(name, _)| name.role != Role::Storage);
        servers.filter_map(|(&name, location)| Some((name, location.host.clone()?)))
    }

    /// The table that new data of this tier uses.
    pub fn table_for(&self, tier: Tier) -> Option<ChainTableId> {
        if tier == Tier::default() {
            return self.default_table;
        }
        let mut tables = self.classes.tables.iter();
        tables.rfind(|&(_, &other)| other == tier).map(|(&table, _)| table)
    }

    /// The table of a new file in a directory with this class. Inodes can bring a class from
    /// another cluster, so one without a table counts as none.
    pub fn table_for_new(&self, class: Option<crate::class::ClassName>) -> Option<ChainTableId> {
        self.table_for(Tier::replicas(class)).or(self.default_table)
    }

    pub fn tier_of(&self, chain: ChainId) -> Tier {
        self.table_of(chain)
            .map_or_default(|table| self.classes.tier_of(table.id))
    }

    #[must_use]
    pub fn table_of(&self, chain: ChainId) -> Option<&ChainTable> {
        let has = |table: &&ChainTable| table.chains.first() <= Some(&chain) && Some(&chain) <= table.chains.last();
        self.tables.values().find(has)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_skip_members_that_take_no_writes() {
        let member = |node, state| ChainMember::new(StorageId(node), state);
        let chain = ChainInfo {
            id: ChainId(1),
            epoch: Epoch(7),
            settled: true,
            rest: Rest::default(),
            headed: Epoch(1),
            revived: Epoch(1),
            members: vec![
                member(2, MemberState::Serving),
                member(3, MemberState::Serving),
                member(1, MemberState::Syncing),
                member(4, MemberState::Offline),
            ],
        };
        assert_eq!(chain.head(), Some(StorageId(2)));
        assert_eq!(chain.tail(), Some(StorageId(3)));
        assert_eq!(chain.successor(StorageId(3)), Some(StorageId(1)));
        assert_eq!(chain.successor(StorageId(1)), None);
        assert_eq!(chain.successor(StorageId(4)), None);
        assert_eq!(chain.predecessor(StorageId(2)), None);
        assert_eq!(chain.predecessor(StorageId(1)), Some(StorageId(3)));
        assert_eq!(chain.predecessor(StorageId(4)), None);
    }
}
