//! Plans which members should join and leave chains, from the present state of the table alone. A
//! move in progress is visible in the table, so a new leader continues where the previous one
//! stopped, and a move that is no longer wanted is undone.
//!
//! Rules, in this order: a chain with more members than it needs loses one; a member that is
//! draining or stays away is replaced; a chain with two members in one failure domain gets another;
//! a node with few chains for its weight takes over chains from a node with many. Each table is
//! balanced by itself, because only its own chains are alike in size.
//!
//! The new member joins first and is brought up to date. A member leaves only when three others
//! serve. A node receives only a few chains at a time.

use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{ChainInfo, Duty, MemberState, RoutingTable, Scheme, StorageId, Tier};

use super::domains::{Domains, Place, Spread, spread};
use super::event::Move;
use super::growth::{weights, willing};
use super::members::{MAX_MEMBERS, may_leave};
use super::shards::plan_shards;
use super::tiers::view_of;

/// How long a member may be away before another node takes its place. Copying all its data costs
/// more than a restart.
pub const SPARE_AFTER_MS: u64 = 10 * 60 * 1_000;

/// Most chains that a node receives, or gives away for balance, at a time. More would only compete
/// for its disk.
const MAX_ARRIVING: usize = 2;

/// A chain moves if the giver stays above the taker with this many chains fewer and more. At equal
/// weights that is a difference of two, and a small change of a weight moves nothing back.
const MARGIN: f64 = 0.75;

/// The same for a move that puts two members into one domain while it lasts.
const CROWDING_MARGIN: f64 = 2.0;

/// Pairs of a chain and a node that one plan examines. The leader answers no heartbeat meanwhile.
const EXAMINED_MAX: usize = 100_000;

#[derive(Clone, Copy)]
struct Node {
    id: StorageId,
    place: Place,
    weight: f64,
    is_alive: bool,
    /// Other nodes should take its place in every chain.
    goes: bool,
    is_willing: bool,
    /// Chains that it receives or gives away at present.
    moving: usize,
}

/// A chain whose members are positions in `Planner::nodes`.
struct Chain<'a> {
    info: &'a ChainInfo,
    members: Vec<usize>,
    table: usize,
    is_planned: bool,
}

struct Planner<'a> {
    domains: Domains,
    nodes: Vec<Node>,
    chains: Vec<Chain<'a>>,
    /// For each table, the chains of each node once all moves in progress are complete.
    loads: Vec<Vec<u32>>,
    examined: Cell<usize>,
    moves: Vec<Move>,
}

/// The next moves. `away`: nodes that have been missing for a long time; `full`: nodes that should
/// get no more data.
#[must_use]
pub fn plan_moves(routing: &RoutingTable, away: &BTreeSet<StorageId>, full: &BTreeSet<StorageId>) -> Vec<Move> {
    let tiers = std::iter::once(Tier::default()).chain(routing.classes.tiers());
    let of_tier = |tier: Tier| match tier.scheme {
        Scheme::Replicas => plan_replicas(&view_of(routing, tier), away, full),
        Scheme::Coded => plan_shards(&view_of(routing, tier), away, full),
    };
    tiers.flat_map(of_tier).collect()
}

fn plan_replicas(routing: &RoutingTable, away: &BTreeSet<StorageId>, full: &BTreeSet<StorageId>) -> Vec<Move> {
    let mut planner = Planner::new(routing, away, full);
    let count = planner.chains.len();
    for chain in 0..count {
        planner.shorten(chain);
    }
    // Chains for which there is no node must not use up every plan, so large plans begin elsewhere.
    let start = if count * planner.nodes.len() > EXAMINED_MAX {
        (routing.version.0 as usize).wrapping_mul(7_919) % count
    } else {
        0
    };
    for chain in (start..count).chain(0..start) {
        planner.refill(chain);
    }
    for chain in (start..count).chain(0..start) {
        planner.widen(chain);
    }
    // New data goes to the last table.
    for table in (0..planner.loads.len()).rev() {
        planner.balance(table, MARGIN);
        if !planner.is_moving(table) {
            planner.balance(table, CROWDING_MARGIN);
        }
    }
    planner.moves
}

