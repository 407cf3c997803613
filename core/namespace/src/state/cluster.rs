//! Commands about the cluster: its nodes, its chains and its findings.

use std::borrow::Cow;

use dfs_chain::ClusterEvent;
use dfs_common::wire::meta::NodeAction;
use dfs_common::{Error, Level, MetaId, MetaPlace, RoutingTable, StorageId, Timestamp};

use super::applier::Applier;
use super::health;
use crate::command::{HealthCommand, Outcome};
use crate::store::{Store, StoreError};

impl<S: Store> Applier<'_, S> {
    pub(super) fn administer(&mut self, node: StorageId, action: NodeAction) -> Outcome {
        self.change_routing(|table| dfs_chain::administer(table, node, action))
    }

    pub(super) fn move_meta(&mut self, server: MetaId, place: MetaPlace) -> Outcome {
        self.change_routing(|table| dfs_chain::move_meta(table, server, place))
    }

    /// `change` returns whether it has changed the table.
    pub(super) fn change_routing(&mut self, change: impl FnOnce(&mut RoutingTable) -> Result<bool, Error>) -> Outcome {
        let mut table = self.routing.clone().into_owned();
        let done = change(&mut table);
        if done == Ok(true) {
            self.routing = Cow::Owned(table);
        }
        Outcome::Administered(done.map(drop))
    }

    pub(super) fn pause_resyncs(&mut self) -> Outcome {
        if !self.routing.resyncs_paused {
            self.next_routing().resyncs_paused = true;
        }
        Outcome::Administered(Ok(()))
    }

    pub(super) fn resume_resyncs(&mut self) -> Outcome {
        if self.routing.resyncs_paused {
            self.next_routing().resyncs_paused = false;
        }
        Outcome::Administered(Ok(()))
    }

    /// The table as a new version.
    pub(super) fn next_routing(&mut self) -> &mut RoutingTable {
        let table = self.routing.to_mut();
        table.version = table.version.next();
        table
    }

    pub(super) fn set_write_floor(&mut self, level: Level) -> Outcome {
        let floor = Some(level).filter(|&level| level > Level::One);
        if self.routing.write_floor != floor {
            self.next_routing().write_floor = floor;
        }
        Outcome::Administered(Ok(()))
    }

    pub(super) fn change_cluster(&mut self, events: &[ClusterEvent]) -> Outcome {
        let mut table = self.routing.clone().into_owned();
        if dfs_chain::apply(&mut table, events) {
            self.routing = Cow::Owned(table);
        }
        Outcome::Done
    }

    pub(super) fn note_health(&mut self, command: &HealthCommand, now: Timestamp) -> Result<Outcome, StoreError> {
        health::apply(&mut self.rows, command, now)?;
        Ok(Outcome::Administered(Ok(())))
    }
}
