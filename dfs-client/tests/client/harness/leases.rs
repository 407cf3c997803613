//! Leases as the leader grants them: the real lease table, and the waits for other sessions.

use std::time::Duration;

use dfs_common::wire::hold::{HELD_TOGETHER, HeldDirectory, HoldRequest};
use dfs_common::wire::lease::{
    Grant, LeasedAnswer, LeasedRequest, RecallQuestion, Recalls, WriteGrant, WriteLeaseRequest,
};
use dfs_common::wire::meta::{ChangeAnswer, ChangeRequest};
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, StatFs};
use dfs_common::{Error, ErrorCode, InodeId, Result, SessionId};
use dfs_lease::{Access, Claim, LeaseTable, ReadMark, ToWrite};
use dfs_namespace::command::{CommandKind, Outcome};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::cluster::Cluster;
use super::group::{OBSTACLE_TIME, asked, reported};

pub struct Caching {
    table: Mutex<LeaseTable>,
    /// Ticks when a session has something to drop, or has dropped something.
    moved: watch::Sender<u64>,
}

impl Default for Caching {
    fn default() -> Self {
        Self {
            table: Mutex::new(LeaseTable::new(1, 0, [])),
            moved: watch::Sender::new(0),
        }
    }
}

impl Cluster {
    fn tick(&self) {
        self.caching.moved.send_modify(|count| *count += 1);
    }

    pub async fn claim(&self, by: SessionId, access: Access, inodes: impl IntoIterator<Item = InodeId>) -> Claim {
        let claim = self.caching.table.lock().begin(self.now_ms(), by, access, inodes);
        self.tick();
        self.wait(&claim, |_, _| Some(())).await;
        claim
    }

    /// Waits until nothing is in the way of this access and `then` has an answer.
    async fn wait<T>(&self, claim: &Claim, then: impl Fn(&mut LeaseTable, u64) -> Option<T>) -> T {
        let mut moved = self.caching.moved.subscribe();
        loop {
            let (wait, answer) = {
                let (now_ms, mut table) = (self.now_ms(), self.caching.table.lock());
                let wait = table.wait(now_ms, claim);
                let answer = match wait.longest_ms {
                    None => then(&mut table, now_ms),
                    Some(_) => None,
                };
                (wait, answer)
            };
            if wait.recalls {
                self.tick();
                moved.mark_unchanged();
            }
            if let Some(answer) = answer {
                return answer;
            }
            let longest = Duration::from_millis(wait.longest_ms.unwrap_or(500));
            let _ = tokio::time::timeout(longest, moved.changed()).await;
        }
    }

    pub fn end(&self, claim: &Claim) {
        self.caching.table.lock().end(self.now_ms(), claim);
        self.tick();
    }

    pub async fn write_lease(&self, request: WriteLeaseRequest) -> Option<WriteGrant> {
        if !request.returned.is_empty() {
            self.caching.table.lock().returned(&request);
            self.tick();
        }
        if request.wanted.is_empty() {
            return None;
        }
        let until = Instant::now() + OBSTACLE_TIME;
        for &inode in &request.wanted {
            let reads = [NamespaceRead::GetAttributes { inode }];
            while let Err(obstacle) = self.state.read(request.session, &reads, StatFs::default()) {
                self.clear(obstacle, until).await.ok()?;
            }
        }
        let inodes = request.wanted.iter().copied();
        let claim = self.claim(request.session, Access::Write, inodes).await;
        let grant = self
            .wait(&claim, |table, now_ms| {
                match table.grant_to_write(now_ms, &claim, &request) {
                    ToWrite::Granted { number, after_silence } => Some(Some(WriteGrant {
                        number,
                        after_silence,
                        present: Vec::new(),
                        open_elsewhere: Vec::new(),
                    })),
                    ToWrite::Refused => Some(None),
                    ToWrite::Later => None,
                }
            })
            .await;
        self.end(&claim);
        grant
    }

