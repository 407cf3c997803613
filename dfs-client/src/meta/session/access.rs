//! What a session needs from the group before it may use files: capabilities, allowances, and
//! records of opens.

use std::time::Duration;

use dfs_common::wire::meta::{AllowanceRequest, MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::Attributes;
use dfs_common::wire::observe::MountReport;
use dfs_common::{Capability, InodeId, MappedHost, Result, VolumeId};
use tokio::time::Instant;

use super::Session;
use crate::meta::reason::unexpected;

impl Session {
    /// A capability for the data of a file. Only the mounts of users need them.
    pub(crate) async fn capability(&self, inode: InodeId, deadline: Instant) -> Result<Capability> {
        let session = self.id();
        let request = MetaRequest::Capability { session, inode };
        let what = || format!("capability for inode {inode}");
        match self.leader.ask(&request, deadline, Duration::ZERO, &what).await? {
            MetaResponse::Capability(capability) => Ok(capability),
            _ => Err(unexpected("a request for a capability")),
        }
    }

    /// `None`: this is not the mount of a mapped host.
    pub(crate) fn host(&self) -> Option<MappedHost> {
        self.life.borrow().host.as_deref().cloned()
    }

    /// Tells the leader that a caller with this uid opens the file for reading, if its volume asks
    /// for that.
    pub(crate) async fn report_open(&self, uid: u32, file: &Attributes, deadline: Instant) -> Result<()> {
        if file.volume == VolumeId::DEFAULT || !self.life.borrow().recorded.lock().contains(&file.volume) {
            return Ok(());
        }
        let (session, inode) = (self.id(), file.inode);
        let request = MetaRequest::Opens { session, inode, uid };
        let what = || format!("the audit record of an open of inode {inode}");
        self.ask_leader(&request, deadline, Duration::ZERO, &what)
            .await
            .map(drop)
    }

    pub(crate) async fn report_work(&self, report: MountReport, deadline: Instant) -> Result<()> {
        let (session, report) = (self.id(), Box::new(report));
        self.leader
            .tell(&MetaRequest::Report { session, report }, deadline)
            .await
    }

    /// Sets by how much files may grow in a volume before this session reports that; see
    /// `data::draw`.
    pub(crate) async fn allow(&self, request: AllowanceRequest, deadline: Instant) -> Result<u64> {
        let what = || format!("room in volume {}", request.volume);
        let request = Update::Allow(request).once();
        match self.ask_leader(&request, deadline, Duration::ZERO, &what).await? {
            MetaResponse::Allowed(bytes) => Ok(bytes),
            _ => Err(unexpected("a request for room in a volume")),
        }
    }
}
