//! Grants, renews, recalls and takes holds. `dfs_lease` has the rules.
//!
//! The replicated state records the holds, so they outlive any leader. Only the leader knows which
//! are wanted; after a change of leader, clients send their requests again.

use std::time::Duration;

use dfs_common::wire::hold::{HELD_TOGETHER, InodeRequest, Reserved};
use dfs_common::wire::meta::{ChangeRequest, MetaResponse, RESERVED_INODES};
use dfs_common::wire::namespace::{NamespaceOp, NamespaceRead, StatFs};
use dfs_common::{ErrorCode, Hold, InodeId, Result, SessionId};
use dfs_lease::{Access, HoldWait, Trust};
use dfs_namespace::HELD_DEPTH_MAX;
use dfs_namespace::command::{CommandKind, Outcome};
use tokio::time::Instant;
use tracing::warn;

use crate::service::request_error::RequestError;
use crate::service::shared::{AppliedState, Shared, unexpected};

pub(crate) async fn reserve(
    shared: &Shared,
    session: SessionId,
    known: InodeId,
    time: Duration,
) -> Result<MetaResponse> {
    // Files that mounts have already shown to their processes, with inode numbers reserved earlier,
    // are still admitted: they are few.
    shared.check_room()?;
    let count = RESERVED_INODES;
    let reservation = match shared
        .propose(CommandKind::Reserve { session, known, count }, time)
        .await?
    {
        Outcome::Reserved(reserved) => reserved?,
        other => return Err(unexpected(&other)),
    };
    let hold = Hold {
        session,
        epoch: reservation.epoch,
    };
    let trust = shared.trust(session);
    // In this order: whoever takes the epoch or changes the user afterwards finds it in the table.
    let may_use = shared.leases(|table, now_ms| table.begin_holds(now_ms, hold, trust))? && shared.may_keep(hold)?;
    Ok(MetaResponse::Reserved(Box::new(Reserved {
        reservation,
        is_recalled: !may_use,
        actor: shared.state.actor(session)?,
    })))
}

pub(crate) async fn release(shared: &Shared, hold: Hold, time: Duration) -> Result<MetaResponse> {
    match shared.propose(CommandKind::ReleaseReported(hold), time).await? {
        Outcome::Released(epoch) => {
            shared.note_returned(hold.session, &[]);
            Ok(MetaResponse::Released(epoch))
        }
        other => Err(unexpected(&other)),
    }
}

pub(crate) async fn abandon(shared: &Shared, session: SessionId, end: InodeId, time: Duration) -> Result<MetaResponse> {
    // As a server of protocol 36 answers, which would stop at the command.
    if shared.state.protocol()? < 37 {
        return Err(ErrorCode::BadMessage.into());
    }
    shared.propose(CommandKind::Abandon { session, end }, time).await?;
    Ok(MetaResponse::Administered)
}

pub(crate) async fn allow_inodes(shared: &Shared, request: InodeRequest, time: Duration) -> Result<MetaResponse> {
    let volume = shared.state.volume_of(request.directory)?;
    shared.leases(|table, _| table.note_volumes(request.hold.session, volume))?;
    match shared.propose(CommandKind::AllowInodes(request), time).await? {
        Outcome::Allowed(allowed) => allowed.map(MetaResponse::Allowed),
        other => Err(unexpected(&other)),
    }
}

/// The inodes in the answers to these reads, as their holder would get them.
fn listed(state: &AppliedState, holder: SessionId, reads: &[NamespaceRead]) -> Vec<InodeId> {
    let answers = state.read(holder, reads, StatFs::default()).unwrap_or_default();
    let described = reads.iter().zip(&answers);
    let inodes = described.flat_map(|(read, answer)| dfs_lease::subjects(read, answer));
    inodes.take(HELD_TOGETHER).collect()
}

impl Shared {
    pub(crate) fn trust(&self, session: SessionId) -> Trust {
        self.user_of(session).map_or(Trust::Host, |_| Trust::User)
    }

    /// On a full disk nothing may be created any more, so no mount may do it without asking.
    fn may_keep(&self, hold: Hold) -> Result<bool> {
        let is_distrusted = self.silences.are_many() && self.silences.distrust(self.user_of(hold.session));
        Ok(!is_distrusted && !self.consensus.lacks_room() && self.state.is_held(hold)?)
    }

    /// Only a leader that a quorum has just confirmed may call this.
    pub(crate) fn renew_holds(&self, hold: Hold) -> Result<bool> {
        let trust = self.trust(hold.session);
        Ok(self.may_keep(hold)? && self.leases(|table, now_ms| table.renew_holds(now_ms, hold, trust))?)
    }

