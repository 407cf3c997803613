//! Places the shard chains of erasure sets, and plans their moves. It works on the view of one
//! coded tier.
//!
//! Invariant: no node joins a shard chain if its machine has another chain of the set.
//!
//! A shard whose member serves moves like a replica: the new member joins, and is copied to. If the
//! member is gone, the new one waits, and computes its shards from the rest of the set. The old
//! member stays in the chain until then, so its return is never too late.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use dfs_common::erasure::{DATA_SHARDS, ErasureSet, SHARDS};
use dfs_common::{ChainId, ChainInfo, Duty, MemberState, RoutingTable, StorageId};

use super::domains::{DomainKind, Domains};
use super::event::Move;
use super::growth::{weights, willing};
use super::members::{MAX_MEMBERS, is_in_sync, may_leave};
use super::plan::SplitMix;

/// Fewest sets for each node, which is then in 24 to 48.
const SETS_A_NODE: usize = 4;

/// The members of so many sets fit one command.
const SETS_MAX: usize = 1 << 11;

/// Most shard chains that a node receives at a time.
const ARRIVING_MAX: usize = 2;

/// A shard moves for balance if the giver stays above the taker with this many fewer and more.
const MARGIN: f64 = 0.75;

/// Whether the node has the only copy of a shard without which its set cannot be decoded.
pub fn needs_shard(routing: &RoutingTable, chain: &ChainInfo, node: StorageId) -> bool {
    let mut holders = chain.members.iter().filter(|member| is_in_sync(member));
    let is_alone = holders.next().is_some_and(|it| it.node == node) && holders.next().is_none();
    is_alone
        && chain
            .id
            .shard()
            .is_some_and(|(set, _)| set.kept(routing) <= DATA_SHARDS)
}

/// The chains that lie in fewer domains than their tier has, each with the smallest such kind. An
/// erasure set is named by its first chain.
pub fn narrow_chains(routing: &RoutingTable) -> Vec<(ChainId, DomainKind)> {
    let (mut narrow, mut by_class) = (Vec::new(), BTreeMap::new());
    for chain in routing.chains.values() {
        let class = routing.tier_of(chain.id).class;
        let domains: &Domains = by_class
            .entry(class)
            .or_insert_with(|| Domains::of_class(routing, class));
        let kind = match chain.id.shard() {
            None => domains.lacks(chain),
            Some((set, 0)) => doubled(routing, domains, set),
            Some(_) => None,
        };
        narrow.extend(kind.map(|kind| (chain.id, kind)));
    }
    narrow
}

/// The smallest kind of domain that has two shards of the set, although there are enough domains.
fn doubled(routing: &RoutingTable, domains: &Domains, set: ErasureSet) -> Option<DomainKind> {
    let has_two = |&kind: &DomainKind| {
        let holders = set.infos(routing).filter_map(|chain| chain.members.first());
        let numbers: BTreeSet<_> = holders.map(|it| domains.number(it.node, kind)).collect();
        numbers.len() < SHARDS && (kind == DomainKind::Machine || domains.count(kind) >= SHARDS)
    };
    DomainKind::ALL.into_iter().find(has_two)
}

/// How many of these nodes share a machine, a rack and a site with `node`. Less is better.
fn crowding(domains: &Domains, others: &[StorageId], node: StorageId) -> [usize; 3] {
    let shares = |kind, other: StorageId| domains.number(other, kind) == domains.number(node, kind);
    DomainKind::ALL.map(|kind| others.iter().filter(|&&other| shares(kind, other)).count())
}

