//! One pass over trees: finds the files that belong in another tier, and moves them in batches.

use std::collections::{BTreeMap, BTreeSet};

use dfs_client::Client;
use dfs_client::tiering::{MoveOutcome, Mover};
use dfs_common::wire::namespace::{Attributes, ENTRIES_MAX, FileKind, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::tiering::{PassTotals, Tiering, due_tier};
use dfs_common::{ErrorCode, InodeId, Result, Tier};
use futures_util::StreamExt;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::Serialize;

/// A file is marked as leaving while its batch runs, so a batch should not take long.
const BATCH_BYTES: u64 = 1 << 30;

/// While one batch waits for the reports of mounts, the others copy.
const BATCHES_AT_A_TIME: usize = 3;

/// Files that were not moved, and are named in the answer.
const LISTED_MAX: usize = 100;

/// A report has room for this much of an error.
const ERROR_MAX_BYTES: usize = 1_000;

#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct PassView {
    pub examined_files: u64,
    pub moved_files: u64,
    pub moved_bytes: u64,
    /// Files that were open for writing, or changed meanwhile. They stay where they are.
    pub busy_files: u64,
    pub failed_files: u64,
    /// The first files that were busy or have failed, each with the reason.
    pub problems: Vec<String>,
}

impl From<PassTotals> for PassView {
    fn from(totals: PassTotals) -> Self {
        Self {
            examined_files: totals.examined,
            moved_files: totals.moved,
            moved_bytes: totals.moved_bytes,
            busy_files: totals.busy,
            failed_files: totals.failed,
            problems: totals.last_error.into_iter().collect(),
        }
    }
}

struct Candidate {
    path: String,
    inode: InodeId,
    tier: Tier,
    bytes: u64,
}

/// The tier in which a file belongs. `None`: it stays.
pub(super) type Choice<'a> = &'a dyn Fn(&Attributes) -> Option<Tier>;

pub(super) struct Pass<'a> {
    client: &'a Client,
    pub(super) mover: Mover,
    /// How often a busy file is tried.
    attempts: usize,
    totals: Mutex<(PassTotals, Vec<String>)>,
    /// Files with several names, which the first rule that finds them decides about.
    linked: Mutex<BTreeSet<InodeId>>,
}

/// The batches of one walk.
struct Batches<'a> {
    pass: &'a Pass<'a>,
    next: Vec<Candidate>,
    running: FuturesUnordered<LocalBoxFuture<'a, ()>>,
}

impl Batches<'_> {
    async fn add(&mut self, file: Candidate) {
        self.next.push(file);
        if self.next.len() >= Mover::BATCH_MAX || self.next.iter().map(|it| it.bytes).sum::<u64>() >= BATCH_BYTES {
            self.start(BATCHES_AT_A_TIME - 1).await;
        }
    }

    /// Starts the next batch, and waits until at most so many run.
    async fn start(&mut self, running: usize) {
        self.running
            .push(Box::pin(self.pass.move_batch(std::mem::take(&mut self.next))));
        while self.running.len() > running {
            self.running.next().await;
        }
    }

    /// Lets the batches go on during other work.
    async fn beside<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                biased;
                done = &mut work => return done,
                Some(()) = self.running.next() => {}
            }
        }
    }
}

impl<'a> Pass<'a> {
    pub(super) fn new(client: &'a Client, attempts: usize) -> Self {
        Self {
            client,
            mover: Mover::new(client.clone()),
            attempts,
            totals: Mutex::default(),
            linked: Mutex::default(),
        }
    }

    pub(super) fn totals(&self) -> PassTotals {
        self.totals.lock().0.clone()
    }

    pub(super) fn view(&self) -> PassView {
        let (totals, problems) = self.totals.lock().clone();
        PassView {
            problems,
            ..totals.into()
        }
    }

    fn note(&self, path: &str, bytes: u64, outcome: MoveOutcome) {
        let (totals, problems) = &mut *self.totals.lock();
        let problem = match outcome {
            MoveOutcome::Needless => return,
            MoveOutcome::Moved => {
                (totals.moved, totals.moved_bytes) = (totals.moved + 1, totals.moved_bytes + bytes);
                return;
            }
            MoveOutcome::Busy(why) => {
                totals.busy += 1;
                format!("{path}: {why}")
            }
            MoveOutcome::Failed(error) => {
                let problem = format!("{path}: {}", error.detail);
                totals.failed += 1;
                totals.last_error = Some(
                    problem[problem.ceil_char_boundary(problem.len().saturating_sub(ERROR_MAX_BYTES))..].to_owned(),
                );
                problem
            }
        };
        problems.extend((problems.len() < LISTED_MAX).then_some(problem));
    }

