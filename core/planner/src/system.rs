//! Finds single points of failure: takes every node, every rack and every pair of nodes away, and
//! lists what stops.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::Serialize;

use crate::group::{Group, Impact, NodeIndex, Part};

/// Name of the service that every metadata server offers.
pub(crate) const META: &str = "dfs-meta";
/// Name of the service that every storage node offers.
pub const STORAGE: &str = "dfs-storage";

impl Part {
    /// The service that this is part of.
    fn service(&self) -> &str {
        match self {
            Self::Metadata => META,
            Self::Chain(_) => STORAGE,
            Self::Service(name) => name,
        }
    }
}

/// Something that a failure stops.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, schemars::JsonSchema)]
pub struct Stop {
    pub part: Part,
    pub effect: Impact,
    /// The service that this one needs and that has stopped. `None` if the part itself has lost its
    /// nodes.
    pub because_of: Option<String>,
}

/// Nodes that fail together, and what stops then and not before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, schemars::JsonSchema)]
pub struct Loss {
    /// The rack in which all these nodes are, if it is the rack that fails.
    pub rack: Option<String>,
    pub nodes: Vec<String>,
    pub stops: Vec<Stop>,
}

#[derive(Clone, Debug)]
struct Site {
    name: String,
    rack: Option<String>,
    groups: Vec<usize>,
}

/// Nodes, what they do together, and which services need each other.
#[derive(Clone, Debug)]
pub struct System {
    nodes: Vec<Site>,
    groups: Vec<Group>,
    /// By service: the services that need it.
    users: BTreeMap<String, BTreeSet<String>>,
}

impl System {
    /// `nodes`: names and racks.
    pub(crate) fn new(nodes: impl Iterator<Item = (String, Option<String>)>, groups: Vec<Group>) -> Self {
        let place = |(name, rack)| Site {
            name,
            rack,
            groups: Vec::new(),
        };
        let mut nodes: Vec<Site> = nodes.map(place).collect();
        for (number, group) in groups.iter().enumerate() {
            for node in group.nodes() {
                nodes[node].groups.push(number);
            }
        }
        let mut system = Self {
            nodes,
            groups,
            users: BTreeMap::new(),
        };
        // Without the metadata group, storage nodes get no leases and stop serving.
        system.needs(STORAGE, META);
        system
    }

    pub(crate) fn needs(&mut self, user: &str, needed: &str) {
        self.users.entry(needed.to_owned()).or_default().insert(user.to_owned());
    }

    /// Number of chains.
    #[must_use]
    pub fn chains(&self) -> usize {
        let parts = self.groups.iter().map(|group| &group.part);
        parts.filter(|part| matches!(part, Part::Chain(_))).count()
    }

    /// How many nodes must fail until something that this node does stops.
    pub(crate) fn redundancy(&self, node: NodeIndex) -> usize {
        let groups = self.nodes[node].groups.iter();
        groups.map(|&group| self.groups[group].redundancy()).min().unwrap_or(1)
    }

    /// All services that stop with this one, directly or not, each with the service that it needs.
    pub(crate) fn dependants(&self, service: &str) -> BTreeMap<&str, &str> {
        let mut found = BTreeMap::new();
        let mut open = VecDeque::from([service]);
        while let Some(stopped) = open.pop_front() {
            let Some((needed, users)) = self.users.get_key_value(stopped) else {
                continue;
            };
            for user in users {
                if user != service && !found.contains_key(user.as_str()) {
                    found.insert(user.as_str(), needed.as_str());
                    open.push_back(user);
                }
            }
        }
        found
    }

    /// What has stopped already.
    #[must_use]
    pub fn stopped(&self) -> Vec<Stop> {
        self.spread(self.groups.iter(), &BTreeSet::new())
    }

    /// Every node, rack and pair of nodes whose failure stops something, in this order. A rack with
    /// one node is listed as that node, and a pair that is a whole rack as that rack. A pair is
    /// listed with what neither of its nodes stops alone.
    #[must_use]
    pub fn losses(&self) -> Vec<Loss> {
        let before = self.stopped();
        let loss = |rack: Option<&str>, away: BTreeSet<NodeIndex>, known: &[&[Stop]]| {
            let mut stops = self.without(&away);
            stops.retain(|stop| !known.iter().any(|known| known.contains(stop)));
            let nodes = away.iter().map(|&node| self.nodes[node].name.clone());
            (!stops.is_empty()).then(|| Loss {
                rack: rack.map(str::to_owned),
                nodes: nodes.collect(),
                stops,
            })
        };
        let mut losses = Vec::new();
        let mut alone = vec![Vec::new(); self.nodes.len()];
        for (node, stops) in alone.iter_mut().enumerate() {
            let found = loss(None, [node].into(), &[&before]);
            *stops = found.as_ref().map_or_default(|loss| loss.stops.clone());
            losses.extend(found);
        }
        let mut pairs: BTreeSet<[NodeIndex; 2]> = self.groups.iter().flat_map(Group::pairs).collect();
        for (rack, nodes) in self.racks() {
            if nodes.len() > 1 {
                pairs.retain(|pair| !nodes.iter().eq(pair));
                losses.extend(loss(Some(rack), nodes, &[&before]));
            }
        }
        for pair in pairs {
            losses.extend(loss(None, pair.into(), &[&before, &alone[pair[0]], &alone[pair[1]]]));
        }
        losses
    }