/// The members of a new table, six for each set. Empty if the present table is large enough. The
/// willing nodes must be on six machines.
pub(super) fn plan_sets(view: &RoutingTable) -> Vec<StorageId> {
    let (domains, weights) = (Domains::of(view), weights(view));
    let nodes: Vec<_> = willing(view).collect();
    let count = (nodes.len() * SETS_A_NODE).next_power_of_two().min(SETS_MAX);
    let present = view.default_table.and_then(|id| view.tables.get(&id));
    if present.is_some_and(|table| table.chains.len() >= count * SHARDS) {
        return Vec::new();
    }
    let (mut random, mut loads) = (SplitMix(count as u64), vec![0_u32; nodes.len()]);
    let mut members = Vec::with_capacity(count * SHARDS);
    for _ in 0..count {
        let mut set: Vec<StorageId> = Vec::with_capacity(SHARDS);
        while set.len() < SHARDS {
            let rank = |at: usize| {
                let chance = f64::from(random.next() as u32) / f64::from(u32::MAX);
                let load = (f64::from(loads[at]) + chance) / weights[&nodes[at]];
                // The bits of positive numbers sort like the numbers.
                (crowding(&domains, &set, nodes[at]), load.to_bits(), at)
            };
            let Some((.., at)) = (0..nodes.len()).map(rank).min() else {
                return Vec::new();
            };
            loads[at] += 1;
            set.push(nodes[at]);
        }
        // Only data shards are read, so every node should have its share of them.
        set.rotate_left((random.next() % SHARDS as u64) as usize);
        members.extend(set);
    }
    members
}

struct Planner<'a> {
    view: &'a RoutingTable,
    domains: Domains,
    weights: BTreeMap<StorageId, f64>,
    away: &'a BTreeSet<StorageId>,
    takers: Vec<StorageId>,
    /// The shard chains of each node in the present table, once all moves are complete.
    loads: BTreeMap<StorageId, u32>,
    /// Shard chains that each node receives, or gives away for balance.
    moving: BTreeMap<StorageId, usize>,
    moves: Vec<Move>,
}

pub(super) fn plan_shards(view: &RoutingTable, away: &BTreeSet<StorageId>, full: &BTreeSet<StorageId>) -> Vec<Move> {
    let mut planner = Planner {
        view,
        domains: Domains::of(view),
        weights: weights(view),
        away,
        takers: willing(view).filter(|node| !full.contains(node)).collect(),
        loads: BTreeMap::new(),
        moving: BTreeMap::new(),
        moves: Vec::new(),
    };
    for member in view.chains.values().flat_map(|chain| &chain.members) {
        if matches!(member.state, MemberState::Syncing | MemberState::Waiting) {
            *planner.moving.entry(member.node).or_default() += 1;
        }
    }
    // Each table is balanced by itself, because only its own chains are alike in size.
    for table in view.tables.values() {
        let firsts = table.chains.iter().step_by(SHARDS);
        let mut sets: Vec<_> = firsts.filter_map(|chain| Some(chain.shard()?.0)).collect();
        planner.loads.clear();
        for chain in sets.iter().flat_map(|set| set.infos(view)) {
            let stays = chain.members.iter().rfind(|member| !planner.goes(member.node));
            if let Some(member) = stays {
                *planner.loads.entry(member.node).or_default() += 1;
            }
        }
        // The sets that have lost most come first.
        sets.sort_by_key(|set| set.serving(view));
        for &set in &sets {
            planner.repair(set);
        }
        for &set in &sets {
            planner.improve(set);
        }
    }
    planner.moves
}

