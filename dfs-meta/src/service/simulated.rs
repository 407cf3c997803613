//! The metadata service as one of four servers in Byzantine mode, in memory, for the simulator.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::byzantine::MEMBERS;
use dfs_common::wire::meta::{MetaRequest, MetaResponse, UpdateId};
use dfs_common::{ClusterId, MetaId, NodeName, Result, RoutingTable, Timestamp};
use dfs_consensus::{Endorser, Mode, RequiredIssues, StateMachine};
use dfs_namespace::store::MemoryStore;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::access::key_reports::KeyReports;
use super::assembly::{Parts, assemble};
use super::audit::asker;
use super::byzantine::{Byzantine, Colleagues};
use super::clock::Clock;
use super::dispatch;
use super::observed::MetaMachine;
use super::owner::Nodes;
use super::shared::{AppliedState, LongReads, Shared, StorageCaller};
use super::solo::PlainHash;

/// Its clocks follow the runtime in which it was started. Dropping it ends its background tasks.
#[derive(Debug)]
pub struct SimulatedService {
    shared: Arc<Shared>,
    machine: Arc<MetaMachine>,
    _shutdown: DropGuard,
}

impl SimulatedService {
    /// The servers have the numbers 1 to 4.
    pub fn start(
        me: MetaId,
        date: Timestamp,
        outside: Arc<impl Endorser + Colleagues + StorageCaller>,
    ) -> Result<Self> {
        let cluster = ClusterId([4; 16]);
        let clock = Arc::new(Clock::simulated(tokio::time::Instant::now()).started_at(date));
        let state = Arc::new(AppliedState::open(
            Arc::new(MemoryStore::default()),
            PlainHash(cluster),
            cluster,
        )?);
        let members = (1..=MEMBERS as u16).map(|id| (MetaId(id.into()), SocketAddr::from(([127, 0, 0, 1], id))));
        let group = (Mode::Byzantine, members.collect());
        let machine = Arc::new(MetaMachine::new(
            Arc::clone(&state),
            Arc::clone(&clock),
            group,
            RequiredIssues::default(),
        ));
        let byzantine = Byzantine::new(
            Arc::clone(&outside) as _,
            Arc::clone(&outside) as _,
            &me.0.to_le_bytes(),
            [0; 32],
        );
        let parts = Parts {
            cluster,
            me,
            clock,
            consensus: Arc::clone(&outside) as _,
            state,
            long_reads: LongReads::InPlace,
            routing: machine.routing(),
            storage: outside,
            damage: super::damage::Damage::default(),
            witness: None,
            routes: Arc::clone(&machine.routes),
            byzantine: Some(Arc::new(byzantine)),
            credentials: None,
            key_reports: KeyReports::default(),
        };
        let shutdown = CancellationToken::new();
        Ok(Self {
            shared: assemble(parts, Nodes::Supervised, &TaskTracker::new(), &shutdown),
            machine,
            _shutdown: shutdown.drop_guard(),
        })
    }

    /// The copies of the request to all servers have this id.
    pub fn answer(
        &self,
        peer: NodeName,
        (request, id): (MetaRequest, Option<UpdateId>),
        time: Duration,
    ) -> dfs_net::BoxFuture<'static, MetaResponse> {
        let shared = Arc::clone(&self.shared);
        Box::pin(async move {
            asker::among_copies(
                id,
                asker::answering(peer, dispatch::answer(&shared, peer, request, time)),
            )
            .await
        })
    }

    #[must_use]
    pub fn machine(&self) -> &dyn StateMachine {
        &*self.machine
    }

    #[must_use]
    pub fn routing(&self) -> Arc<RoutingTable> {
        self.shared.state.routing()
    }
}
