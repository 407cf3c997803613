//! Prints the transition table from the function itself, so that the document always matches the
//! code.

use std::fmt::Write;

use dfs_common::chain::COMPLETE_MEMBERS;
use dfs_common::{ChainId, ChainInfo, ChainMember, Epoch, MemberState, Rest, StorageId};
use itertools::{Itertools, iproduct};

use super::event::ChainEvent;
use super::next::next_chain;
use super::way_out::{Heir, way_out};

pub(super) const STATES: [MemberState; 5] = [
    MemberState::Serving,
    MemberState::Syncing,
    MemberState::Waiting,
    MemberState::LastServer,
    MemberState::Offline,
];

/// Every configuration of three members that satisfies the invariants, with the members in fixed
/// order.
pub(super) fn every_chain() -> Vec<ChainInfo> {
    let mut chains = Vec::new();
    for (a, b, c) in iproduct!(STATES, STATES, STATES) {
        let states = [a, b, c];
        if is_legal(&states) {
            let members = (1..)
                .zip(states)
                .map(|(node, state)| ChainMember::new(StorageId(node), state))
                .collect();
            let chain = ChainInfo {
                id: ChainId(1),
                epoch: Epoch(10),
                settled: true,
                rest: Rest::default(),
                headed: Epoch(1),
                revived: Epoch(1),
                members,
            };
            // A chain without a second serving member is always settled.
            if chain.serving().nth(1).is_some() {
                chains.push(ChainInfo {
                    settled: false,
                    ..chain.clone()
                });
            }
            // If every member is complete anyway, rest makes no difference.
            if chain.serving().nth(COMPLETE_MEMBERS).is_some() {
                chains.push(ChainInfo {
                    rest: Rest::default().next(),
                    ..chain.clone()
                });
            }
            chains.push(chain);
        }
    }
    chains
}

pub(super) fn is_legal(states: &[MemberState]) -> bool {
    let count = |state| states.iter().filter(|&&other| other == state).count();
    let rank = |state| match state {
        MemberState::Serving => 0,
        MemberState::Syncing => 1,
        _ => 2,
    };
    let serving = count(MemberState::Serving);
    states.is_sorted_by_key(|&state| rank(state))
        && count(MemberState::Syncing) <= 1
        && (serving > 0) != (count(MemberState::LastServer) > 0)
        && (serving > 0 || count(MemberState::Syncing) == 0)
        && (serving == 0 || count(MemberState::Waiting) == 0 || count(MemberState::Syncing) == 1)
}

/// Every single event, and every group of members that goes down together.
pub(super) fn every_event(chain: &ChainInfo) -> Vec<Vec<ChainEvent>> {
    let nodes: Vec<StorageId> = chain.members.iter().map(|member| member.node).collect();
    let mut events = Vec::new();
    for &node in &nodes {
        events.push(vec![ChainEvent::Up(node)]);
        events.push(vec![ChainEvent::Restarted(node)]);
        events.push(vec![ChainEvent::Lost(node)]);
        events.push(vec![ChainEvent::Resynced {
            node,
            epoch: chain.epoch,
        }]);
    }
    events.push(vec![ChainEvent::Settled { epoch: chain.epoch }]);
    if chain.settled && chain.serving().nth(COMPLETE_MEMBERS).is_some() {
        let (epoch, rest) = (chain.epoch, chain.rest.next());
        events.push(vec![ChainEvent::Rest { epoch, rest }]);
    }
    for group in 1..(1_u32 << nodes.len()) {
        events.push(
            nodes
                .iter()
                .enumerate()
                .filter(|(at, _)| group & (1 << at) != 0)
                .map(|(_, &node)| ChainEvent::Down(node))
                .collect(),
        );
    }
    events
}

