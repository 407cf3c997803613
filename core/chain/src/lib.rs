//! Membership, member states and order of replication chains: pure functions from (old
//! configuration, events) to the new one.
//!
//! Invariants, tested over every chain of three members and every event:
//! - a member serves only if it was in sync: it finished a resync, or it is one of the last
//!   servers;
//! - at most one member syncs at a time, and only while another one serves;
//! - when the last serving member goes, it stays recorded as a last server. No other node may bring
//!   the chain back, and neither may the same node with another disk;
//! - a member leaves only while three others serve;
//! - the epoch rises with every change, so no two configurations share one.
//!
//! All events of one batch are judged together: members that go down together were in sync
//! together.
#![cfg_attr(test, allow(clippy::too_many_lines, reason = "rules for the product"))]
#![deny(clippy::disallowed_types)]

mod apply;
mod capacity;
mod domains;
mod duty;
mod event;
mod growth;
mod members;
mod moves;
mod next;
mod plan;
mod recovery;
mod reports;
mod rotation;
mod servers;
mod shards;
mod table;
mod tiers;
mod turns;
mod way_out;

pub use apply::{apply, refused};
pub use capacity::{Disks, Usage, capacity, usage};
pub use domains::{DomainKind, Domains};
pub use duty::{administer, has_last_copy};
pub use event::{ChainEvent, ClusterEvent, Move};
pub use growth::{plan_growth, plan_table};
pub use moves::{SPARE_AFTER_MS, plan_moves};
pub use next::next_chain;
pub use plan::plan_chains;
pub use recovery::{Remains, go_on_without, remains};
pub use reports::complete_reports;
pub use rotation::plan_rotation;
pub use servers::{check_issue, check_place, move_meta};
pub use shards::{narrow_chains, needs_shard};
pub use table::table_markdown;
pub use tiers::{Shortage, class_node, plan_tables, release_class, shortage, view_of};
pub use way_out::{Heir, WayOut, way_out};

/// For tests: marks every chain as settled, as if each head had brought its second member up to
/// date.
#[doc(hidden)]
pub fn settle_all(routing: &mut dfs_common::RoutingTable) -> bool {
    let unsettled = routing.chains.values().filter(|chain| !chain.settled);
    let events: Vec<_> = unsettled
        .map(|chain| ClusterEvent::Settled {
            chain: chain.id,
            epoch: chain.epoch,
        })
        .collect();
    apply(routing, &events)
}

#[cfg(test)]
mod moving_tests;
#[cfg(test)]
mod placement_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod way_out_tests;