    async fn move_batch(&self, mut files: Vec<Candidate>) {
        for left in (0..self.attempts).rev() {
            let wanted: Vec<_> = files.iter().map(|it| (it.inode, it.tier)).collect();
            let outcomes = self.mover.move_files(&wanted).await;
            for (file, outcome) in std::mem::take(&mut files).into_iter().zip(outcomes) {
                match outcome {
                    MoveOutcome::Busy(_) if left > 0 => files.push(file),
                    outcome => self.note(&file.path, file.bytes, outcome),
                }
            }
        }
    }

    fn candidate(&self, file: &Attributes, path: impl FnOnce() -> String, choose: Choice<'_>) -> Option<Candidate> {
        file.file.as_ref()?;
        if file.nlink > 1 && !self.linked.lock().insert(file.inode) {
            return None;
        }
        self.totals.lock().0.examined += 1;
        let tier = choose(file).filter(|&tier| !self.mover.is_settled(file, tier))?;
        Some(Candidate {
            path: path(),
            inode: file.inode,
            tier,
            bytes: file.length_bytes,
        })
    }

    /// Moves a file, or the files below a directory. It does not enter the directories in `except`.
    pub(super) async fn over(
        &'a self,
        (top, path): (&Attributes, &str),
        except: &BTreeSet<InodeId>,
        choose: Choice<'_>,
    ) {
        if path.split('/').any(|name| name.starts_with(dfs_client::UPLOADS)) {
            return self.note(
                path,
                0,
                MoveOutcome::Busy("it belongs to an unfinished upload".to_owned()),
            );
        }
        let mut batches = Batches {
            pass: self,
            next: Vec::from_iter(self.candidate(top, || path.to_owned(), choose)),
            running: FuturesUnordered::new(),
        };
        let first = (top.inode, path.trim_end_matches('/').to_owned(), 0);
        let mut left = Vec::from_iter((top.kind == FileKind::Directory).then_some(first));
        while let Some((inode, path, cookie)) = left.pop() {
            let read = [NamespaceRead::ReadDirectory {
                inode,
                cookie,
                limit: ENTRIES_MAX as u32,
            }];
            let answer = batches.beside(self.client.read_uncached(&read)).await;
            let (entries, end) = match answer.and_then(|mut all| all.pop().transpose()) {
                Ok(Some(NamespaceAnswer::Directory { entries, end })) => (entries, end),
                Err(error) if !matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) => {
                    self.note(&path, 0, MoveOutcome::Failed(error));
                    continue;
                }
                _ => continue,
            };
            left.extend(
                entries
                    .last()
                    .filter(|_| !end)
                    .map(|last| (inode, path.clone(), last.cookie)),
            );
            for entry in entries {
                let (found, name) = (&entry.attributes, entry.name.as_bytes());
                let path = || format!("{path}/{}", String::from_utf8_lossy(name));
                // Gateways write to unfinished uploads without opening them.
                if found.kind == FileKind::Directory
                    && !except.contains(&found.inode)
                    && !name.starts_with(dfs_client::UPLOADS.as_bytes())
                {
                    left.push((found.inode, path(), 0));
                } else if let Some(file) = self.candidate(found, path, choose) {
                    batches.add(file).await;
                }
            }
        }
        batches.start(0).await;
    }

    /// Carries out all rules.
    pub(super) async fn by_rules(&'a self, tiering: &Tiering, paths: &BTreeMap<InodeId, String>) -> Result<()> {
        let directories = tiering.rules.keys().copied().collect();
        for (directory, rules) in &tiering.rules {
            let top = match self.client.attributes(*directory).await {
                Err(error) if matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) => continue,
                top => top?,
            };
            let choose = |file: &Attributes| {
                let age_ns = dfs_command::moment::now().nanos.saturating_sub(file.mtime.nanos);
                due_tier(rules, u64::try_from(age_ns).unwrap_or(0) / 1_000_000_000)
            };
            self.over(
                (&top, paths.get(directory).map_or("", String::as_str)),
                &directories,
                &choose,
            )
            .await;
        }
        Ok(())
    }
}
