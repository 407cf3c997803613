//! Leases of mounts: changes wait here until no other mount answers from its cache about what they
//! affect, and reads of a file until no other mount has buffered writes to it. The rules are in
//! `dfs_lease`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::confined::ConfinedHost;
use dfs_common::wire::lease::{
    Grant, LeaseKind, RecallQuestion, Recalls, WRITE_LEASES_TOGETHER, WriteGrant, WriteLeaseRequest,
};
use dfs_common::wire::meta::ChangeRequest;
use dfs_common::wire::namespace::{
    Attributes, FileKind, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, StatFs,
};
use dfs_common::{AccessEpoch, ErrorCode, Hold, InodeId, Result, SessionId, UserId, ValidName, VolumeId};
use dfs_lease::{Access, Claim, LeaseTable, ReadMark, ToWrite};
use dfs_namespace::Obstacle;
use dfs_namespace::command::{CommandKind, Outcome};
use dfs_tasks::trace;
use tokio::runtime::Handle;
use tokio::time::Instant;
use tracing::warn;

use crate::service::ask::Ask;
use crate::service::clock::Moment;
use crate::service::files::sessions::{self, Mount};
use crate::service::request_error::RequestError;
use crate::service::shared::{Shared, not_leader, unexpected};

/// Longest wait of one request for recalls. Mounts ask again.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// Files whose attributes come with a grant of write leases.
const PRESENT_MAX: usize = 64;

/// Deadline of one attempt to find out whether a change is over.
const PROPOSE_TIME: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(100);

/// A change or a read that may take place. Until this is dropped, nobody is granted a lease that
/// would be in its way.
pub(crate) struct ClaimGuard {
    shared: Arc<Shared>,
    claim: Option<Claim>,
    /// The change was proposed, and nobody knows whether it is still to be applied.
    in_doubt: bool,
}

/// How a change of the namespace ended.
pub(crate) struct ChangeOutcome {
    pub(crate) outcome: Result<NamespaceChange>,
    /// Every inode whose names or attributes it affected too.
    pub(crate) affected: Vec<InodeId>,
    /// For [`Shared::grant`] of what the answer describes.
    pub(crate) since: Option<ReadMark>,
}

impl ClaimGuard {
    /// Applies the change that this claim is for, and ends it. See [`LeaseTable::end`].
    pub(crate) async fn propose(mut self, kind: CommandKind, until: Instant) -> Result<(Outcome, Option<ReadMark>)> {
        let left = until.saturating_duration_since(Instant::now());
        self.in_doubt = true;
        let outcome = self.shared.propose(kind, left).await?;
        Ok((outcome, self.claim.take().and_then(|claim| self.shared.end(&claim))))
    }
}

impl Drop for ClaimGuard {
    fn drop(&mut self) {
        let Some(claim) = self.claim.take() else { return };
        let shared = Arc::clone(&self.shared);
        match Handle::try_current() {
            Ok(runtime) if self.in_doubt => {
                runtime.spawn(async move { shared.end_after_others(claim).await });
            }
            _ => drop(shared.end(&claim)),
        }
    }
}

