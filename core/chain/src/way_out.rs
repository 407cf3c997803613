//! How a chain without a serving member comes back. A test checks that every such configuration has
//! a way out.
//!
//! The chain waits for its last servers. The first one that returns with its disk brings it back.
//! If they are gone for good, an administrator gives them up, one after the other. Then the member
//! that was complete most recently takes their place. It brings the chain back at once if it is
//! there, and otherwise when it returns. It can also be given up in turn.

use std::fmt;

use dfs_common::{ChainInfo, MemberState, NodeName, StorageId};
use itertools::Itertools;

use super::event::ChainEvent;
use super::next::next_chain;

/// How a chain comes back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WayOut {
    /// If any of these returns, nothing is lost. If none will return, all of them must be given up.
    pub last_servers: Vec<StorageId>,
    /// The member that then takes their place, with the data it has.
    pub heir: Option<Heir>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heir {
    pub node: StorageId,
    /// If `true`, it brings the chain back at once; otherwise when it returns.
    pub is_there: bool,
}

/// `None` if the chain has a serving member, or keeps a shard, which is rebuilt.
#[must_use]
pub fn way_out(chain: &ChainInfo) -> Option<WayOut> {
    if chain.head().is_some() || chain.id.is_shard() {
        return None;
    }
    let last_servers: Vec<_> = chain.in_state(MemberState::LastServer).collect();
    let mut given_up = chain.clone();
    for &node in &last_servers {
        given_up = next_chain(&given_up, &[ChainEvent::Abandon(node)]).unwrap_or(given_up);
    }
    let heir = given_up
        .in_state(MemberState::LastServer)
        .find(|node| !last_servers.contains(node));
    Some(WayOut {
        last_servers,
        heir: heir.map(|node| Heir {
            node,
            is_there: chain.state_of(node) == Some(MemberState::Waiting),
        }),
    })
}

/// Completes a sentence that begins with "comes back when".
impl fmt::Display for WayOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.last_servers.iter().map(|&node| NodeName::from(node)).collect();
        let joined = |between: &str| names.iter().join(between);
        write!(f, "{} returns with its disk", joined(" or "))?;
        let verbs: Vec<_> = names
            .iter()
            .map(|name| format!("dfs node accept-data-loss {name}"))
            .collect();
        let gone = match names.len() {
            1 => format!("if {} is gone for good", joined("")),
            2 => format!("if both {} are gone for good", joined(" and ")),
            _ => format!("if all of {} are gone for good", joined(", ")),
        };
        let Some(heir) = self.heir else {
            return write!(
                f,
                "; {gone}, nobody has a copy: start one of them with an empty disk, then {}, and of these only those that \
                 the chain still waits for",
                verbs.join(", ")
            );
        };
        let name = NodeName::from(heir.node);
        write!(f, "; {gone}: {}; ", verbs.join(", then "))?;
        if heir.is_there {
            write!(f, "then {name} brings it back with what it has")
        } else {
            write!(f, "then {name} brings it back with what it has when it returns")
        }
    }
}