impl<'a> Planner<'a> {
    fn new(routing: &'a RoutingTable, away: &BTreeSet<StorageId>, full: &BTreeSet<StorageId>) -> Self {
        let (domains, weights) = (Domains::of(routing), weights(routing));
        let willing: BTreeSet<_> = willing(routing).filter(|node| !full.contains(node)).collect();
        let node = |id: StorageId| {
            let info = routing.nodes.get(&id);
            Node {
                id,
                place: domains.place(id),
                weight: weights.get(&id).copied().unwrap_or(1.0),
                is_alive: info.is_some_and(|info| info.alive),
                goes: match info.map(|info| info.duty) {
                    None | Some(Duty::Draining) => true,
                    Some(Duty::Maintenance) => false,
                    Some(Duty::Active) => away.contains(&id),
                },
                is_willing: willing.contains(&id),
                moving: 0,
            }
        };
        let mut nodes: Vec<Node> = routing.nodes.keys().copied().map(node).collect();
        let mut positions: BTreeMap<StorageId, usize> = routing.nodes.keys().copied().zip(0..).collect();
        let firsts: Vec<_> = routing
            .tables
            .values()
            .filter_map(|table| table.chains.first())
            .collect();
        let mut chains = Vec::with_capacity(routing.chains.len());
        for info in routing.chains.values() {
            let mut members = Vec::with_capacity(info.members.len());
            for member in &info.members {
                let at = *positions.entry(member.node).or_insert_with(|| {
                    nodes.push(node(member.node));
                    nodes.len() - 1
                });
                nodes[at].moving += usize::from(member.state != MemberState::Serving && nodes[at].is_alive);
                members.push(at);
            }
            let table = firsts.partition_point(|first| **first <= info.id);
            chains.push(Chain {
                info,
                members,
                table,
                is_planned: false,
            });
        }
        let mut loads = vec![vec![0; nodes.len()]; firsts.len() + 1];
        for chain in &chains {
            for &member in &chain.members {
                loads[chain.table][member] += 1;
            }
        }
        Self {
            domains,
            nodes,
            chains,
            loads,
            examined: Cell::new(0),
            moves: Vec::new(),
        }
    }

    /// How much of a table a node would have for its weight, with `more` chains.
    fn load(&self, table: usize, node: usize, more: f64) -> f64 {
        (f64::from(self.loads[table][node]) + more) / self.nodes[node].weight
    }

    fn spread_of(&self, members: impl Iterator<Item = usize> + Clone) -> Spread {
        spread(members.map(|member| self.nodes[member].place))
    }

    fn crowds(&self, chain: &Chain<'_>, node: usize) -> bool {
        let mut places = [Place::default(); MAX_MEMBERS];
        for (place, &member) in places.iter_mut().zip(&chain.members) {
            *place = self.nodes[member].place;
        }
        self.domains
            .crowds(&places[..chain.members.len().min(MAX_MEMBERS)], self.nodes[node].place)
    }

    fn may_examine(&self) -> bool {
        self.examined.set(self.examined.get() + 1);
        self.examined.get() <= EXAMINED_MAX
    }

    fn may_take(&self, node: usize) -> bool {
        self.nodes[node].is_willing && self.nodes[node].moving < MAX_ARRIVING
    }

    /// Whether nothing else happens to the chain.
    fn is_calm(&self, chain: &Chain<'_>) -> bool {
        !chain.is_planned
            && chain.members.len() == REPLICATION_TARGET
            && chain.info.serving().count() == REPLICATION_TARGET
            && chain.members.iter().all(|&member| !self.nodes[member].goes)
    }

    fn is_moving(&self, table: usize) -> bool {
        let mut chains = self.chains.iter().filter(|chain| chain.table == table);
        chains.any(|chain| chain.is_planned || chain.members.len() > REPLICATION_TARGET)
    }

    /// The member that the chain can spare best: it stays spread, and the node has the most chains
    /// for its weight. Among equals that is the tail, whose removal costs the chain least.
    fn spare(&self, table: usize, members: &[usize], among: impl Iterator<Item = usize>) -> Option<usize> {
        among.max_by_key(|&leaver| {
            let others = members.iter().copied().filter(move |&member| member != leaver);
            (self.spread_of(others), self.load(table, leaver, -0.5).to_bits())
        })
    }

    /// Lets a member leave, now or as soon as enough others serve.
    fn shorten(&mut self, at: usize) {
        let Chain {
            info,
            ref members,
            table,
            ..
        } = self.chains[at];
        let going = members.iter().copied().rfind(|&member| self.nodes[member].goes);
        // Serving members come first.
        let serving = &members[..info.serving().count()];
        let is_due = going.is_some() || serving.len() > REPLICATION_TARGET;
        let leaver = match going {
            None if is_due => self.spare(table, serving, serving.iter().copied()),
            None if members.len() > REPLICATION_TARGET => self.spare(table, members, members.iter().copied()),
            going => going,
        };
        let Some(leaver) = leaver else { return };
        self.loads[table][leaver] -= 1;
        self.nodes[leaver].moving += usize::from(!is_due);
        let (chain, epoch, node) = (info.id, info.epoch, self.nodes[leaver].id);
        if is_due && may_leave((chain, &info.members), node, &info.complete().collect()) {
            self.chains[at].is_planned = true;
            self.moves.push(Move::Leave { chain, epoch, node });
        }
    }