    fn racks(&self) -> BTreeMap<&str, BTreeSet<NodeIndex>> {
        let mut racks: BTreeMap<&str, BTreeSet<NodeIndex>> = BTreeMap::new();
        for (index, node) in self.nodes.iter().enumerate() {
            if let Some(rack) = &node.rack {
                racks.entry(rack).or_default().insert(index);
            }
        }
        racks
    }

    /// What stops when all of `away` fail at the same moment.
    fn without(&self, away: &BTreeSet<NodeIndex>) -> Vec<Stop> {
        let touched: BTreeSet<usize> = away
            .iter()
            .flat_map(|&node| &self.nodes[node].groups)
            .copied()
            .collect();
        self.spread(touched.iter().map(|&group| &self.groups[group]), away)
    }

    /// What stops in these groups, and the services that need it.
    fn spread<'a>(&self, groups: impl Iterator<Item = &'a Group>, away: &BTreeSet<NodeIndex>) -> Vec<Stop> {
        let hit = groups.filter_map(|group| Some((&group.part, group.without(away)?)));
        let hit: BTreeMap<&Part, Impact> = hit.collect();
        let mut services: BTreeMap<&str, Impact> = BTreeMap::new();
        for (part, &effect) in &hit {
            let worst = services.entry(part.service()).or_insert(effect);
            *worst = effect.max(*worst);
        }
        let mut further: BTreeMap<&str, (Impact, &str)> = BTreeMap::new();
        for (service, effect) in services {
            for (user, needed) in self.dependants(service) {
                let worst = further.entry(user).or_insert((effect, needed));
                *worst = (effect, needed).max(*worst);
            }
        }
        let mut stops: Vec<Stop> = hit
            .iter()
            .map(|(&part, &effect)| Stop {
                part: part.clone(),
                effect,
                because_of: None,
            })
            .collect();
        for (user, (effect, needed)) in further {
            let part = Part::Service(user.to_owned());
            if !hit.contains_key(&part) {
                stops.push(Stop {
                    part,
                    effect,
                    because_of: Some(needed.to_owned()),
                });
            }
        }
        stops
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Topology;

    const FIVE: &str = r#"
        node = [
            { name = "a1", failure = "crash", cpu_load = 0.4, rack = "a", services = ["dfs-meta", "dfs-storage"] },
            { name = "a2", failure = "crash", cpu_load = 0.4, rack = "a", services = ["dfs-meta", "dfs-storage"] },
            { name = "b1", failure = "crash", cpu_load = 0.4, rack = "b", services = ["dfs-meta", "dfs-storage"] },
            { name = "b2", failure = "crash", cpu_load = 0.4, rack = "b", services = ["dfs-storage", "Pay"] },
            { name = "c1", failure = "crash", cpu_load = 0.4, services = ["dfs-storage", "Shop", "Mail"] },
        ]
        [service]
        Pay = { needs = ["dfs-storage"] }
        Shop = { needs = ["Pay"] }
    "#;

    #[test]
    fn every_node_rack_and_pair_is_taken_away() {
        let topology: Topology = toml::from_str(FIVE).unwrap();
        let system = topology.system();
        let losses = system.losses();
        let names = |nodes: &[usize]| {
            nodes
                .iter()
                .map(|&node| system.nodes[node].name.clone())
                .collect::<Vec<_>>()
        };
        let listed = |nodes: &[usize]| losses.iter().filter(|loss| loss.nodes == names(nodes)).count();
        for a in 0..5 {
            let alone = system.without(&[a].into());
            assert_eq!(listed(&[a]), usize::from(!alone.is_empty()), "{a}");
            for b in a + 1..5 {
                let mut more = system.without(&[a, b].into());
                more.retain(|stop| !alone.contains(stop) && !system.without(&[b].into()).contains(stop));
                assert_eq!(
                    listed(&[a, b]),
                    usize::from(!more.is_empty() || [(0, 1), (2, 3)].contains(&(a, b))),
                    "{a} {b}"
                );
            }
        }
        let racks: Vec<_> = losses.iter().filter_map(|loss| loss.rack.as_deref()).collect();
        assert_eq!(racks, ["a", "b"]);
    }

    #[test]
    fn a_failure_spreads_to_the_services_that_need_it() {
        let topology: Topology = toml::from_str(FIVE).unwrap();
        let b2 = topology.system().without(&[3].into());
        let stop = |name: &str, because_of: Option<&str>| Stop {
            part: Part::Service(name.to_owned()),
            effect: Impact::Halts,
            because_of: because_of.map(str::to_owned),
        };
        assert_eq!(b2, [stop("Pay", None), stop("Shop", Some("Pay"))]);
    }
}
