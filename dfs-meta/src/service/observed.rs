//! The applied state as consensus sees it, with commands and rows as bytes. It also publishes every
//! new routing table to the requests and tasks that wait for one.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::{MetaId, RoutingTable, codec};
use dfs_consensus::{MachineError, Mode, RequiredIssues, RowSink, RowSource, StateMachine};
use dfs_namespace::command::Command;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::clock::Clock;
use super::shared::AppliedState;

#[derive(Debug)]
pub(super) struct MetaMachine {
    state: Arc<AppliedState>,
    clock: Arc<Clock>,
    members: BTreeMap<MetaId, SocketAddr>,
    mode: Mode,
    replaced: RequiredIssues,
    routing: watch::Sender<Arc<RoutingTable>>,
    /// It gets every table, so that all servers describe a change with the same bytes.
    pub(super) routes: Arc<super::cluster::routes::Routes>,
}

impl MetaMachine {
    pub(super) fn new(
        state: Arc<AppliedState>,
        clock: Arc<Clock>,
        (mode, members): (Mode, BTreeMap<MetaId, SocketAddr>),
        replaced: RequiredIssues,
    ) -> Self {
        let observed = Self {
            state,
            clock,
            members,
            mode,
            replaced,
            routing: watch::Sender::new(Arc::default()),
            routes: Arc::new(super::cluster::routes::Routes::of(mode)),
        };
        observed.publish();
        observed
    }

    pub(super) fn routing(&self) -> watch::Receiver<Arc<RoutingTable>> {
        self.routing.subscribe()
    }

    fn publish_if_newer(&self) {
        if self.routing.borrow().version != self.state.routing().version {
            self.publish();
        }
    }

    fn publish(&self) {
        let mut table = self.state.routing().as_ref().clone();
        self.replaced
            .learn(table.moved.iter().map(|(&id, place)| (id, place.issue)));
        let mut moved = table.moved.clone();
        moved.retain(|id, _| self.members.contains_key(id));
        table.meta.clone_from(&self.members);
        table
            .meta
            .extend(moved.into_iter().map(|(id, place)| (id, place.address)));
        let table = Arc::new(table);
        if self.mode == Mode::Raft {
            self.routes.note(&table);
        } else {
            // Configurations may have different addresses for one server, and answers must be
            // equal.
            let mut common = table.as_ref().clone();
            common.meta.retain(|server, _| table.moved.contains_key(server));
            self.routes.note(&Arc::new(common));
        }
        self.routing.send_replace(table);
    }
}

/// The processor time that this process has used for applying commands.
pub(super) static APPLY_TIME: Mutex<Duration> = Mutex::new(Duration::ZERO);

impl StateMachine for MetaMachine {
    fn apply(&self, commands: &[&[u8]], position: &[u8]) -> Result<Vec<Vec<u8>>, MachineError> {
        let before = dfs_tasks::thread_time();
        // Bytes that do not decode come from another version of this program. If this server
        // skipped a command that others apply, their states would differ. So it stops.
        let commands = commands
            .iter()
            .map(|bytes| codec::decode::<Command>(bytes))
            .collect::<Result<Vec<_>, _>>()?;
        let outcomes = self.state.apply(&commands, position)?;
        if let Some(command) = commands.last() {
            self.clock.saw(command.time);
        }
        self.publish_if_newer();
        let outcomes = outcomes.iter().map(codec::encode).collect::<Result<Vec<_>, _>>()?;
        *APPLY_TIME.lock() += dfs_tasks::thread_time().saturating_sub(before);
        Ok(outcomes)
    }

    fn position(&self) -> Result<Option<Vec<u8>>, MachineError> {
        Ok(self.state.position()?)
    }

    fn export(&self, sink: &mut RowSink<'_>) -> Result<Vec<u8>, MachineError> {
        let position = self.state.export::<MachineError>(&mut |key, value| sink(key, value))?;
        Ok(position.unwrap_or_default())
    }

    fn import(&self, rows: &mut RowSource<'_>, position: &[u8]) -> Result<(), MachineError> {
        self.state.import::<MachineError>(rows, position)?;
        self.publish();
        Ok(())
    }
}
