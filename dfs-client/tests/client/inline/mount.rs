//! A client whose connection looks for plaintext, and can hold back one request of a move.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dfs_client::fs::{FileSystem, Transaction};
use dfs_client::{Client, OpenMode, Reply, Transport};
use dfs_common::inline::Placement;
use dfs_common::wire::inline::InlineRequest;
use dfs_common::wire::lease::{LEASE_OVER_MS, LeasedRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Attributes, Caller, NamespaceOp};
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ChunkVersion, ErrorCode, FileHandleId, InodeId, Level, MetaId, StorageId, ValidName, codec};
use tokio::sync::{Notify, watch};

use super::{Verdict, World};
use crate::harness::cluster::Cluster;
use crate::harness::dice::Dice;
use crate::harness::tenant::Tenant;
use crate::harness::wire::{Cable, End, Loss, Wire};

pub const ROOT: Caller = Caller { uid: 0, gid: 0 };

/// Contents repeat this, and no request may contain it.
pub const MARK: &str = "PLAINTEXT";

/// A request of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Place(Placement),
    ReadRow,
    WriteBlock,
}

fn phase_of(request: &MetaRequest) -> Option<Phase> {
    let of_change = |op: &NamespaceOp| match op {
        NamespaceOp::Place { placement, .. } => Some(Phase::Place(*placement)),
        _ => None,
    };
    match request {
        MetaRequest::Change(change) | MetaRequest::Leased(LeasedRequest::Change(change)) => of_change(&change.op),
        MetaRequest::Changes(changes) => changes.iter().find_map(|it| of_change(&it.request.op)),
        MetaRequest::Inline(_, InlineRequest::Block(_)) => Some(Phase::ReadRow),
        _ => None,
    }
}

/// A state of the servers that the connection imitates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The mount reads at ONE, and no chunk has reached a member after the head.
    LaggingMembers,
    /// A commit finds no inode left for an inline file.
    InodeLimit,
}

struct Link {
    cluster: Arc<Cluster>,
    fault: Option<Fault>,
    has_met_fault: AtomicBool,
    end: End,
    barrier: watch::Sender<Option<Phase>>,
    reached: Notify,
    has_leaked: AtomicBool,
}

impl Link {
    async fn pass(&self, phase: Option<Phase>, bytes: Vec<u8>) {
        let is_readable = bytes.windows(MARK.len()).any(|it| it == MARK.as_bytes());
        self.has_leaked.fetch_or(is_readable, Ordering::Relaxed);
        let mut barrier = self.barrier.subscribe();
        while phase.is_some() && *barrier.borrow_and_update() == phase {
            self.reached.notify_one();
            barrier.changed().await.unwrap();
        }
    }
}

impl Transport for Link {
    fn meta<'a>(&'a self, server: MetaId, request: &'a MetaRequest) -> Reply<'a, MetaResponse> {
        Box::pin(async move {
            self.pass(phase_of(request), codec::encode(request).unwrap()).await;
            if self.fault == Some(Fault::InodeLimit)
                && let MetaRequest::Change(change) = request
                && matches!(&change.op, NamespaceOp::Atomic(atomic) if atomic.has_inline_content())
            {
                self.has_met_fault.store(true, Ordering::Relaxed);
                return Ok(MetaResponse::Failed(ErrorCode::QuotaExceeded.into()));
            }
            self.end.meta(server, request).await
        })
    }

    fn storage<'a>(
        &'a self,
        node: StorageId,
        request: &'a StorageRequest,
        payload: &'a [Bytes],
    ) -> Reply<'a, (StorageResponse, Bytes)> {
        Box::pin(async move {
            let phase = matches!(request, StorageRequest::Mutate(_)).then_some(Phase::WriteBlock);
            self.pass(phase, payload.concat()).await;
            if self.fault == Some(Fault::LaggingMembers)
                && matches!(request, StorageRequest::Read { chain, .. } if self.cluster.nodes_of(*chain)[0] != node)
            {
                self.has_met_fault.store(true, Ordering::Relaxed);
                let (version, runs) = (ChunkVersion::NONE, Vec::new());
                return Ok((StorageResponse::Read { version, runs }, Bytes::new()));
            }
            self.end.storage(node, request, payload).await
        })
    }
}