    /// Notes on what a user's holds in this directory depend. `false`: it must not get any.
    pub(crate) fn note_dependencies(&self, hold: Hold, directory: InodeId) -> Result<bool> {
        if self.trust(hold.session) == Trust::Host {
            return Ok(true);
        }
        let inodes = self.state.dependencies(directory)?;
        // In Byzantine mode, servers of both protocols must propose the same.
        let is_shallow = inodes.len() <= HELD_DEPTH_MAX || self.state.protocol()? < 37;
        Ok(self.leases(|table, now_ms| table.depend_on(now_ms, hold, inodes))? && is_shallow)
    }

    /// Removes the request for a hold from a creation that cannot get one. The mount learns that
    /// from the answer.
    pub(crate) fn prepare_hold(&self, change: &mut ChangeRequest) -> Result<()> {
        let session = change.session;
        // A rename may move held inodes below other directories.
        let moving = match change.op {
            NamespaceOp::Rename { .. } => self.leases(|table, _| table.epoch_of(session))?,
            _ => None,
        };
        let Some(epoch) = change.hold.or(moving) else {
            return Ok(());
        };
        for parent in change.op.parents() {
            // A change that its mount has already shown to a program was made under the hold.
            if !self.note_dependencies(Hold { session, epoch }, parent)? && change.shown.is_none() {
                change.hold = None;
            }
        }
        Ok(())
    }

    /// Wakes the requests that wait for a hold, or for the locks of a file.
    pub(crate) fn note_returned(&self, session: SessionId, inodes: &[InodeId]) {
        let _ = self.leases(|table, _| table.holds_returned(session, inodes));
    }

    /// Recalls a hold that is in the way of reads. A listing recalls all its entries at once, since
    /// each return takes a round of consensus.
    pub(crate) async fn recall_for_reads(
        &self,
        (hold, inode): (Hold, InodeId),
        reads: &[NamespaceRead],
        until: Instant,
    ) -> Result<()> {
        let mut inodes = vec![inode];
        // Whether a user may list a held directory is known only after its return.
        let is_entry = reads.iter().all(|read| read.subject() != inode);
        if is_entry && reads.iter().any(NamespaceRead::is_long) {
            let reads = reads.to_vec();
            let find = move |state: &AppliedState| state.held_among(hold, &listed(state, hold.session, &reads));
            inodes.extend(self.blocking(find).await?.into_iter().filter(|&other| other != inode));
        }
        self.recall_holds(hold, Some((inodes, Access::Read)), until).await
    }

    /// Waits until the session has returned these inodes, or with `None` released the epoch. Takes
    /// the epoch from a mount that does not do that in time.
    pub(crate) async fn recall_holds(
        &self,
        hold: Hold,
        wanted: Option<(Vec<InodeId>, Access)>,
        until: Instant,
    ) -> Result<()> {
        let mut returned = self.caching.forgotten.subscribe();
        loop {
            let wait = match &wanted {
                None if !self.state.is_held(hold)? => return Ok(()),
                None => self.leases(|table, now_ms| table.recall_epoch(now_ms, hold))?,
                Some((inodes, access)) => {
                    let held = self.state.held_among(hold, inodes)?;
                    if held.is_empty() {
                        self.note_returned(hold.session, inodes);
                        return Ok(());
                    }
                    self.leases(|table, now_ms| table.recall_holds(now_ms, hold, &held, *access))?
                }
            };
            let HoldWait::Wait { longest_ms } = wait else {
                return self.take(hold, until).await;
            };
            self.caching.wake();
            let now = Instant::now();
            if now >= until {
                // Not a timeout: the client would take this leader for dead.
                return Err(RequestError::Held(hold.session).into());
            }
            let next = until.min(now + Duration::from_millis(longest_ms));
            let _ = tokio::time::timeout_at(next, returned.changed()).await;
        }
    }

    async fn take(&self, hold: Hold, until: Instant) -> Result<()> {
        warn!(
            session = hold.session.0,
            "the mount of this session did not give up what it holds in time; it is taken. Names that it made may \
             come late, and so may changes of what nobody else has changed"
        );
        // First, since a writer that waits for the hold may go on before this task does.
        self.leases(|table, now_ms| table.lapse(now_ms, hold.session))?;
        let left = until.saturating_duration_since(Instant::now());
        self.propose(CommandKind::Release(hold), left).await?;
        self.silences.note(self.user_of(hold.session));
        self.note_returned(hold.session, &[]);
        Ok(())
    }
}