    /// Applies a command once no other session caches these inodes.
    pub async fn propose_claimed(
        &self,
        kind: CommandKind,
        by: SessionId,
        inodes: impl IntoIterator<Item = InodeId>,
    ) -> Result<Outcome> {
        let claim = self.claim(by, Access::Change, inodes).await;
        let outcome = self.propose(kind).await;
        self.end(&claim);
        outcome
    }

    /// Lets a session hold an existing directory and files in it, as the leader does.
    pub async fn hold_existing(&self, request: HoldRequest) -> Result<Option<HeldDirectory>> {
        let HoldRequest {
            hold,
            directory,
            files: asked,
            others,
        } = request;
        let is_shared = |inode| {
            let mut table = self.caching.table.lock();
            table.is_shared(self.now_ms(), hold.session, inode)
        };
        if is_shared(directory) {
            return Ok(None);
        }
        let names = || self.state.names(directory, None, HELD_TOGETHER).unwrap();
        let mut found = self.state.find(directory, &asked).unwrap();
        if let Some(last) = asked.last().filter(|_| others > 0) {
            found.extend(self.state.names(directory, Some(last), others as usize + 1).unwrap());
        }
        let mut files: Vec<InodeId> = found.into_iter().map(|(_, inode)| inode).collect();
        files.sort_unstable();
        files.dedup();
        files.retain(|&inode| !is_shared(inode));
        let affected: Vec<_> = std::iter::once(directory).chain(files.iter().copied()).collect();
        let command = CommandKind::Hold { hold, directory, files };
        let Outcome::Held(mut held) = self.propose_claimed(command, hold.session, affected).await? else {
            panic!("the outcome of another command");
        };
        if held.is_empty() {
            return Ok(None);
        }
        let directory = held.remove(0);
        self.log(|| format!("{hold:?} covers directory {} and {} files", directory.inode, held.len()));
        // Some directories are taken for large ones.
        let is_complete = !directory.inode.0.is_multiple_of(3);
        let mut names = names();
        names.retain(|(_, inode)| is_complete || held.iter().any(|file| file.inode == *inode));
        let above = [NamespaceRead::Parent { inode: directory.inode }];
        let above = self.state.read(hold.session, &above, StatFs::default());
        let Ok([Ok(NamespaceAnswer::Parent(parent))]) = above.as_deref() else {
            return Ok(None);
        };
        Ok(Some(HeldDirectory {
            directory,
            parent: *parent,
            names,
            is_complete,
            files: held,
        }))
    }

    /// The outcome, and the inodes that the change affected.
    async fn change(&self, change: ChangeRequest) -> Result<(Result<NamespaceChange>, Vec<InodeId>)> {
        let (session, op) = (change.session, change.op.clone());
        let mut affected: Vec<InodeId> = op.parents().chain(op.subject()).collect();
        if matches!(op, NamespaceOp::Unlink { .. } | NamespaceOp::Rename { .. }) {
            for (parent, name) in op.names() {
                let name = name.clone();
                let (found, _) = self.read(session, &[NamespaceRead::Lookup { parent, name }]).await?;
                affected.extend(found.iter().filter_map(|answer| match answer {
                    Ok(NamespaceAnswer::Attributes(attributes)) => Some(attributes.inode),
                    _ => None,
                }));
            }
        }
        let kind = CommandKind::Change(change);
        let Outcome::Change(outcome) = self.propose_claimed(kind, session, affected.iter().copied()).await? else {
            panic!("the outcome of another command");
        };
        self.log(|| format!("   {session} {}: {}", asked(&op), reported(&outcome)));
        if self.state.counts().orphans > 0 {
            self.poke();
        }
        if let Ok(NamespaceChange::Entry { attributes, .. }) = &outcome {
            affected.push(attributes.inode);
        }
        affected.sort_unstable();
        affected.dedup();
        Ok((outcome, affected))
    }