pub(super) struct Mount {
    dfs: FileSystem,
    link: Arc<Link>,
    label: String,
    top: InodeId,
}

impl Mount {
    pub(super) async fn connect(world: &World, dice: &mut Dice) -> Verdict<Self> {
        Self::connect_as(world, dice, world.tenant, None).await
    }

    pub(super) async fn connect_as(
        world: &World,
        dice: &mut Dice,
        tenant: Tenant,
        fault: Option<Fault>,
    ) -> Verdict<Self> {
        let link = Arc::new(Link {
            cluster: Arc::clone(&world.cluster),
            fault,
            has_met_fault: AtomicBool::new(false),
            end: End(Wire::of(tenant.name(), &world.cluster, dice.next())),
            barrier: watch::Sender::new(None),
            reached: Notify::new(),
            has_leaked: AtomicBool::new(false),
        });
        let (label, top) = (format!("mount-{}", dice.next()), world.top);
        let mut options = tenant.options(label.clone());
        if fault == Some(Fault::LaggingMembers) {
            options.read_level = Some(Level::One);
        }
        // A stalled move outlasts all faults of the others.
        options.deadline = Duration::from_mins(2);
        let client = Box::pin(Client::connect_over(options, Arc::clone(&link) as _)).await?;
        client.attributes(top).await?;
        Ok(Self {
            dfs: client.into(),
            link,
            label,
            top,
        })
    }

    pub const fn client(&self) -> &Client {
        self.dfs.client()
    }

    pub fn has_met_fault(&self) -> bool {
        self.link.has_met_fault.load(Ordering::Relaxed)
    }

    pub fn begin(&self) -> Transaction {
        self.dfs.begin_at(self.top, "test")
    }

    pub async fn lookup(&self, name: &str) -> dfs_common::Result<Attributes> {
        self.client().lookup(self.top, &ValidName::new(name).unwrap()).await
    }

    pub async fn open(&self, name: &str, mode: OpenMode) -> Verdict<FileHandleId> {
        let inode = self.lookup(name).await?.inode;
        Ok(Box::pin(self.client().open(inode, mode)).await?.1)
    }

    /// Opens a file for writing, and neither writes nor syncs.
    pub async fn move_to_chain(&self, name: &str) -> Verdict {
        let mode = OpenMode {
            write: true,
            ..OpenMode::default()
        };
        self.client().release(self.open(name, mode).await?)?;
        Ok(())
    }

    pub async fn unlink(&self, name: &ValidName) -> Verdict {
        Box::pin(self.client().unlink(ROOT, self.top, name)).await?;
        Ok(())
    }

    /// Sometimes loses or delays one of its next changes.
    pub fn disturb(&self, dice: &mut Dice) {
        if dice.one_in(4) {
            let cable = *dice.pick(&[Cable::Group, Cable::Nodes]);
            let loss = *dice.pick(&[Loss::Request, Loss::Answer, Loss::Late]);
            self.link.end.0.lose(cable, loss, 1);
        }
    }

    /// Requests of this phase wait until the next call.
    pub fn hold_back(&self, phase: Option<Phase>) {
        self.link.barrier.send_replace(phase);
    }

    pub async fn wait_until_held_back(&self) {
        self.link.reached.notified().await;
    }

    pub(super) async fn kill(&self, world: &World) -> Verdict {
        self.link.end.0.kill().await;
        tokio::time::sleep(Duration::from_millis(LEASE_OVER_MS + 200)).await;
        world.cluster.evict(&self.label);
        self.check_secrecy()
    }

    pub async fn close(&self) -> Verdict {
        Box::pin(self.client().close()).await?;
        self.check_secrecy()
    }

    fn check_secrecy(&self) -> Verdict {
        if self.link.has_leaked.load(Ordering::Relaxed) {
            return Err("a server has got plaintext".into());
        }
        Ok(())
    }
}
