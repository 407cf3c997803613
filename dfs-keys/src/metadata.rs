//! Calls to the metadata leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{Announcement, KekRange, KeyEvent, KeyOfFile, KeyServerAnswer, KeyServerRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Once, Update, UpdateId};
use dfs_common::{CertificateIssue, ErrorCode, InodeId, NodeName, PrincipalName, Result, Role, UserId, VolumeId};
use dfs_net::GroupLeader;
use tokio::time::Instant;

use crate::error::KeyError;

/// Long enough for a failover.
const DEADLINE: Duration = Duration::from_secs(6);

#[derive(Debug)]
pub(crate) struct Metadata {
    pub(crate) group: Arc<GroupLeader>,
    pub(crate) is_byzantine: bool,
}

impl Metadata {
    async fn call(&self, request: &MetaRequest) -> Result<MetaResponse> {
        let deadline = Instant::now() + DEADLINE;
        if self.is_byzantine {
            self.group.ask_quorum(request, deadline).await
        } else {
            self.group.ask(request, deadline).await
        }
    }

    pub(crate) async fn ask(&self, request: KeyServerRequest) -> Result<KeyServerAnswer> {
        match self.call(&MetaRequest::Keys(request)).await? {
            MetaResponse::Keys(answer) => Ok(answer),
            _ => Err(KeyError::Unexpected.into()),
        }
    }

    /// The audit trail gets one record for each id.
    pub(crate) async fn record(&self, (asker, id): (NodeName, UpdateId), event: KeyEvent) -> Result<()> {
        let request = MetaRequest::Update(Once {
            id,
            what: Update::RecordKeyEvent { asker, event },
        });
        self.call(&request).await.map(drop)
    }

    /// Of at most `limit` volumes that have had keys, from `first` on.
    pub(crate) async fn ranges(&self, first: VolumeId, limit: usize) -> Result<BTreeMap<VolumeId, KekRange>> {
        let page = KeyServerRequest::RangesFrom {
            first,
            limit: limit as u32,
        };
        let answer = match self.ask(page).await {
            // A server of protocol 36 sends all.
            Err(error) if error.code == ErrorCode::BadMessage => self.ask(KeyServerRequest::Ranges).await,
            answer => answer,
        };
        match answer? {
            KeyServerAnswer::Ranges(mut ranges) => Ok(ranges.split_off(&first).into_iter().take(limit).collect()),
            _ => Err(KeyError::Unexpected.into()),
        }
    }

    pub(crate) async fn person(&self, name: PrincipalName) -> Result<Option<UserId>> {
        match self.ask(KeyServerRequest::Person(name)).await? {
            KeyServerAnswer::Person(found) => Ok(found),
            _ => Err(KeyError::Unexpected.into()),
        }
    }

    pub(crate) async fn announce(&self) -> Result<Announcement> {
        match self.ask(KeyServerRequest::Announce).await? {
            KeyServerAnswer::Announced(announcement) => Ok(announcement),
            _ => Err(KeyError::Unexpected.into()),
        }
    }

    pub(crate) async fn range(&self, request: KeyServerRequest) -> Result<KekRange> {
        match self.ask(request).await? {
            KeyServerAnswer::Range(range) => Ok(range),
            _ => Err(KeyError::Unexpected.into()),
        }
    }

    /// That of an operator, an administrator with a user's number, also ends with the user's.
    pub(crate) async fn issue(&self, name: NodeName) -> Result<CertificateIssue> {
        let (own, user) = (self.own_issue(name).await?, NodeName::new(Role::Client, name.number));
        if name.role != Role::Admin || UserId::of(user).is_none() {
            return Ok(own);
        }
        Ok(CertificateIssue(own.0.saturating_add(self.own_issue(user).await?.0)))
    }

    async fn own_issue(&self, name: NodeName) -> Result<CertificateIssue> {
        match self.ask(KeyServerRequest::Issue(name)).await? {
            KeyServerAnswer::Issue(issue) => Ok(issue),
            _ => Err(KeyError::Unexpected.into()),
        }
    }

    pub(crate) async fn key_of(&self, inode: InodeId) -> Result<KeyOfFile> {
        match self.ask(KeyServerRequest::KeyOf(inode)).await? {
            KeyServerAnswer::KeyOf(found) => Ok(found.ok_or(KeyError::NotFile(inode))?),
            _ => Err(KeyError::Unexpected.into()),
        }
    }
}