    /// The answer to a change, with the attributes that it left.
    fn answer(&self, session: SessionId, outcome: Result<NamespaceChange>, affected: &[InodeId]) -> ChangeAnswer {
        let present = |&inode| {
            let reads = [NamespaceRead::GetAttributes { inode }];
            match self.state.read(session, &reads, StatFs::default()).ok()?.remove(0) {
                Ok(NamespaceAnswer::Attributes(attributes)) => Some(attributes),
                _ => None,
            }
        };
        let parents = affected.iter().filter_map(present).collect();
        ChangeAnswer { outcome, parents }
    }

    pub async fn plain_change(&self, change: ChangeRequest) -> Result<ChangeAnswer> {
        let session = change.session;
        let (outcome, affected) = self.change(change).await?;
        Ok(self.answer(session, outcome, &affected))
    }

    pub async fn read(
        &self,
        session: SessionId,
        reads: &[NamespaceRead],
    ) -> Result<(Vec<Result<NamespaceAnswer>>, ReadMark)> {
        let until = Instant::now() + OBSTACLE_TIME;
        let mut claims = Vec::new();
        let answers = loop {
            let mark = self.caching.table.lock().reading();
            match self.state.read(session, reads, StatFs::default()) {
                Ok(answers) => {
                    let files = dfs_lease::files(&answers);
                    let written = self.caching.table.lock().written_by_others(session, files);
                    if written.is_empty() {
                        break Ok((answers, mark));
                    }
                    claims.push(self.claim(session, Access::Read, written).await);
                }
                Err(obstacle) => {
                    if let Err(error) = self.clear(obstacle, until).await {
                        break Err(error);
                    }
                }
            }
        };
        for claim in &claims {
            self.end(claim);
        }
        answers
    }

    pub async fn leased(&self, request: LeasedRequest) -> Result<LeasedAnswer> {
        let grant = |session, mark, inodes: Vec<InodeId>| -> Option<Grant> {
            self.caching.table.lock().grant(self.now_ms(), session, mark, inodes)
        };
        match request {
            LeasedRequest::Read { session, reads } => {
                let (answers, mark) = self.read(session, &reads).await?;
                let described = reads.iter().zip(&answers);
                let inodes = described.flat_map(|(read, answer)| dfs_lease::subjects(read, answer));
                let grant = grant(session, mark, inodes.collect());
                Ok(LeasedAnswer::Read { answers, grant })
            }
            LeasedRequest::Change(change) => {
                let session = change.session;
                let (outcome, touched) = self.change(change).await?;
                let mark = self.caching.table.lock().reading();
                let answer = self.answer(session, outcome, &touched);
                let grant = grant(session, mark, touched.clone());
                Ok(LeasedAnswer::Change { answer, grant, touched })
            }
        }
    }

    pub async fn recalls(&self, question: RecallQuestion) -> Result<Recalls> {
        let mut moved = self.caching.moved.subscribe();
        let session = question.session;
        self.check_session(session)?;
        self.caching.table.lock().hear(&question);
        self.tick();
        let wait = tokio::time::sleep(Duration::from_millis(u64::from(question.wait_ms)));
        tokio::pin!(wait);
        while !self.caching.table.lock().has_recalls(session) {
            tokio::select! {
                biased;
                _ = moved.changed() => {}
                () = &mut wait => break,
            }
        }
        self.check_session(session)?;
        Ok(self.caching.table.lock().answer(self.now_ms(), session))
    }

    fn check_session(&self, session: SessionId) -> Result<()> {
        if self.state.has_session(session).unwrap() {
            return Ok(());
        }
        Err(Error::new(
            ErrorCode::SessionExpired,
            format!("session {session} has ended"),
        ))
    }

    pub fn lapse(&self, session: SessionId) {
        self.caching.table.lock().lapse(self.now_ms(), session);
    }

    pub fn begin_term(&self) {
        let live = self.state.sessions().unwrap().into_iter().map(|info| info.session);
        let mut table = self.caching.table.lock();
        *table = LeaseTable::new(table.term() + 1, self.now_ms(), live);
    }

    pub fn end_leases(&self, session: SessionId) {
        self.caching.table.lock().ended(self.now_ms(), session);
        self.tick();
    }
}