/// All transitions of a chain of three members as a markdown table. Combinations that are not
/// listed change nothing.
#[must_use]
pub fn table_markdown() -> String {
    let mut text = String::from(
        "# Chains: states and transitions\n\n\
         A test in dfs-chain prints this file from `next_chain`; do not edit it. [The design of\n\
         chains](chains.md) explains complete members, and chains that are settled or rest.\n\n\
         | letter | state | meaning |\n\
         |---|---|---|\n\
         | S | serving | in sync: takes part in every write, serves reads |\n\
         | Y | syncing | up: receives new writes at the end while its predecessor sends the differences |\n\
         | W | waiting | up: waits for its turn to sync or, because it may lack acknowledged writes, for a last server |\n\
         | L | last-server | down: was complete when the last complete member failed, and may bring the chain back |\n\
         | O | offline | down: the others continued without it |\n\n\
         A chain is written head first: in `2S,3Y,1O`, member 2 serves, 3 syncs and 1 is offline. `?` marks\n\
         an unsettled chain, and `~` one that rests. `down:1+2` says that members 1 and 2 fail together, and\n\
         `new-disk:1` that member 1 returns with another disk. Events that are not listed change nothing.\n\
         Every transition except `settled`, `rests` and `wakes` raises the chain's epoch by one.\n\n\
         | chain | events and their results |\n\
         |---|---|\n",
    );
    for chain in every_chain() {
        let mut results: Vec<(String, Vec<String>)> = Vec::new();
        for events in every_event(&chain) {
            let Some(next) = next_chain(&chain, &events).as_ref().map(show) else {
                continue;
            };
            match results.iter_mut().find(|(result, _)| *result == next) {
                Some((_, causes)) => causes.push(name(&events)),
                None => results.push((next, vec![name(&events)])),
            }
        }
        let cell = |(result, causes): &(String, Vec<String>)| format!("{} → {result}", causes.join(", "));
        let cells: Vec<_> = results.iter().map(cell).collect();
        let _ = writeln!(text, "| {} | {} |", show(&chain), cells.join("<br>"));
    }
    text + &ways_out_markdown()
}

/// Every configuration without a serving member, and how the chain comes back.
fn ways_out_markdown() -> String {
    let mut text = String::from(
        "\n\
         ## Recovering a chain without a serving member\n\n\
         A chain without a serving member waits for its last servers. The first of them that returns with\n\
         its disk brings the chain back, and nothing is lost. If a last server is up, but its disk had a\n\
         fault and is good again, an administrator can run `dfs node trust NODE --i-know`.\n\n\
         If the last servers are lost for good, give up each of them with `dfs node accept-data-loss NODE`.\n\
         While another last server is left, that changes nothing else. After the last of them, the member\n\
         that was complete most recently takes over; among equals, one that is up. It brings the chain back\n\
         with the data that it has, at once or when it returns. If it is lost too, give it up in the same\n\
         way. A member that was given up counts as never complete, so the next member takes over. The last\n\
         column assumes that all other members were complete until the same epoch.\n\n\
         | no member serves | comes back with | if lost for good, give up | and then |\n\
         |---|---|---|---|\n",
    );
    for chain in every_chain() {
        let Some(out) = way_out(&chain) else {
            continue;
        };
        let names = |between: &str| out.last_servers.iter().join(between);
        let then = match out.heir {
            Some(Heir { node, is_there: true }) => format!("{node} serves"),
            Some(Heir { node, is_there: false }) => format!("{node} serves when it returns"),
            None => "the member that returns with an empty disk serves".to_owned(),
        };
        let _ = writeln!(
            text,
            "| {} | {} | {} | {then} |",
            show(&chain),
            names(" or "),
            names(", ")
        );
    }
    text
}

fn show(chain: &ChainInfo) -> String {
    let letter = |state| match state {
        MemberState::Serving => 'S',
        MemberState::Syncing => 'Y',
        MemberState::Waiting => 'W',
        MemberState::LastServer => 'L',
        MemberState::Offline => 'O',
    };
    let members = chain.members.iter();
    let members: Vec<String> = members
        .map(|member| format!("{}{}", member.node, letter(member.state)))
        .collect();
    let more = match (chain.settled, chain.rest.is_resting()) {
        (false, _) => "?",
        (true, true) => "~",
        (true, false) => "",
    };
    format!("`{}{more}`", members.join(","))
}

fn name(events: &[ChainEvent]) -> String {
    let names: Vec<String> = events
        .iter()
        .map(|event| match event {
            ChainEvent::Up(node) => format!("up:{node}"),
            ChainEvent::Down(node) => format!("down:{node}"),
            ChainEvent::Restarted(node) => format!("restarted:{node}"),
            ChainEvent::Lost(node) => format!("new-disk:{node}"),
            ChainEvent::Resynced { node, .. } => format!("resynced:{node}"),
            ChainEvent::Settled { .. } => "settled".to_owned(),
            ChainEvent::Rest { rest, .. } if rest.is_resting() => "rests".to_owned(),
            ChainEvent::Rest { .. } => "wakes".to_owned(),
            ChainEvent::Join { node, .. } => format!("joins:{node}"),
            ChainEvent::Leave { node, .. } => format!("leaves:{node}"),
            ChainEvent::Renew { .. } => "renewed".to_owned(),
            ChainEvent::Rotate { .. } => "rotated".to_owned(),
            ChainEvent::Abandon(node) => format!("given-up:{node}"),
        })
        .collect();
    names.join("+").replace("+down:", "+")
}
