//! Carries out the moves that `dfs_chain::plan_moves` plans. Soft state of the leader; pure.
//!
//! A serving member that must leave a chain holds a lease. If it were simply removed, it could
//! answer a read with older data than the others have acknowledged without it. So the leader first
//! tells it to stop serving in this configuration (`retire`). The member stops for good, finishes
//! the requests in flight, and confirms that (`retired`). Only then does it leave. If the plan has
//! changed by then, the chain gets a new epoch, in which the member serves again.
//!
//! If one of the first two members simply left, the other would have the only complete copy until
//! the chain has settled. So the head retires with it, and lets the chain rest first.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::chain::COMPLETE_MEMBERS;
use dfs_common::wire::meta::Heartbeat;
use dfs_common::{ChainId, ChainInfo, Epoch, MemberState, Rest, RoutingTable, StorageId};

use super::super::clock::Moment;
use dfs_chain::{Move, SPARE_AFTER_MS, plan_moves, plan_rotation};
use dfs_namespace::command::ClusterEvent;

/// How long the cluster must be calm before heads are spread evenly.
const CALM_MS: u64 = 5_000;

/// Time between two plans.
const PLAN_EVERY_MS: u64 = 100;

/// A plan reads every chain, so a large cluster gets one less often.
const CHAINS_A_MS: u64 = 32;

/// Epochs in which a chain may fail to rest before its member leaves all the same. The member may
/// be what keeps it busy, because its disk is full.
const TRIES_TO_REST: usize = 5;

/// The moves in progress; see the module documentation.
#[derive(Debug)]
pub struct Moves {
    next: Moment,
    calm_ms: u64,
    spare_after_ms: u64,
    /// Since when all nodes are there, no move is planned, and no data is copied.
    calm: Option<Moment>,
    /// Since when this leader has missed a node.
    away: BTreeMap<StorageId, Moment>,
    retire: BTreeMap<StorageId, Vec<(ChainId, Epoch)>>,
    /// With the rest that the node, as head, has reported in the same heartbeat.
    retired: BTreeMap<StorageId, BTreeMap<(ChainId, Epoch), Rest>>,
    /// The epochs in which a chain that is to lose a member did not come to rest.
    restless: BTreeMap<ChainId, BTreeSet<Epoch>>,
}

impl Moves {
    pub const fn new(now: Moment) -> Self {
        Self {
            next: now,
            calm_ms: CALM_MS,
            spare_after_ms: SPARE_AFTER_MS,
            calm: None,
            away: BTreeMap::new(),
            retire: BTreeMap::new(),
            retired: BTreeMap::new(),
            restless: BTreeMap::new(),
        }
    }

    /// Sets how long the cluster must be calm before heads are spread.
    #[must_use]
    pub const fn after_calm_of(mut self, ms: u64) -> Self {
        self.calm_ms = ms;
        self
    }

    /// Sets how long a node may be away before others take its place.
    #[must_use]
    pub const fn sparing_after(mut self, ms: u64) -> Self {
        self.spare_after_ms = ms;
        self
    }

    pub fn heard(&mut self, heartbeat: &Heartbeat) {
        if heartbeat.retired.is_empty() {
            self.retired.remove(&heartbeat.node);
        } else {
            let mut retired: BTreeMap<_, _> = heartbeat.retired.iter().map(|&it| (it, Rest(0))).collect();
            for &(chain, epoch, rest) in &heartbeat.rests {
                retired.entry((chain, epoch)).and_modify(|it| *it = rest);
            }
            self.retired.insert(heartbeat.node, retired);
        }
    }

    /// Chains in which the node must stop serving.
    pub fn retire(&self, node: StorageId) -> Vec<(ChainId, Epoch)> {
        self.retire.get(&node).cloned().unwrap_or_default()
    }

