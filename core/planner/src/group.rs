//! Nodes that do something together, and how many of them may fail until it stops.

use std::collections::BTreeSet;

use dfs_chain::{ChainEvent, next_chain};
use dfs_common::{ChainId, ChainInfo, Level, Rest, StorageId};
use serde::Serialize;

/// What a failure does, the mildest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, schemars::JsonSchema, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
pub enum Impact {
    /// Data can be read. Writes wait until another replica is in sync.
    #[display("writes wait")]
    WritesWait,
    /// Data can be neither read nor written.
    #[display("no data can be read or written")]
    Unreadable,
    /// The service, or the metadata group, does not answer.
    #[display("halts")]
    Halts,
}

impl Impact {
    /// The effect on a chain that has this many members in sync.
    #[must_use]
    pub const fn on_chain(in_sync: usize) -> Option<Self> {
        if in_sync == 0 {
            Some(Self::Unreadable)
        } else if in_sync < Level::Quorum.min_in_sync() {
            Some(Self::WritesWait)
        } else {
            None
        }
    }
}

/// Something that can stop.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Part {
    Metadata,
    Chain(ChainId),
    Service(String),
}

/// Index of a node in its [`System`](crate::System).
pub(crate) type NodeIndex = usize;

#[derive(Clone, Debug)]
pub(crate) struct Group {
    pub(crate) part: Part,
    rule: Rule,
}

#[derive(Clone, Debug)]
enum Rule {
    /// At least `needed` of the nodes must be up.
    Count { up: BTreeSet<NodeIndex>, needed: usize },
    /// `next_chain` decides.
    Chain {
        chain: ChainInfo,
        members: Vec<(NodeIndex, StorageId)>,
    },
}

impl Group {
    pub(crate) const fn count(part: Part, up: BTreeSet<NodeIndex>, needed: usize) -> Self {
        Self {
            part,
            rule: Rule::Count { up, needed },
        }
    }

    /// `members`: the nodes of the chain that the system knows.
    pub(crate) fn chain(chain: &ChainInfo, members: Vec<(NodeIndex, StorageId)>) -> Self {
        let chain = ChainInfo {
            // As if clients were writing. At rest, more members are complete, but a failure does
            // not wait for a quiet moment.
            rest: Rest::default(),
            ..chain.clone()
        };
        Self {
            part: Part::Chain(chain.id),
            rule: Rule::Chain { chain, members },
        }
    }

    pub(crate) fn nodes(&self) -> Vec<NodeIndex> {
        match &self.rule {
            Rule::Count { up, .. } => up.iter().copied().collect(),
            Rule::Chain { members, .. } => members.iter().map(|&(node, _)| node).collect(),
        }
    }

    /// What happens when all of `away` fail at the same moment.
    pub(crate) fn without(&self, away: &BTreeSet<NodeIndex>) -> Option<Impact> {
        match &self.rule {
            Rule::Count { up, needed } => {
                let is_erasure_set = matches!(self.part, Part::Chain(_));
                let impact = if is_erasure_set {
                    Impact::Unreadable
                } else {
                    Impact::Halts
                };
                (up.difference(away).count() < *needed).then_some(impact)
            }
            Rule::Chain { chain, members } => {
                let gone = members.iter().filter(|(node, _)| away.contains(node));
                let events: Vec<_> = gone.map(|&(_, member)| ChainEvent::Down(member)).collect();
                let next = next_chain(chain, &events);
                Impact::on_chain(next.as_ref().unwrap_or(chain).serving().count())
            }
        }
    }

    /// How many nodes must fail until it stops; 1 if it has stopped already.
    pub(crate) fn redundancy(&self) -> usize {
        match &self.rule {
            Rule::Count { up, needed } => (up.len() + 1).saturating_sub(*needed).max(1),
            Rule::Chain { chain, .. } => {
                // The members nearest to the head have the newest writes, so no other choice of as
                // many members does more harm.
                let serving: Vec<_> = chain.serving().map(ChainEvent::Down).collect();
                let left = |gone: usize| {
                    let next = next_chain(chain, &serving[..gone]);
                    next.as_ref().unwrap_or(chain).serving().count()
                };
                let stops = (1..=serving.len()).find(|&gone| Impact::on_chain(left(gone)).is_some());
                stops.unwrap_or(1)
            }
        }
    }

    /// Pairs that stop it together, although neither node does so alone. The smaller index comes
    /// first.
    pub(crate) fn pairs(&self) -> Vec<[NodeIndex; 2]> {
        if self.redundancy() > 2 || self.without(&BTreeSet::new()).is_some() {
            return Vec::new();
        }
        let stops = |nodes: &[NodeIndex]| self.without(&nodes.iter().copied().collect()).is_some();
        let mut safe = self.nodes();
        safe.sort_unstable();
        safe.retain(|&node| !stops(&[node]));
        let firsts = safe.iter().enumerate();
        let pairs = firsts.flat_map(|(at, &first)| safe[at + 1..].iter().map(move |&second| [first, second]));
        pairs.filter(|pair| stops(pair)).collect()
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{ChainMember, Epoch, MemberState};

    use super::*;

    fn chain(serving: u32, settled: bool) -> ChainInfo {
        let members = (1..=serving).map(|node| ChainMember::new(StorageId(node), MemberState::Serving));
        ChainInfo {
            id: ChainId(1),
            epoch: Epoch(4),
            settled,
            rest: Rest(1),
            headed: Epoch(1),
            revived: Epoch(1),
            members: members.collect(),
        }
    }

    fn group(chain: &ChainInfo) -> Group {
        Group::chain(chain, (0..).zip(chain.serving()).collect())
    }

    #[test]
    fn a_chain_stops_as_next_chain_says() {
        let settled = group(&chain(3, true));
        assert_eq!(settled.redundancy(), 2);
        assert_eq!(settled.without(&[2].into()), None);
        // Both members that have every write are gone.
        assert_eq!(settled.without(&[0, 1].into()), Some(Impact::Unreadable));
        assert_eq!(settled.without(&[1, 2].into()), Some(Impact::WritesWait));
        assert_eq!(settled.pairs(), [[0, 1], [0, 2], [1, 2]]);
        let unsettled = group(&chain(3, false));
        assert_eq!(unsettled.redundancy(), 1, "only the head is complete");
        assert_eq!(unsettled.pairs(), [[1, 2]]);
        assert_eq!(group(&chain(1, true)).redundancy(), 1, "writes wait already");
    }

    #[test]
    fn no_choice_of_members_does_more_harm_than_the_first_ones() {
        for serving in 1..=5 {
            for settled in [true, false] {
                let group = group(&chain(serving, settled));
                if group.without(&BTreeSet::new()).is_some() {
                    continue;
                }
                let sets = 1_usize..1 << serving;
                let stops = |set: usize| {
                    let away = (0..serving as usize).filter(|node| set >> node & 1 == 1).collect();
                    group.without(&away).is_some()
                };
                let fewest = sets.filter(|&set| stops(set)).map(usize::count_ones).min();
                assert_eq!(fewest, Some(group.redundancy() as u32), "{serving} {settled}");
            }
        }
    }

    #[test]
    fn counted_nodes_stop_below_what_is_needed() {
        let group = Group::count(Part::Metadata, (0..5).collect(), 3);
        assert_eq!(group.redundancy(), 3);
        assert_eq!(group.pairs(), [] as [[usize; 2]; 0]);
        assert_eq!(group.without(&[0, 1].into()), None);
        assert_eq!(group.without(&[0, 1, 4].into()), Some(Impact::Halts));
    }
}
