//! What a session needs from the group before it may use files: capabilities, allowances, and
//! records of opens.

use std::time::Duration;

use dfs_common::clone::BaseId;
use dfs_common::inline::SealedBlock;
use dfs_common::wire::clones::{BaseAge, BaseRequest};
use dfs_common::wire::hold::InodeRequest;
use dfs_common::wire::inline::{InlineAnswer, InlineRequest};
use dfs_common::wire::meta::{AllowanceRequest, MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::Attributes;
use dfs_common::wire::observe::MountReport;
use dfs_common::{Capability, InodeId, MappedHost, Result, VolumeId};
use tokio::time::Instant;

use super::Session;
use crate::leader::unexpected;

/// The leader may wait this long for a storage node that has died.
const NODES_TOLD: Duration = Duration::from_secs(3);

impl Session {
    /// The capabilities for the data of a file and of its bases. Only the mounts of users need
    /// them.
    pub(crate) async fn capabilities(&self, inode: InodeId, deadline: Instant) -> Result<Vec<Capability>> {
        self.make_known(&[inode], deadline).await?;
        let session = self.id();
        let request = MetaRequest::Capability { session, inode };
        let what = || format!("capability for inode {inode}");
        match self.leader.ask(&request, deadline, Duration::ZERO, &what).await? {
            MetaResponse::Capability(capability) => Ok(vec![capability]),
            MetaResponse::Capabilities(all) => Ok(all),
            _ => Err(unexpected("a request for a capability")),
        }
    }

    pub(crate) async fn ask_inline(&self, request: InlineRequest, deadline: Instant) -> Result<InlineAnswer> {
        let (request, what) = (MetaRequest::Inline(self.id(), request), || {
            "a read of small files".to_owned()
        });
        match self.leader.ask(&request, deadline, Duration::ZERO, &what).await? {
            MetaResponse::Inline(answer) => Ok(answer),
            _ => Err(unexpected("a read")),
        }
    }

    /// `None`: the file has moved to its chain.
    pub(crate) async fn inline_block(&self, inode: InodeId, deadline: Instant) -> Result<Option<SealedBlock>> {
        self.make_known(&[inode], deadline).await?;
        match self.ask_inline(InlineRequest::Block(inode), deadline).await? {
            InlineAnswer::Block(block) => Ok(block),
            _ => Err(unexpected("a read")),
        }
    }

    /// A capability to write to the files that this mount will create under its holds, and perhaps
    /// to some that it has created. `None` if it does not hold this file.
    pub(crate) async fn reserved_capability(&self, inode: InodeId, deadline: Instant) -> Option<Vec<Capability>> {
        let request = MetaRequest::ReservedCapability(self.may_grow(inode)?);
        let what = || "capability for new files".to_owned();
        match self.leader.ask(&request, deadline, Duration::ZERO, &what).await {
            Ok(MetaResponse::Capability(capability)) => Some(vec![capability]),
            Ok(MetaResponse::Capabilities(copies)) => Some(copies),
            _ => None,
        }
    }

    /// The leader checks a user's requests against the inodes, so it must have their last changes.
    pub(crate) async fn make_known(&self, inodes: &[InodeId], deadline: Instant) -> Result<()> {
        if self.is_of_user()
            && self
                .ahead
                .may_have_changed(self.ahead.overtaken(), inodes.iter().copied())
        {
            self.ahead.wait_reported(deadline).await?;
        }
        Ok(())
    }

    pub(in crate::meta) async fn allow_inodes(&self, request: InodeRequest, deadline: Instant) -> Result<u64> {
        let what = || format!("inodes in directory {}", request.directory);
        match self
            .ask_leader(&MetaRequest::AllowInodes(request), deadline, Duration::ZERO, &what)
            .await?
        {
            MetaResponse::Allowed(inodes) => Ok(inodes),
            _ => Err(unexpected("a request for inodes in a volume")),
        }
    }

    /// `None`: this is not the mount of a mapped host.
    pub(crate) fn host(&self) -> Option<MappedHost> {
        self.life.borrow().host.as_deref().cloned()
    }

    /// Whether the audit trail records who opens the files of this volume.
    pub(crate) fn records_opens(&self, volume: VolumeId) -> bool {
        volume != VolumeId::DEFAULT && self.life.borrow().recorded.lock().contains(&volume)
    }

    /// Tells the leader that a caller with this uid opens the file for reading, if its volume asks
    /// for that.
    pub(crate) async fn report_open(&self, uid: u32, file: &Attributes, deadline: Instant) -> Result<()> {
        if !self.records_opens(file.volume) {
            return Ok(());
        }
        // The group may not know the file yet.
        self.ahead.wait_reported(deadline).await?;
        let (session, inode) = (self.id(), file.inode);
        let request = MetaRequest::Opens { session, inode, uid };
        let what = || format!("the audit record of an open of inode {inode}");
        self.ask_leader(&request, deadline, Duration::ZERO, &what)
            .await
            .map(drop)
    }

    pub(crate) async fn report_outvoted(
        &self,
        what: dfs_common::wire::byzantine::Outvoted,
        deadline: Instant,
    ) -> Result<()> {
        let doing = || "the report about a storage node".to_owned();
        self.leader
            .ask(&MetaRequest::Outvoted(what), deadline, Duration::ZERO, &doing)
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
        // Lengths that arrive later would be taken from the new allowance.
        self.ahead.wait_reported(deadline).await?;
        let what = || format!("room in volume {}", request.volume);
        let request = Update::Allow(request).once();
        match self.ask_leader(&request, deadline, Duration::ZERO, &what).await? {
            MetaResponse::Allowed(bytes) => Ok(bytes),
            _ => Err(unexpected("a request for room in a volume")),
        }
    }

    /// Returns when every storage node keeps the data of the source.
    pub(crate) async fn keep_base(&self, request: BaseRequest, deadline: Instant) -> Result<(BaseId, BaseAge)> {
        self.ahead.wait_reported(deadline).await?;
        let what = || format!("a clone of inode {}", request.source);
        match self
            .ask_leader(&Update::KeepBase(request).once(), deadline, NODES_TOLD, &what)
            .await?
        {
            MetaResponse::Base(base, age) => Ok((base, age)),
            _ => Err(unexpected("a request for a clone")),
        }
    }
}