impl Planner<'_> {
    /// Whether other nodes should take its place.
    fn goes(&self, node: StorageId) -> bool {
        match self.view.nodes.get(&node).map(|info| info.duty) {
            None | Some(Duty::Draining) => true,
            Some(Duty::Maintenance) => false,
            Some(Duty::Active) => self.away.contains(&node),
        }
    }

    fn load(&self, node: StorageId, more: f64) -> f64 {
        let chains = f64::from(self.loads.get(&node).copied().unwrap_or(0));
        (chains + more).max(0.0) / self.weights.get(&node).copied().unwrap_or(1.0)
    }

    fn is_busy(&self, node: StorageId) -> bool {
        self.moving.get(&node).is_some_and(|&count| count >= ARRIVING_MAX)
    }

    /// The members of the set's other chains, with those that this plan adds.
    fn others(&self, set: ErasureSet, chain: &ChainInfo) -> Vec<StorageId> {
        let others = set.infos(self.view).filter(|other| other.id != chain.id);
        let joining = self.moves.iter().filter_map(|planned| match *planned {
            Move::Join { chain, node, .. } if chain.shard()?.0 == set => Some(node),
            _ => None,
        });
        others
            .flat_map(|it| &it.members)
            .map(|it| it.node)
            .chain(joining)
            .collect()
    }

    /// The node with the fewest chains among those that spread the set best.
    fn taker(&self, others: &[StorageId], chain: &ChainInfo) -> Option<(StorageId, [usize; 3])> {
        let free = self
            .takers
            .iter()
            .copied()
            .filter(|&node| chain.state_of(node).is_none());
        let rank = |node| {
            let load = self.load(node, 0.5).to_bits();
            (crowding(&self.domains, others, node), self.is_busy(node), load, node)
        };
        let (crowding, is_busy, _, node) = free.map(rank).min()?;
        (crowding[DomainKind::Machine as usize] == 0 && !is_busy).then_some((node, crowding))
    }

    fn join(&mut self, info: &ChainInfo, node: StorageId) {
        *self.loads.entry(node).or_default() += 1;
        *self.moving.entry(node).or_default() += 1;
        let (chain, epoch) = (info.id, info.epoch);
        self.moves.push(Move::Join { chain, epoch, node });
    }

    /// Lets members leave that are not needed, and replaces those that go.
    fn repair(&mut self, set: ErasureSet) {
        for info in set.infos(self.view) {
            let complete = info.complete().collect();
            let has_stayer = info.serving().any(|node| !self.goes(node));
            let is_spare = |node: StorageId, state| match state {
                _ if self.goes(node) => true,
                // The member that has joined last is the wanted one.
                MemberState::Serving => info
                    .serving()
                    .skip_while(|&it| it != node)
                    .skip(1)
                    .any(|it| !self.goes(it)),
                MemberState::Offline => has_stayer,
                MemberState::Syncing | MemberState::Waiting | MemberState::LastServer => false,
            };
            let mut spare = info.members.iter().filter(|it| is_spare(it.node, it.state));
            if let Some(member) = spare.find(|it| may_leave((info.id, &info.members), it.node, &complete)) {
                let (chain, epoch, node) = (info.id, info.epoch, member.node);
                self.moves.push(Move::Leave { chain, epoch, node });
            } else if info.members.iter().all(|member| self.goes(member.node))
                && info.members.len() < MAX_MEMBERS
                && let Some((node, _)) = self.taker(&self.others(set, info), info)
            {
                self.join(info, node);
            }
        }
    }

    /// Moves one shard of a calm set, if that spreads the set or evens the load.
    fn improve(&mut self, set: ErasureSet) {
        let alone = |info: &ChainInfo| info.head().filter(|&head| info.members.len() == 1 && !self.goes(head));
        let Some(mut holders) = set
            .infos(self.view)
            .map(|it| Some((it, alone(it)?)))
            .collect::<Option<Vec<_>>>()
        else {
            return;
        };
        let lightest = self.takers.iter().map(|&node| self.load(node, MARGIN)).reduce(f64::min);
        holders.sort_by_key(|&(_, node)| Reverse(self.load(node, -MARGIN).to_bits()));
        for (info, from) in holders {
            let others = self.others(set, info);
            let present = crowding(&self.domains, &others, from);
            let is_heavy = |load| self.load(from, -MARGIN) > load && !self.is_busy(from);
            let could_spread = |kind: DomainKind| present[kind as usize] * self.domains.count(kind) >= SHARDS;
            if !lightest.is_some_and(is_heavy) && !DomainKind::ALL.into_iter().any(could_spread) {
                continue;
            }
            if let Some((to, after)) = self.taker(&others, info)
                && (after < present || (after == present && is_heavy(self.load(to, MARGIN))))
            {
                self.loads.entry(from).and_modify(|count| *count -= 1);
                *self.moving.entry(from).or_default() += 1;
                return self.join(info, to);
            }
        }
    }
}