    /// The node with the fewest chains among those that spread `kept` best. If those are busy, the
    /// chain waits for them.
    fn candidate(&self, chain: &Chain<'_>, kept: &[usize], is_enough: impl Fn(Spread) -> bool) -> Option<usize> {
        let others = (0..self.nodes.len()).filter(|node| self.nodes[*node].is_willing && !chain.members.contains(node));
        let ranked = others.take_while(|_| self.may_examine()).map(|node| {
            let fit = (
                self.spread_of(kept.iter().copied().chain([node])),
                !self.crowds(chain, node),
            );
            let load = self.load(chain.table, node, 0.5).to_bits();
            (fit, self.may_take(node), Reverse((load, node)))
        });
        let ((spread, _), may_take, Reverse((_, node))) = ranked.max()?;
        (may_take && is_enough(spread) && self.may_examine()).then_some(node)
    }

    /// Replaces a member that goes. The chain stays as spread as it is, unless domains have gone.
    fn refill(&mut self, at: usize) {
        let chain = &self.chains[at];
        let kept = chain.members.iter().copied().filter(|&member| !self.nodes[member].goes);
        let missing = REPLICATION_TARGET.saturating_sub(kept.clone().count());
        if missing == 0 || chain.members.len() >= MAX_MEMBERS || chain.info.head().is_none() {
            return;
        }
        let least = self
            .spread_of(chain.members.iter().copied())
            .at_most(self.domains.possible());
        let is_enough = |found: Spread| Spread(found.0.map(|count| count + missing - 1)).reaches(least);
        if let Some(node) = self.candidate(chain, &kept.collect::<Vec<_>>(), is_enough) {
            self.join(at, node);
        }
    }

    /// Adds a member from a domain that the chain lacks.
    fn widen(&mut self, at: usize) {
        let chain = &self.chains[at];
        let present = self.spread_of(chain.members.iter().copied());
        if !present.reaches(self.domains.possible())
            && self.is_calm(chain)
            && let Some(node) = self.candidate(chain, &chain.members, |found| found > present)
        {
            self.join(at, node);
        }
    }

    fn join(&mut self, at: usize, node: usize) {
        let chain = &mut self.chains[at];
        chain.is_planned = true;
        self.loads[chain.table][node] += 1;
        self.nodes[node].moving += 1;
        self.moves.push(Move::Join {
            chain: chain.info.id,
            epoch: chain.info.epoch,
            node: self.nodes[node].id,
        });
    }

    /// Moves chains from the nodes with the most for their weight to those with the fewest.
    fn balance(&mut self, table: usize, margin: f64) {
        let mut chains_of = vec![Vec::new(); self.nodes.len()];
        for (at, chain) in self.chains.iter().enumerate() {
            if chain.table == table && self.is_calm(chain) {
                chain.members.iter().for_each(|&member| chains_of[member].push(at));
            }
        }
        let as_taker = |this: &Self, node: usize| (this.load(table, node, margin).to_bits(), node);
        let as_giver = |this: &Self, node: usize| (this.load(table, node, -margin).max(0.0).to_bits(), Reverse(node));
        let all = 0..self.nodes.len();
        let takers = all.clone().filter(|&node| self.may_take(node));
        let mut takers: BTreeSet<_> = takers.map(|node| as_taker(self, node)).collect();
        let mut givers: BTreeSet<_> = all.map(|node| as_giver(self, node)).collect();
        let confining = self.domains.confining().map(|kind| kind as usize);
        while let Some((load, Reverse(from))) = givers.pop_last() {
            // A node gives away no more chains at a time than it would receive.
            if self.nodes[from].moving >= MAX_ARRIVING {
                continue;
            }
            let is_near =
                |to: &usize| confining.is_none_or(|kind| self.nodes[*to].place[kind] == self.nodes[from].place[kind]);
            let lighter = takers.iter().take_while(|(other, _)| *other < load).map(|&(_, to)| to);
            let pairs = lighter
                .filter(is_near)
                .flat_map(|to| chains_of[from].iter().map(move |&at| (at, to)));
            let found = pairs
                .take_while(|_| self.may_examine())
                .find(|&(at, to)| self.may_hand_over(&self.chains[at], (from, to), margin));
            let Some((at, to)) = found else { continue };
            takers.remove(&as_taker(self, to));
            takers.remove(&as_taker(self, from));
            self.join(at, to);
            self.loads[table][from] -= 1;
            self.nodes[from].moving += 1;
            takers.extend(self.may_take(to).then(|| as_taker(self, to)));
            givers.insert(as_giver(self, from));
        }
    }

    fn may_hand_over(&self, chain: &Chain<'_>, (from, to): (usize, usize), margin: f64) -> bool {
        let members = chain.members.iter().copied();
        let after = members.clone().map(|member| if member == from { to } else { member });
        !chain.is_planned
            && !chain.members.contains(&to)
            && self.spread_of(after).reaches(self.spread_of(members))
            && (margin >= CROWDING_MARGIN || !self.crowds(chain, to))
    }
}