    pub fn events(&mut self, now: Moment, routing: &RoutingTable, full: &BTreeSet<StorageId>) -> Vec<ClusterEvent> {
        if now < self.next {
            return Vec::new();
        }
        self.next = now.after_ms(PLAN_EVERY_MS.max(routing.chains.len() as u64 / CHAINS_A_MS));
        self.away
            .retain(|node, _| routing.nodes.get(node).is_some_and(|info| !info.alive));
        for info in routing.nodes.values().filter(|info| !info.alive) {
            self.away.entry(info.id).or_insert(now);
        }
        let missed = self
            .away
            .iter()
            .filter(|&(_, &since)| now.since(since) >= self.spare_after_ms);
        let missed = missed.map(|(&node, _)| node).collect();
        self.retire.clear();
        let mut events = Vec::new();
        let moves = plan_moves(routing, &missed, full);
        self.restless.retain(|chain, _| {
            routing
                .chain(*chain)
                .is_some_and(|it| it.members.len() > chain.copies())
        });
        for planned in self.or_rotation(now, moves, routing) {
            match planned {
                Move::Join { chain, epoch, node } => events.push(ClusterEvent::Join { chain, epoch, node }),
                Move::Leave { chain, node, .. } => {
                    if let Some(info) = routing.chain(chain) {
                        self.leave(info, node, &mut events);
                    }
                }
                Move::Rotate { chain, epoch } => {
                    let Some(head) = routing.chain(chain).and_then(ChainInfo::head) else {
                        continue;
                    };
                    if self.has_retired(head, chain, epoch) {
                        events.push(ClusterEvent::Rotate { chain, epoch });
                    } else {
                        self.retire.entry(head).or_default().push((chain, epoch));
                    }
                }
            }
        }
        self.renew(routing, &mut events);
        events
    }

    fn leave(&mut self, info: &ChainInfo, node: StorageId, events: &mut Vec<ClusterEvent>) {
        let (chain, epoch) = (info.id, info.epoch);
        let is_counted = info.serving().take(COMPLETE_MEMBERS).any(|it| it == node);
        let head = info
            .head()
            .filter(|_| is_counted && info.serving().count() > COMPLETE_MEMBERS);
        let retiring: Vec<_> = info.serving().filter(|&it| it == node || Some(it) == head).collect();
        if !retiring.iter().all(|&it| self.has_retired(it, chain, epoch)) {
            for member in retiring {
                self.retire.entry(member).or_default().push((chain, epoch));
            }
            return;
        }
        if let Some(&reported) = head.and_then(|head| self.retired.get(&head)?.get(&(chain, epoch))) {
            let rest = info.rest.max(reported);
            if !rest.is_resting() {
                let failures = self.restless.entry(chain).or_default();
                failures.insert(epoch);
                if failures.len() < TRIES_TO_REST {
                    // `renew` lets the chain serve again.
                    return;
                }
            } else if rest != info.rest {
                events.push(ClusterEvent::Rest { chain, epoch, rest });
            }
        }
        events.push(ClusterEvent::Leave { chain, epoch, node });
    }

    /// Plans a rotation of heads if there has been nothing else to do for a while.
    fn or_rotation(&mut self, now: Moment, moves: Vec<Move>, routing: &RoutingTable) -> Vec<Move> {
        let serves = |chain: &ChainInfo| chain.members.iter().all(|member| member.state == MemberState::Serving);
        let calm = moves.is_empty() && self.away.is_empty() && routing.chains.values().all(serves);
        if !calm {
            self.calm = None;
            return moves;
        }
        let since = *self.calm.get_or_insert(now);
        if now.since(since) < self.calm_ms {
            return moves;
        }
        plan_rotation(routing).into_iter().collect()
    }

    fn has_retired(&self, node: StorageId, chain: ChainId, epoch: Epoch) -> bool {
        self.retired
            .get(&node)
            .is_some_and(|retired| retired.contains_key(&(chain, epoch)))
    }