impl Shared {
    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now().since(Moment::from_ms(0))
    }

    /// The sessions that may use the inode at this path without asking. `None`: there is none.
    pub(crate) fn leases_at(&self, top: InodeId, path: &[ValidName]) -> Result<Option<Vec<(SessionId, LeaseKind)>>> {
        let Some((inode, holder)) = self.state.locate(top, path)? else {
            return Ok(None);
        };
        let users = self.leases(|table, _| table.users(inode))?.into_iter();
        let kind = |is_writer| if is_writer { LeaseKind::Write } else { LeaseKind::Cache };
        let mut found: Vec<_> = users.map(|(session, is_writer)| (session, kind(is_writer))).collect();
        found.extend(holder.map(|session| (session, LeaseKind::Hold)));
        self.leases(|table, _| found.extend(table.runners(inode).map(|session| (session, LeaseKind::Program))))?;
        found.sort_unstable();
        Ok(Some(found))
    }

    /// See [`LeaseTable::is_shared`].
    pub(crate) fn is_shared(&self, inode: InodeId) -> Result<bool> {
        self.leases(|table, now_ms| table.is_shared(now_ms, inode))
    }

    /// How many inodes this session may cache.
    pub(crate) fn cached_by(&self, session: SessionId) -> Result<u64> {
        self.leases(|table, _| table.cached_by(session) as u64)
    }

    /// Runs `work` on the lease table of the present term.
    pub(crate) fn leases<T>(&self, work: impl FnOnce(&mut LeaseTable, u64) -> T) -> Result<T> {
        let leadership = *self.consensus.leadership().borrow();
        if !leadership.is_self {
            return Err(not_leader());
        }
        let now_ms = self.now_ms();
        let mut table = self.caching.table.lock();
        if table.as_ref().is_none_or(|table| table.term() < leadership.term) {
            let live = self.state.sessions()?.into_iter().map(|info| info.session);
            *table = Some(LeaseTable::new(leadership.term, now_ms, live));
        }
        match table.as_mut() {
            Some(table) if table.term() == leadership.term => Ok(self.following(table, |table| work(table, now_ms))),
            _ => Err(not_leader()),
        }
    }

    /// Wakes callers that wait for the table, if it changed in their favour.
    fn following<T>(&self, table: &mut LeaseTable, work: impl FnOnce(&mut LeaseTable) -> T) -> T {
        let before = table.forgotten();
        let result = work(table);
        if table.forgotten() > before {
            self.caching.forgotten.send_modify(|count| *count += 1);
        }
        result
    }

    fn end(&self, claim: &Claim) -> Option<ReadMark> {
        let now_ms = self.now_ms();
        let mut table = self.caching.table.lock();
        self.following(table.as_mut()?, |table| table.end(now_ms, claim))
    }

    /// Ends a change that may still be applied. When a later command is applied, this one has been
    /// applied or never will be.
    async fn end_after_others(&self, claim: Claim) {
        self.settle().await;
        while self.byzantine.is_none() && self.leases(|table, _| table.term() == claim.term()).unwrap_or(false) {
            let nothing = CommandKind::Cluster(Vec::new());
            if self.propose(nothing, PROPOSE_TIME).await.is_ok() {
                break;
            }
            tokio::time::sleep(PAUSE).await;
        }
        let _ = self.end(&claim);
    }

    /// Applies a command once no other session answers from its cache about these inodes. Removes
    /// what is in its way. Returns the moment for [`Shared::grant`] too.
    pub(crate) async fn propose_claimed(
        self: &Arc<Self>,
        kind: CommandKind,
        by: SessionId,
        inodes: &[InodeId],
        until: Instant,
    ) -> Result<(Outcome, Option<ReadMark>)> {
        loop {
            let claim = self.claim(by, Access::Change, inodes, until).await?;
            let (outcome, since) = claim.propose(kind.clone(), until).await?;
            match outcome {
                Outcome::Obstructed(obstacle) => self.clear(obstacle, until).await?,
                outcome => return Ok((outcome, since)),
            }
        }
    }

    /// Recalls what other sessions have that is in the way of this access, and waits until they
    /// have returned it or their leases are over.
    pub(crate) async fn claim(
        self: &Arc<Self>,
        by: SessionId,
        access: Access,
        inodes: &[InodeId],
        until: Instant,
    ) -> Result<ClaimGuard> {
        let claim = self.leases(|table, now_ms| table.begin(now_ms, by, access, inodes.iter().copied()))?;
        if claim.disturbs() {
            self.caching.wake();
        }
        let claimed = ClaimGuard {
            shared: Arc::clone(self),
            claim: Some(claim),
            in_doubt: false,
        };
        self.wait(&claimed, until, |_, _, _| Some(())).await?;
        Ok(claimed)
    }

    /// Waits until nothing is in the way of this access and `then` has an answer.
    async fn wait<T>(
        &self,
        claimed: &ClaimGuard,
        until: Instant,
        then: impl Fn(&mut LeaseTable, u64, &Claim) -> Option<T>,
    ) -> Result<T> {
        let claim = claimed.claim.as_ref().ok_or_else(not_leader)?;
        let mut forgotten = self.caching.forgotten.subscribe();
        loop {
            let (wait, answer) = self
                .leases(|table, now_ms| {
                    if table.term() != claim.term() {
                        return None;
                    }
                    let wait = table.wait(now_ms, claim);
                    let answer = match wait.longest_ms {
                        None => then(table, now_ms, claim),
                        Some(_) => None,
                    };
                    Some((wait, answer))
                })?
                .ok_or_else(not_leader)?;
            if wait.recalls {
                self.caching.wake();
            }
            for session in wait.silent {
                warn!(
                    session = session.0,
                    "the mount of this session did not answer a recall before its leases expired"
                );
                self.silences.note(self.user_of(session));
            }
            for session in wait.overdue {
                let shared = Arc::clone(&claimed.shared);
                if self.user_of(session).is_some() {
                    dfs_tasks::spawn(trace::follow(async move { shared.end_overdue(session).await }));
                }
            }
            if let Some(answer) = answer {
                return Ok(answer);
            }
            let now = Instant::now();
            if now >= until {
                return Err(RequestError::InUse.into());
            }
            let longest = wait.longest_ms.map_or(WAIT_MAX, Duration::from_millis);
            let _ = tokio::time::timeout_at(until.min(now + longest), forgotten.changed()).await;
        }
    }

    pub(crate) fn user_of(&self, session: SessionId) -> Option<UserId> {
        self.state.owner_of(session).ok().flatten().and_then(UserId::of)
    }

    /// A user's machine may answer every recall and still keep a write lease.
    async fn end_overdue(&self, session: SessionId) {
        warn!(
            session = session.0,
            "a user's mount did not return a write lease in time, so its session ends"
        );
        if let Err(error) = sessions::end(self, session, Mount::MayRun, PROPOSE_TIME).await {
            warn!(session = session.0, %error, "the session did not end; this is tried again when another mount needs the file");
        }
    }

    /// See [`LeaseTable::forget_earlier`].
    pub(crate) fn forget_earlier_leases(&self, session: SessionId) -> Result<()> {
        self.leases(|table, _| table.forget_earlier(session))
    }

    /// Waits until no other session has buffered writes to these files. `None` if none had any, so
    /// that what was read of them before is true.
    pub(crate) async fn claim_written(
        self: &Arc<Self>,
        by: SessionId,
        files: Vec<InodeId>,
        until: Instant,
    ) -> Result<Option<ClaimGuard>> {
        let written = self.leases(|table, _| table.written_by_others(by, files))?;
        if written.is_empty() {
            return Ok(None);
        }
        self.claim(by, Access::Read, &written, until).await.map(Some)
    }

    /// Marks the files in listings that other sessions write to: their attributes are as they were
    /// before.
    pub(crate) fn mark_written(&self, by: SessionId, answers: &mut [Result<NamespaceAnswer>]) -> Result<()> {
        for answer in answers {
            let Ok(NamespaceAnswer::Directory { entries, .. }) = answer else {
                continue;
            };
            let files = entries
                .iter()
                .filter(|entry| entry.attributes.kind == FileKind::Regular);
            let inodes = files.map(|entry| entry.attributes.inode);
            let written: BTreeSet<InodeId> =
                self.leases(|table, _| table.written_by_others(by, inodes).into_iter().collect())?;
            for entry in entries
                .iter_mut()
                .filter(|entry| written.contains(&entry.attributes.inode))
            {
                entry.attributes.change = 0;
            }
        }
        Ok(())
    }

    /// Waits until no other session holds these files. A session that gives up a hold has the write
    /// lease on each file that it has written to and not written back.
    async fn outwait_holds(self: &Arc<Self>, by: SessionId, files: &[InodeId], until: Instant) -> Result<()> {
        for &inode in files {
            let reads = [NamespaceRead::GetAttributes { inode }];
            while let Err(obstacle) = self.state.read(by, &reads, StatFs::default()) {
                self.clear(obstacle, until).await?;
            }
        }
        Ok(())
    }

    /// Takes back write leases, then grants others. `None` if the session wants none, or has to
    /// begin another run of leases first.
    pub(crate) async fn write_lease(
        self: &Arc<Self>,
        request: WriteLeaseRequest,
        time: Duration,
    ) -> Result<Option<WriteGrant>> {
        let until = Instant::now() + time;
        check_count(request.wanted.len() + request.returned.len())?;
        if !request.returned.is_empty() {
            self.leases(|table, _| table.returned(&request))?;
        }
        if request.wanted.is_empty() || !self.leases(|table, _| table.is_current(&request))? {
            return Ok(None);
        }
        let volumes = request.wanted.iter().map(|&inode| self.state.volume_of(inode));
        for volume in volumes.collect::<Result<BTreeSet<_>, _>>()?.into_iter().flatten() {
            self.admit_writer(request.session, volume).await?;
        }
        self.outwait_holds(request.session, &request.wanted, until).await?;
        let claimed = self
            .claim(request.session, Access::Write, &request.wanted, until)
            .await?;
        // Somebody may have got a hold in the meantime. From now on nobody can.
        self.outwait_holds(request.session, &request.wanted, until).await?;
        let granted = self
            .wait(&claimed, until, |table, now_ms, claim| {
                match table.grant_to_write(now_ms, claim, &request) {
                    ToWrite::Granted { number, after_silence } => Some(Some((number, after_silence))),
                    ToWrite::Refused => Some(None),
                    ToWrite::Later => None,
                }
            })
            .await?;
        let Some((number, after_silence)) = granted else {
            return Ok(None);
        };
        // The request may have waited for a change that takes the permission away.
        if let [inode] = request.wanted[..]
            && self.user_of(request.session).is_some()
            && let Ok(capability) = self.state.capability(request.session, inode)
            && !capability?.write
        {
            return Err(ErrorCode::AccessDenied.into());
        }
        let known = &request.wanted[..request.wanted.len().min(PRESENT_MAX)];
        Ok(Some(WriteGrant {
            number,
            after_silence,
            present: self.present(request.session, known),
            open_elsewhere: self.open_elsewhere(request.session, &request.wanted).await?,
        }))
    }

    /// Those of these files that other mounts may have open. To be asked after their leases were
    /// recalled: a mount reports an open file before it gives up its last right to it.
    async fn open_elsewhere(&self, by: SessionId, files: &[InodeId]) -> Result<Vec<InodeId>> {
        if self.leases(|table, _| table.is_alone(by))? {
            return Ok(Vec::new());
        }
        let openers = self.ask(|reply| Ask::Openers(files.to_vec(), reply)).await?;
        let shared = files.iter().zip(openers);
        let shared = shared.filter(|(_, openers)| openers.iter().any(|&session| session != by));
        Ok(shared.map(|(&inode, _)| inode).collect())
    }

    /// Notes in which volumes the session may open files from now on.
    pub(crate) fn note_volumes<'a>(&self, session: SessionId, shown: impl IntoIterator<Item = &'a Attributes>) {
        let files = shown.into_iter().filter(|it| it.kind == FileKind::Regular);
        let mut volumes = files
            .map(|file| file.volume)
            .filter(|&volume| volume != VolumeId::DEFAULT)
            .peekable();
        if volumes.peek().is_some() {
            let _ = self.leases(|table, _| table.note_volumes(session, volumes));
        }
    }

    /// Makes a change of the namespace.
    pub(crate) async fn change(self: &Arc<Self>, change: ChangeRequest, until: Instant) -> Result<ChangeOutcome> {
        let (session, op) = (change.session, change.op.clone());
        let mut affected: Vec<InodeId> = op.parents().chain(op.subject()).collect();
        let named = if op.removes_names() {
            self.named(session, &op, until).await?
        } else {
            Vec::new()
        };
        affected.extend(&named);
        self.keep_holds_shallow(session, &op, &named, until).await?;
        let _restricting = match self.restriction(session, &op, &named) {
            Some(restriction) => Some(self.restrict(session, restriction).await?),
            None => None,
        };
        let mut claimed = affected.clone();
        // For chmod and chown, a kernel believes the owner that came with the file's name. A recall
        // of both the file and its directory ends that name.
        if let NamespaceOp::SetAttributes { inode, set, .. } = &op
            && set.uid.is_some()
        {
            claimed.extend(self.state.above(*inode)?.filter(|above| above != inode));
        }
        let command = CommandKind::CheckedChange(change);
        let before = self.reading()?;
        let (outcome, mut since) = match self.propose_claimed(command, session, &claimed, until).await? {
            (Outcome::Change(outcome), since) => (outcome, since),
            (other, _) => return Err(unexpected(&other)),
        };
        if let Ok(made) = &outcome {
            // The names may have led to other inodes by then.
            let mut late: Vec<InodeId> = unlinked(made).into_iter().collect();
            if let NamespaceChange::Renamed { .. } = made {
                late.extend(self.named(session, &op, until).await?);
            }
            late.retain(|inode| !affected.contains(inode));
            if !late.is_empty() {
                drop(self.claim(session, Access::Change, &late, until).await?);
                affected.extend(late);
            }
            if let NamespaceChange::Entry {
                attributes, created, ..
            } = made
            {
                affected.push(attributes.inode);
                self.note_volumes(session, [attributes]);
                // A new file is leased even if its directory is busy, so that its open needs no
                // report.
                since = since.or(created.then_some(before));
            }
        }
        Ok(ChangeOutcome {
            outcome,
            affected,
            since,
        })
    }

    /// The inodes that the names in this change lead to now.
    async fn named(self: &Arc<Self>, by: SessionId, op: &NamespaceOp, until: Instant) -> Result<Vec<InodeId>> {
        let mut inodes = Vec::new();
        for (parent, name) in op.names() {
            let name = name.clone();
            let lookup = [NamespaceRead::Lookup { parent, name }];
            loop {
                match self.state.read(by, &lookup, StatFs::default()) {
                    Ok(answers) => {
                        inodes.extend(answers.iter().filter_map(inode_of));
                        break;
                    }
                    // Its length does not matter here.
                    Err(Obstacle::Growing(growing)) => {
                        inodes.push(growing.inode);
                        break;
                    }
                    // The change itself would meet it too.
                    Err(obstacle) => self.clear(obstacle, until).await?,
                }
            }
        }
        Ok(inodes)
    }

    /// The present attributes of these inodes, without those that cannot be read at once.
    pub(crate) fn present(&self, session: SessionId, inodes: &[InodeId]) -> Vec<Attributes> {
        let inodes: BTreeSet<InodeId> = inodes.iter().copied().collect();
        let read = |inode| {
            let reads = [NamespaceRead::GetAttributes { inode }];
            match self.state.read(session, &reads, StatFs::default()).ok()?.pop()? {
                Ok(NamespaceAnswer::Attributes(attributes)) => Some(attributes),
                _ => None,
            }
        };
        inodes.into_iter().filter_map(read).collect()
    }

    /// A mark for [`Shared::grant`]. Take it before you read the state.
    pub(crate) fn reading(&self) -> Result<ReadMark> {
        self.leases(|table, _| table.reading())
    }

    pub(crate) fn grant(
        &self,
        session: SessionId,
        since: ReadMark,
        inodes: impl IntoIterator<Item = InodeId>,
    ) -> Option<Grant> {
        if self.silences.are_many() && self.silences.distrust(self.user_of(session)) {
            return None;
        }
        let grant = self.leases(|table, now_ms| table.grant(now_ms, session, since, inodes));
        grant.ok().flatten()
    }

    /// Renews a session's leases. Waits for a recall, up to `time` or as long as the session wants.
    pub(crate) async fn recalls(&self, question: RecallQuestion, time: Duration) -> Result<Recalls> {
        let wait = Duration::from_millis(u64::from(question.wait_ms)).min(time);
        let session = question.session;
        check_count(question.writing.len())?;
        self.check_session(session)?;
        let mut leadership = self.consensus.leadership();
        self.leases(|table, _| table.hear(&question))?;
        let until = Instant::now() + wait.min(WAIT_MAX);
        while let Some(mut recalled) = self.leases(|table, _| self.caching.listen(table, session))? {
            tokio::select! {
                biased;
                _ = leadership.wait_for(|now| !now.is_self) => return Err(not_leader()),
                _ = recalled.changed() => {}
                () = tokio::time::sleep_until(until) => break,
            }
        }
        // The answer renews leases, so only a leader that has not been replaced may give it.
        let confirmed = self.confirm_leadership().await;
        // The session may have ended since the question came.
        self.check_session(session)?;
        confirmed?;
        let renews_holds = match question.holds {
            Some(epoch) => self.renew_holds(Hold { session, epoch })?,
            None => false,
        };
        let recalls = self.leases(|table, now_ms| table.answer(now_ms, session))?;
        Ok(Recalls {
            renews_holds,
            ..recalls
        })
    }

    fn check_session(&self, session: SessionId) -> Result<()> {
        if self.state.has_session(session)? {
            return Ok(());
        }
        Err(RequestError::Ended(session).into())
    }

    /// The mounts of users drop what they have cached, since they may know less from now on.
    pub(crate) fn renew_caches_of_users(&self) -> Result<()> {
        // No mode or list restricts a confined host, so a tenant's chmod costs others nothing.
        self.recall_from_users(|user| ConfinedHost::of(user).is_none(), LeaseTable::renew)
    }

    /// The mounts of users drop their capabilities from before this epoch.
    pub(crate) fn recall_capabilities(&self, epoch: AccessEpoch) -> Result<()> {
        self.recall_from_users(|_| true, |table, session| table.recall_capabilities(session, epoch))
    }

    fn recall_from_users(
        &self,
        concerns: fn(UserId) -> bool,
        recall: impl Fn(&mut LeaseTable, SessionId),
    ) -> Result<()> {
        let sessions = self.state.sessions()?.into_iter();
        let users: Vec<SessionId> = sessions
            .filter(|info| info.user.is_some_and(concerns))
            .map(|info| info.session)
            .collect();
        if users.is_empty() {
            return Ok(());
        }
        self.leases(|table, _| users.iter().for_each(|&session| recall(table, session)))?;
        self.caching.wake();
        Ok(())
    }

    /// These sessions have ended, and their mounts rely on nothing any more.
    pub(crate) fn end_leases(&self, sessions: &[SessionId]) {
        let _ = self.leases(|table, now_ms| sessions.iter().for_each(|&session| table.ended(now_ms, session)));
        self.caching.wake();
    }
}

/// # Errors
/// `BadMessage`: more files than one request may name.
pub(crate) fn check_count(files: usize) -> Result<()> {
    if files <= WRITE_LEASES_TOGETHER {
        return Ok(());
    }
    Err(RequestError::TooManyLeases(files).into())
}

fn inode_of(answer: &Result<NamespaceAnswer>) -> Option<InodeId> {
    match answer {
        Ok(NamespaceAnswer::Attributes(attributes)) => Some(attributes.inode),
        _ => None,
    }
}

/// The inode that lost a name by this change.
const fn unlinked(change: &NamespaceChange) -> Option<InodeId> {
    match change {
        NamespaceChange::Removed { inode, .. }
        | NamespaceChange::Renamed {
            replaced: Some((inode, _)),
        } => Some(*inode),
        _ => None,
    }
}
