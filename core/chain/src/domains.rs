//! Which storage nodes fail together.

use std::collections::{BTreeMap, BTreeSet};

use derive_more::Display;
use dfs_common::level::REPLICATION_TARGET;
use dfs_common::{ChainInfo, ClassName, Duty, NodeName, RoutingTable, StorageId};

/// From the smallest to the largest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display)]
#[display(rename_all = "lowercase")]
pub enum DomainKind {
    Machine,
    Rack,
    Site,
}

impl DomainKind {
    pub const ALL: [Self; 3] = [Self::Machine, Self::Rack, Self::Site];
}

/// On how many machines, racks and sites some nodes are, up to the number of replicas. The order
/// prefers machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Spread(pub(super) [usize; 3]);

impl Spread {
    pub(super) fn at_most(self, other: Self) -> Self {
        Self(std::array::from_fn(|at| self.0[at].min(other.0[at])))
    }

    pub(super) fn reaches(self, other: Self) -> bool {
        self.at_most(other) == other
    }
}

/// The numbers of a node's machine, rack and site.
pub(super) type Place = [usize; 3];

#[expect(clippy::needless_pass_by_value, reason = "callers make the iterator for this call")]
pub(super) fn spread(places: impl Iterator<Item = Place> + Clone) -> Spread {
    Spread(DomainKind::ALL.map(|kind| distinct(places.clone(), kind).min(REPLICATION_TARGET)))
}

fn distinct(places: impl Iterator<Item = Place> + Clone, kind: DomainKind) -> usize {
    let ids = places.map(|place| place[kind as usize]);
    let is_first = |&(at, id): &(usize, usize)| !ids.clone().take(at).any(|earlier| earlier == id);
    ids.clone().enumerate().filter(is_first).count()
}

/// The failure domains of a cluster. A node that has not reported its location is alone in its own.
#[derive(Debug)]
pub struct Domains {
    places: BTreeMap<StorageId, Place>,
    counts: [usize; 3],
}

impl Domains {
    #[must_use]
    pub fn of(routing: &RoutingTable) -> Self {
        Self::of_class(routing, None)
    }

    /// Only the domains with disks of this class are counted.
    pub fn of_class(routing: &RoutingTable, class: Option<ClassName>) -> Self {
        let mut numbers: BTreeMap<(DomainKind, Option<&str>, &str), usize> = BTreeMap::new();
        let mut number = |name| {
            let next = numbers.len();
            *numbers.entry(name).or_insert(next)
        };
        let (mut places, mut staying) = (BTreeMap::new(), <[BTreeSet<usize>; 3]>::default());
        for info in routing.nodes.values() {
            let place = routing
                .locations
                .get(&NodeName::from(info.id))
                .map_or(alone(info.id), |at| {
                    let (rack, site) = (at.rack.as_deref(), at.site.as_deref());
                    let machine = number((DomainKind::Machine, None, at.machine.as_str()));
                    let rack = rack.map_or(machine, |rack| number((DomainKind::Rack, site, rack)));
                    [
                        machine,
                        rack,
                        site.map_or(rack, |site| number((DomainKind::Site, None, site))),
                    ]
                });
            places.insert(info.id, place);
            // A node that is away may come back, and one that retires gets a successor. Until then,
            // a chain rather lacks a copy than has two on one machine.
            for (kind, ids) in DomainKind::ALL.into_iter().zip(&mut staying) {
                let stays = info.duty != Duty::Draining || (info.is_retiring && kind == DomainKind::Machine);
                if stays && routing.classes.admits(info.id, class) {
                    ids.insert(place[kind as usize]);
                }
            }
        }
        Self {
            places,
            counts: staying.map(|ids| ids.len()),
        }
    }

    /// The largest kind of which there are so many domains.
    pub fn widest(&self, count: usize) -> Option<DomainKind> {
        DomainKind::ALL.into_iter().rfind(|&kind| self.count(kind) >= count)
    }

    /// Without those whose nodes all drain.
    #[must_use]
    pub const fn count(&self, kind: DomainKind) -> usize {
        self.counts[kind as usize]
    }

    /// A number that all nodes in one domain of this kind have, and no others.
    #[must_use]
    pub fn number(&self, node: StorageId, kind: DomainKind) -> usize {
        self.place(node)[kind as usize]
    }

    /// The smallest kind of domain of which the chain is in fewer than it could be.
    #[must_use]
    pub fn lacks(&self, chain: &ChainInfo) -> Option<DomainKind> {
        let places: Vec<_> = chain.members.iter().map(|member| self.place(member.node)).collect();
        let (found, possible) = (spread(places.iter().copied()), self.possible());
        let mut kinds = DomainKind::ALL.into_iter();
        kinds.find(|&kind| found.0[kind as usize] < possible.0[kind as usize])
    }

    pub(super) fn place(&self, node: StorageId) -> Place {
        self.places.get(&node).copied().unwrap_or(alone(node))
    }

    pub(super) fn possible(&self) -> Spread {
        Spread(self.counts.map(|count| count.min(REPLICATION_TARGET)))
    }

    /// Whether a new member would share a domain with one of these, although there are others.
    pub(super) fn crowds(&self, members: &[Place], new: Place) -> bool {
        DomainKind::ALL.into_iter().any(|kind| {
            members.iter().any(|member| member[kind as usize] == new[kind as usize])
                && self.count(kind) > distinct(members.iter().copied(), kind)
        })
    }

    /// The smallest kind of domain that every chain has a member in each of. Chains move only
    /// within such a domain.
    #[must_use]
    pub fn confining(&self) -> Option<DomainKind> {
        let mut kinds = DomainKind::ALL.into_iter();
        kinds.find(|&kind| self.count(kind) == REPLICATION_TARGET)
    }
}

const fn alone(node: StorageId) -> Place {
    [usize::MAX - node.0 as usize; 3]
}