    /// Gives a new epoch to chains whose member has stopped serving, if nobody leaves after all.
    fn renew(&self, routing: &RoutingTable, events: &mut Vec<ClusterEvent>) {
        for (&node, retired) in &self.retired {
            for &(chain, epoch) in retired.keys() {
                let present = routing
                    .chain(chain)
                    .is_some_and(|info| info.epoch == epoch && info.state_of(node) == Some(MemberState::Serving));
                let is_wanted = self.retire.get(&node).is_some_and(|it| it.contains(&(chain, epoch)));
                let ends_epoch = |event: &ClusterEvent| {
                    matches!(*event, ClusterEvent::Leave { chain: of, .. } | ClusterEvent::Rotate { chain: of, .. }
                        | ClusterEvent::Renew { chain: of, .. } if of == chain)
                };
                if present && !is_wanted && !events.iter().any(ends_epoch) {
                    events.push(ClusterEvent::Renew { chain, epoch });
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use dfs_common::wire::meta::{NodeAction, Signs};
    use dfs_common::{Incarnation, RoutingVersion, StoreId};

    use super::*;

    fn up(node: u32) -> ClusterEvent {
        ClusterEvent::NodeUp {
            node: StorageId(node),
            incarnation: Incarnation(1),
            store: StoreId([node as u8; 16]),
            address: SocketAddr::from(([127, 0, 0, 1], 1000 + node as u16)),
        }
    }

    fn says(node: StorageId, retired: Vec<(ChainId, Epoch)>) -> Heartbeat {
        Heartbeat {
            configured: std::collections::BTreeMap::new(),
            sessions: 0,
            node,
            incarnation: Incarnation(1),
            store: StoreId([node.0 as u8; 16]),
            address: SocketAddr::from(([127, 0, 0, 1], 1000)),
            routing: RoutingVersion(1),
            total_bytes: 1,
            used_bytes: 0,
            fault: None,
            resyncs: Vec::new(),
            settled: Vec::new(),
            rests: Vec::new(),
            retired,
            signs: Signs::default(),
        }
    }

    struct World {
        now: Moment,
        routing: RoutingTable,
        moves: Moves,
    }

    impl World {
        fn fold(&mut self) -> Vec<ClusterEvent> {
            self.now = self.now.after_ms(PLAN_EVERY_MS);
            let events = self.moves.events(self.now, &self.routing, &BTreeSet::new());
            dfs_chain::apply(&mut self.routing, &events);
            events
        }

        /// Restarts all nodes one after the other, and resyncs each.
        fn restart_all(&mut self) {
            let syncing = |info: &ChainInfo| {
                let (chain, epoch) = (info.id, info.epoch);
                let node = info
                    .members
                    .iter()
                    .find(|member| member.state == MemberState::Syncing)?
                    .node;
                Some(ClusterEvent::Resynced { chain, epoch, node })
            };
            for node in 1..=3 {
                let incarnation = Incarnation(2);
                let ClusterEvent::NodeUp { store, address, .. } = up(node) else {
                    continue;
                };
                let node = StorageId(node);
                dfs_chain::apply(
                    &mut self.routing,
                    &[ClusterEvent::NodeUp {
                        node,
                        incarnation,
                        store,
                        address,
                    }],
                );
                while let Some(resynced) = self.routing.chains.values().find_map(syncing) {
                    dfs_chain::apply(&mut self.routing, &[resynced]);
                }
            }
        }

        fn all_rest(&mut self) {
            let rest = |chain: &ChainInfo| ClusterEvent::Rest {
                chain: chain.id,
                epoch: chain.epoch,
                rest: dfs_common::Rest(1),
            };
            let settled = |chain: &ChainInfo| ClusterEvent::Settled {
                chain: chain.id,
                epoch: chain.epoch,
            };
            let both = self
                .routing
                .chains
                .values()
                .flat_map(|chain| [settled(chain), rest(chain)]);
            let events: Vec<_> = both.collect();
            dfs_chain::apply(&mut self.routing, &events);
        }

        /// How many chains each of the three nodes heads.
        fn heads(&self) -> [usize; 3] {
            [1, 2, 3].map(|node| {
                let heads = self
                    .routing
                    .chains
                    .values()
                    .filter(|chain| chain.head() == Some(StorageId(node)));
                heads.count()
            })
        }

        /// A fourth node has joined a chain and is in sync, so four members serve and one has to
        /// leave.
        fn with_four() -> (Self, ChainId, Epoch) {
            let mut routing = RoutingTable::default();
            dfs_chain::apply(&mut routing, &[up(1), up(2), up(3)]);
            dfs_chain::apply(&mut routing, &[up(4)]);
            let now = Moment::from_ms(0);
            let mut world = Self {
                now,
                routing,
                moves: Moves::new(now),
            };
            let joins = world.fold();
            let [ClusterEvent::Join { chain, node, .. }, ..] = joins[..] else {
                panic!("{joins:?}")
            };
            let epoch = world.routing.chains[&chain].epoch;
            dfs_chain::apply(&mut world.routing, &[ClusterEvent::Resynced { chain, epoch, node }]);
            let epoch = world.routing.chains[&chain].epoch;
            assert_eq!(world.routing.chains[&chain].serving().count(), 4);
            (world, chain, epoch)
        }

        fn asked(&self) -> Vec<(StorageId, ChainId, Epoch)> {
            let ask = |node| {
                let retire = self.moves.retire(StorageId(node)).into_iter();
                retire.map(move |(chain, epoch)| (StorageId(node), chain, epoch))
            };
            (1..=4).flat_map(ask).collect()
        }
    }

    #[test]
    fn who_serves_leaves_only_when_it_has_given_that_up() {
        let (mut world, chain, epoch) = World::with_four();
        for _ in 0..3 {
            let events = world.fold();
            assert!(
                events.iter().all(|event| !matches!(event, ClusterEvent::Leave { .. })),
                "{events:?}"
            );
        }
        let asked = world.asked();
        let [(node, of, at)] = asked[..] else {
            panic!("{asked:?}")
        };
        assert_eq!((of, at), (chain, epoch));
        world.moves.heard(&says(node, vec![(chain, Epoch(epoch.0 - 1))]));
        world.fold();
        assert_eq!(
            world.routing.chains[&chain].members.len(),
            4,
            "that was another configuration"
        );
        world.moves.heard(&says(node, vec![(chain, epoch)]));
        let leave = ClusterEvent::Leave { chain, epoch, node };
        assert!(world.fold().contains(&leave));
        assert_eq!(world.routing.chains[&chain].state_of(node), None);
        assert_eq!(world.asked(), []);
    }

    /// Drains the member at this position. Returns it and the head.
    fn drain(world: &mut World, chain: ChainId, position: usize) -> (StorageId, StorageId) {
        let members: Vec<_> = world.routing.chains[&chain].serving().collect();
        dfs_chain::administer(&mut world.routing, members[position], NodeAction::Drain).unwrap();
        (members[position], members[0])
    }

    #[test]
    fn a_chain_keeps_two_complete_members_when_one_of_the_first_two_leaves() {
        for position in 0..2 {
            let (mut world, chain, epoch) = World::with_four();
            let (node, head) = drain(&mut world, chain, position);
            world
                .moves
                .heard(&says(node, Vec::from_iter((node != head).then_some((chain, epoch)))));
            world.fold();
            assert_eq!(world.routing.chains[&chain].epoch, epoch, "the head still serves");
            assert!(world.asked().contains(&(head, chain, epoch)));
            world.moves.heard(&Heartbeat {
                rests: vec![(chain, epoch, Rest(1))],
                ..says(head, vec![(chain, epoch)])
            });
            world.fold();
            let after = &world.routing.chains[&chain];
            assert_eq!((after.state_of(node), after.complete().count()), (None, 2));
        }
    }

    #[test]
    fn a_chain_that_does_not_rest_serves_again_and_loses_its_member_only_in_the_end() {
        let (mut world, chain, _) = World::with_four();
        let (head, _) = drain(&mut world, chain, 0);
        for _ in 0..TRIES_TO_REST {
            let before = world.routing.chains[&chain].clone();
            assert_eq!(before.head(), Some(head));
            world.moves.heard(&says(head, vec![(chain, before.epoch)]));
            world.fold();
            assert!(world.routing.chains[&chain].epoch > before.epoch);
        }
        assert_eq!(world.routing.chains[&chain].state_of(head), None);
    }

    #[test]
    fn who_gave_up_for_nothing_serves_in_a_new_configuration() {
        let (mut world, chain, epoch) = World::with_four();
        world.fold();
        let (node, ..) = world.asked()[0];
        let another = (1..=4)
            .map(StorageId)
            .find(|&other| other != node && world.routing.chains[&chain].state_of(other).is_some())
            .unwrap();
        dfs_chain::administer(&mut world.routing, another, NodeAction::Drain).unwrap();
        world.moves.heard(&says(node, vec![(chain, epoch)]));
        assert!(world.fold().contains(&ClusterEvent::Renew { chain, epoch }));
        assert_eq!(world.routing.chains[&chain].state_of(node), Some(MemberState::Serving));
        assert!(world.routing.chains[&chain].epoch > epoch);
    }

    #[test]
    fn heads_are_spread_again_when_all_is_calm_and_no_faster() {
        let mut routing = RoutingTable::default();
        dfs_chain::apply(&mut routing, &[up(1), up(2), up(3)]);
        let now = Moment::from_ms(0);
        let mut world = World {
            now,
            routing,
            moves: Moves::new(now),
        };
        assert_eq!(world.heads(), [2, 2, 2]);
        world.restart_all();
        let uneven = world.heads();
        assert_ne!(uneven, [2, 2, 2]);
        for _ in 0..100 {
            assert_eq!(world.fold(), [], "no chain rests");
        }
        let mut rotations = 0;
        for _ in 0..40 {
            world.all_rest();
            assert!(world.fold().len() <= 1);
            for (node, chain, epoch) in world.asked() {
                assert_eq!(world.routing.chains[&chain].head(), Some(node));
                world.moves.heard(&says(node, vec![(chain, epoch)]));
                let before = world.routing.chains[&chain].clone();
                assert_eq!(world.fold(), [ClusterEvent::Rotate { chain, epoch }]);
                world.moves.heard(&says(node, Vec::new()));
                let after = &world.routing.chains[&chain];
                assert_eq!(
                    (after.head(), after.serving().count(), after.settled),
                    (before.serving().nth(1), 3, true)
                );
                assert!(after.epoch > before.epoch);
                assert!(after.members.iter().all(|member| member.complete_until == before.epoch));
                rotations += 1;
            }
        }
        assert_eq!(world.heads(), [2, 2, 2], "after {rotations}");
        assert!(rotations <= 9, "{rotations}");
    }

    #[test]
    fn a_spare_is_taken_in_when_somebody_is_missed_for_long() {
        let mut routing = RoutingTable::default();
        dfs_chain::apply(&mut routing, &[up(1), up(2), up(3)]);
        let now = Moment::from_ms(0);
        let mut world = World {
            now,
            routing,
            moves: Moves::new(now),
        };
        let down = ClusterEvent::NodeDown {
            node: StorageId(2),
            incarnation: Incarnation(1),
        };
        dfs_chain::apply(&mut world.routing, &[down]);
        dfs_chain::apply(&mut world.routing, &[up(4)]);
        assert_eq!(world.fold(), []);
        world.now = world.now.after_ms(SPARE_AFTER_MS - 200);
        assert_eq!(world.fold(), []);
        world.now = world.now.after_ms(200);
        let joins = world.fold();
        assert_eq!(joins.len(), 2, "few at a time: {joins:?}");
        assert!(
            joins
                .iter()
                .all(|event| matches!(event, ClusterEvent::Join { node, .. } if *node == StorageId(4)))
        );
    }
}
