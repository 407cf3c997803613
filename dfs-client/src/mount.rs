//! What all files of one mount share: session, chains, keys, budgets, and the table of open files.

pub(crate) mod allowances;
pub(crate) mod cached;
pub(crate) mod inline_limits;
pub(crate) mod prefetched;
pub(crate) mod read_ahead;
pub(crate) mod reason;
pub(crate) mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dfs_common::wire::callback::FileUse;
use dfs_common::wire::namespace::{Attributes, FileKind, NamespaceAnswer, NamespaceRead};
use dfs_common::{ChainId, FileHandleId, InodeId, Level, Result, SessionId};
use dfs_crypto::nonce::NonceSource;
use dfs_file::background::Background;
use dfs_file::budget::Budget;
use dfs_file::errseq::ErrorCursor;
use dfs_file::kernel_pages::KernelPages;
use dfs_file::opens::ClosedFile;
use dfs_file::pending::PendingChanges;
use dfs_file::state::FileCore;
use dfs_file::unsynced::{Durable, UnsyncedWrites};
use dfs_net::BoxFuture;
use lru::LruCache;
use parking_lot::Mutex;
use tokio::sync::{RwLock, Semaphore, watch};
use tokio::time::Instant;

use crate::chunks::Chunks;
use crate::lock_table::known::Locks;
use crate::lock_table::lockers::Lockers;
use crate::meta::Session;
use crate::meta::refusals::ReportedUpTo;
use crate::options::OpenMode;
use crate::programs::Programs;
use allowances::Allowances;
use read_ahead::Ahead;
use reason::Reason;
use state::FileState;

/// Files remembered after their last close: what the kernel may keep, and which chains need a sync.
const REMEMBERED: NonZeroUsize = NonZeroUsize::new(65_536).unwrap();

/// Written files whose attributes are remembered after their last close. An answer of the group can
/// hide a write only if more closes than this overtake it.
const JUST_WRITTEN: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();

/// How long a call waits for the group when the lease has run out. A machine that was suspended
/// gets an answer within this time, or its calls fail until it does.
const LEASE_PATIENCE: Duration = Duration::from_secs(2);

pub(crate) struct Bounds {
    pub(crate) deadline: Duration,
    pub(crate) file_in_flight_bytes: usize,
    pub(crate) dirty_bytes: usize,
    pub(crate) file_dirty_bytes: usize,
    pub(crate) read_level: Option<Level>,
    pub(crate) write_level: Option<Level>,
}

/// A cache above the mount, which serves the pages and lengths of open files without asking.
pub(crate) trait PageCache: Send + Sync {
    /// Writes back and drops the pages of a file, and takes the length if one is given. Returns
    /// whether a program depends on them.
    fn refresh<'a>(&'a self, mount: &'a Mount, inode: InodeId, length_bytes: Option<u64>) -> BoxFuture<'a, FileUse>;

    /// Writes back what programs have stored to their mappings of the file.
    fn collect_stores<'a>(&'a self, file: &'a Arc<FileState>, deadline: Instant) -> BoxFuture<'a, ()>;

    /// Makes the stores to mappings visible to other mounts, before a lock is handed over: those to
    /// `file`, and to every file that one of these processes has mapped or has just unmapped.
    fn publish_stores<'a>(
        &'a self,
        mount: &'a Mount,
        file: Option<InodeId>,
        processes: BTreeSet<u32>,
    ) -> BoxFuture<'a, ()>;

    /// A lock was taken, and its owner must not see older pages.
    fn catch_up<'a>(&'a self, mount: &'a Mount, file: &'a Arc<FileState>) -> BoxFuture<'a, ()>;

    /// The mount has lost leases, so it may have missed callbacks. Does not wait.
    fn leases_ended(self: Arc<Self>, mount: Arc<Mount>);

    /// Waits until the mount has heard of every close of this file that has returned.
    fn closes_arrived(&self, inode: InodeId) -> BoxFuture<'_, ()>;
}

pub(crate) struct Mount {
    pub(crate) session: Arc<Session>,
    pub(crate) chunks: Chunks,
    pub(crate) nonces: NonceSource,
    pub(crate) bounds: Bounds,
    pub(crate) in_flight: Semaphore,
    pub(crate) dirty_room: Semaphore,
    /// For writes that are acknowledged and not yet both synced and committed.
    pub(crate) kept_room: Arc<Budget>,
    pub(crate) ahead_room: Arc<Semaphore>,
    pub(crate) prefetched: Arc<prefetched::PrefetchCache>,
    pub(crate) files: Mutex<Files>,
    pub(crate) background: Mutex<Background>,
    pub(crate) locks: Locks,
    pub(crate) allowances: Allowances,
    pub(crate) inline_limits: inline_limits::InlineLimits,
    pub(crate) programs: Mutex<Programs>,
    pub(crate) pages: OnceLock<Arc<dyn PageCache>>,
    /// The kernel may still have pages from an earlier program.
    pub(crate) inherits_pages: std::sync::atomic::AtomicBool,
    pub(crate) kernel_pages: KernelPages,
    pub(crate) cache: OnceLock<cached::ChunkCache>,
    /// How often this mount has lost its leases or its holds.
    pub(crate) lapses: AtomicU64,
    pub(crate) numbers: AtomicU64,
    started: Instant,
}

pub(crate) struct Files {
    pub(crate) open: BTreeMap<InodeId, Arc<FileState>>,
    pub(crate) handles: BTreeMap<FileHandleId, Arc<Handle>>,
    closed: LruCache<InodeId, Closed>,
    /// The last attributes of written files that nobody has open, and the session that wrote them.
    just_written: LruCache<InodeId, (SessionId, Attributes)>,
    pub(crate) next_handle: u64,
    /// The value of `Session::mispredictions` at the last [`Mount::forget_foreseen`].
    mispredictions: u64,
}

impl Files {
    /// What replaces an answer that the group gave before the last commit of a file, and that
    /// arrives after the file was closed.
    fn newer_than(&self, answer: &Attributes, session: SessionId) -> Option<&Attributes> {
        let (writer, last) = self.just_written.peek(&answer.inode)?;
        // In a listing, 0 marks a file that is growing: that says nothing of the answer's age.
        (*writer == session && (1..last.change).contains(&answer.change)).then_some(last)
    }
}

/// What is remembered of a file that nobody has open.
struct Closed {
    file: ClosedFile,
    /// The level at which it was written.
    level: Level,
}

/// The errors that were reported through a handle: late writes that failed, and changes that the
/// group refused after this mount had acknowledged them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReportedErrors {
    pub(crate) late: ErrorCursor,
    pub(crate) refused: ReportedUpTo,
}

impl ReportedErrors {
    pub(crate) fn max(self, other: Self) -> Self {
        Self {
            late: self.late.max(other.late),
            refused: self.refused.max(other.refused),
        }
    }
}

/// One open handle of a file.
pub(crate) struct Handle {
    pub(crate) file: Arc<FileState>,
    pub(crate) mode: OpenMode,
    /// Which errors its fsyncs have reported.
    pub(crate) synced: Mutex<ReportedErrors>,
    /// Which errors its fsyncs or its closes have reported. If a process that inherited the
    /// descriptor closes it and gets an error, the next fsync of another process still fails.
    pub(crate) closed: Mutex<ReportedErrors>,
    /// Which late errors its writes have returned.
    pub(crate) seen_by_writes: Mutex<ErrorCursor>,
    pub(crate) ahead: Mutex<Ahead>,
    /// The file's `change` as of which the kernel's cache is valid, once the kernel has handled the
    /// open of this file. The first request through the handle proves that it has. If the process
    /// was killed before, there is no such request.
    voids: Mutex<Option<u64>>,
}

impl Handle {
    fn note_use(&self) {
        if let Some(change) = self.voids.lock().take() {
            self.file.inner.lock().note_pages_dropped(change);
        }
    }
}

/// An operation that uses a file's state. While it is in progress the file counts as open, even if
/// all handles are closed.
pub(crate) struct User {
    mount: Arc<Mount>,
    file: Arc<FileState>,
}

impl Drop for User {
    fn drop(&mut self) {
        self.mount.close(&self.file);
    }
}

impl Files {
    /// The unsynced writes on a chain of files that nobody has open.
    pub(crate) fn closed_on(&self, chain: ChainId) -> Vec<UnsyncedWrites> {
        let closed = self.closed.iter();
        closed
            .filter_map(|(_, closed)| closed.file.unsynced.on(chain))
            .collect()
    }

    /// Records that the writes of such files are durable, up to these numbers.
    pub(crate) fn drop_synced_of_closed(&mut self, durable: impl Fn(Level, ChainId) -> Durable) {
        for (_, closed) in &mut self.closed {
            let level = closed.level;
            closed.file.unsynced.drop_durable(|chain| durable(level, chain));
        }
    }
}

impl Mount {
    pub(crate) fn new(
        session: Arc<Session>,
        chunks: Chunks,
        nonces: NonceSource,
        bounds: Bounds,
        (in_flight_bytes, ahead_bytes, kept_bytes): (usize, usize, usize),
    ) -> Self {
        Self {
            session,
            chunks,
            nonces,
            in_flight: Semaphore::new(in_flight_bytes),
            dirty_room: Semaphore::new(bounds.dirty_bytes),
            bounds,
            kept_room: Arc::new(Budget::new(kept_bytes)),
            ahead_room: Arc::new(Semaphore::new(ahead_bytes)),
            prefetched: Arc::default(),
            files: Mutex::new(Files {
                open: BTreeMap::new(),
                handles: BTreeMap::new(),
                closed: LruCache::new(REMEMBERED),
                just_written: LruCache::new(JUST_WRITTEN),
                next_handle: 1,
                mispredictions: 0,
            }),
            background: Mutex::default(),
            locks: Locks::default(),
            allowances: Allowances::default(),
            inline_limits: inline_limits::InlineLimits::new(),
            programs: Mutex::default(),
            pages: OnceLock::new(),
            inherits_pages: false.into(),
            cache: OnceLock::new(),
            kernel_pages: KernelPages::default(),
            lapses: AtomicU64::new(0),
            numbers: AtomicU64::new(0),
            started: Instant::now(),
        }
    }

    pub(crate) fn deadline(&self) -> Instant {
        Instant::now() + self.bounds.deadline
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    pub(crate) async fn fetch_attributes(&self, inode: InodeId, deadline: Instant) -> Result<Attributes> {
        match self
            .session
            .ask(NamespaceRead::GetAttributes { inode }, deadline)
            .await?
        {
            NamespaceAnswer::Attributes(attributes) => Ok(attributes),
            _ => Err(Reason::AttributesMismatch.into()),
        }
    }

    /// The state of an inode that is open here.
    pub(crate) fn open_file(&self, inode: InodeId) -> Option<Arc<FileState>> {
        self.files.lock().open.get(&inode).cloned()
    }

    /// Combines the metadata's attributes with what only this mount knows, and remembers them.
    pub(crate) fn view(&self, attributes: Attributes) -> Attributes {
        if attributes.kind != FileKind::Regular {
            self.session.keys.note_volume(&attributes);
            return attributes;
        }
        let (session, mispredictions) = (self.session.id(), self.session.mispredictions());
        let files = self.files.lock();
        let Some(file) = files.open.get(&attributes.inode).cloned() else {
            // What was remembered before a change had another outcome may never have happened.
            let newer = files
                .newer_than(&attributes, session)
                .filter(|_| files.mispredictions == mispredictions);
            return newer.cloned().unwrap_or(attributes);
        };
        drop(files);
        let mut inner = file.inner.lock();
        inner.learn(&attributes);
        inner.view(&attributes)
    }

    /// Opens an inode whose attributes are fresh. `session.hold` must have been called before they
    /// were fetched. The `bool` is true if the kernel may keep what it has cached of the file.
    pub(crate) fn attach<'a>(
        &'a self,
        attributes: &'a Attributes,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<(Arc<FileState>, bool)>> {
        Box::pin(async move {
            let inode = attributes.inode;
            let data = attributes.file.as_ref().ok_or(match attributes.kind {
                FileKind::Directory => Reason::IsDirectory(inode),
                _ => Reason::NotRegular(inode),
            })?;
            data.layout.check()?;
            if attributes.rights.is_some_and(|may| !may.read && !may.write) && data.key.bytes.is_empty() {
                return Err(Reason::NoRights(inode).into());
            }
            let cipher = self.session.cipher(attributes, data, deadline).await?;
            let session = self.session.id();
            self.forget_foreseen();
            let mut files = self.files.lock();
            let known = files.open.get(&inode).cloned();
            let (known, earlier) = match known {
                Some(file) if file.session == session => (Some(file), None),
                earlier => (None, earlier),
            };
            let is_new = known.is_none();
            let file = if let Some(file) = known {
                file
            } else {
                let closed = files.closed.pop(&inode).map(|closed| closed.file);
                let newest = files.newer_than(attributes, session).unwrap_or(attributes);
                let lapses = self.lapses.load(Ordering::Acquire);
                let mut inner = FileCore::resume(newest.clone(), &data.layout, closed, session, lapses);
                if let Some(earlier) = earlier {
                    let mut before = earlier.inner.lock();
                    if before.errors().total() > 0 || !before.is_committed() {
                        self.kernel_pages.forget(inode, u64::MAX);
                    }
                    inner.inherit(&mut before, earlier.session);
                }
                let file = Arc::new(FileState {
                    volume: attributes.volume,
                    inode,
                    body: Mutex::new((data.data, data.layout)),
                    read_level: self.bounds.read_level.unwrap_or(attributes.policy.read),
                    write_level: self.bounds.write_level.unwrap_or(attributes.policy.write),
                    cipher,
                    session,
                    inner: Mutex::new(inner),
                    progress: watch::Sender::new(0),
                    gate: RwLock::new(()),

                    commit_turn: tokio::sync::Mutex::new(()),
                    committed_ms: AtomicU64::new(0),
                    lease_turn: tokio::sync::Mutex::new(()),
                    in_flight: Semaphore::new(self.bounds.file_in_flight_bytes),
                    dirty_room: Semaphore::new(self.bounds.file_dirty_bytes),
                    lockers: Lockers::default(),
                });
                files.open.insert(inode, Arc::clone(&file));
                file
            };
            let mut inner = file.inner.lock();
            let keep = if is_new {
                inner.open_first(attributes, session)
            } else {
                inner.open_again(attributes)
            };
            drop(inner);
            if !is_new {
                file.follow();
            }
            Ok((file, keep))
        })
    }

    /// Counts as an opener of the file until the result is dropped.
    pub(crate) fn using(self: &Arc<Self>, file: &Arc<FileState>) -> User {
        self.session.hold_new(file.inode);
        file.inner.lock().add_opener();
        User {
            mount: Arc::clone(self),
            file: Arc::clone(file),
        }
    }

    /// Removes an opener. If it was the last, the remaining work is done in the background.
    pub(crate) fn close(self: &Arc<Self>, file: &Arc<FileState>) {
        let is_gone = self.detach(file);
        let has_work = {
            let inner = file.inner.lock();
            inner.is_closed() && (!is_gone || inner.unannounced() != PendingChanges::Nothing)
        };
        if has_work {
            let (mount, file) = (Arc::clone(self), Arc::clone(file));
            dfs_tasks::spawn(async move { mount.finish(&file).await });
        }
    }

    /// Removes an opener. Returns `true` if it was the last and no work is left, so that the state
    /// is gone.
    pub(crate) fn detach(&self, file: &Arc<FileState>) -> bool {
        let last = file.inner.lock().remove_opener();
        self.session.let_go(file.inode);
        last && self.forget_if_idle(file)
    }

    /// Drops the state of a file that nobody has open and that has nothing unsent or unreported.
    pub(crate) fn forget_if_idle(&self, file: &Arc<FileState>) -> bool {
        let mut files = self.files.lock();
        let mut inner = file.inner.lock();
        if !inner.is_closed() || !inner.is_quiet() {
            return false;
        }
        if files
            .open
            .get(&file.inode)
            .is_some_and(|known| Arc::ptr_eq(known, file))
        {
            files.open.remove(&file.inode);
            if inner.errors().total() > 0 {
                self.kernel_pages.forget(file.inode, u64::MAX);
            }
            let closed = Closed {
                file: inner.retire(),
                level: file.write_level,
            };
            files.closed.put(file.inode, closed);
            if let Some(last) = inner.written() {
                files.just_written.put(file.inode, (file.session, last.clone()));
            }
        }
        true
    }

    /// Drops what this mount knows of files because of changes whose outcome at the group was not
    /// the one that it had shown.
    pub(crate) fn forget_foreseen(&self) {
        let mispredictions = self.session.mispredictions();
        let mut files = self.files.lock();
        if std::mem::replace(&mut files.mispredictions, mispredictions) == mispredictions {
            return;
        }
        files.just_written.clear();
        for (_, closed) in &mut files.closed {
            closed.file.doubt_pages();
        }
        for handle in files.handles.values() {
            *handle.voids.lock() = None;
        }
        for file in files.open.values() {
            file.inner.lock().forget_foreseen();
        }
    }

    /// `voids` is the file's `change`, if the kernel is told to drop what it has cached of the
    /// file.
    pub(crate) fn add_handle(&self, file: Arc<FileState>, mode: OpenMode, voids: Option<u64>) -> FileHandleId {
        let handle = self.new_handle(file, mode, voids);
        let mut files = self.files.lock();
        let id = FileHandleId(files.next_handle);
        files.next_handle += 1;
        files.handles.insert(id, handle);
        id
    }

    pub(crate) fn new_handle(&self, file: Arc<FileState>, mode: OpenMode, voids: Option<u64>) -> Arc<Handle> {
        let late = {
            let mut inner = file.inner.lock();
            inner.watch_mut().is_mappable |= mode.read && mode.write;
            inner.errors().sample()
        };
        let reported = ReportedErrors {
            late,
            refused: self.session.open_handle(file.inode),
        };
        Arc::new(Handle {
            file,
            mode,
            synced: Mutex::new(reported),
            closed: Mutex::new(reported),
            seen_by_writes: Mutex::new(reported.late),
            ahead: Mutex::new(Ahead::default()),
            voids: Mutex::new(voids),
        })
    }

    /// The handle, even if its session has ended.
    pub(crate) fn find_handle(&self, id: FileHandleId) -> Option<Arc<Handle>> {
        self.files.lock().handles.get(&id).cloned()
    }

    pub(crate) fn handle(&self, id: FileHandleId) -> Result<Arc<Handle>> {
        let handle = self.find_handle(id).ok_or(Reason::NoHandle(id))?;
        self.check_session(&handle.file)?;
        handle.note_use();
        Ok(handle)
    }

    /// The handle, once it is certain that the group still keeps the session that has the file
    /// open. Otherwise the file may have been removed, and a read would return a hole instead of
    /// its data.
    pub(crate) async fn leased_handle(&self, id: FileHandleId) -> Result<Arc<Handle>> {
        let handle = self.handle(id)?;
        self.check_lease(&handle.file).await?;
        Ok(handle)
    }

    /// Checks that the session that has the file open is alive. Waits a moment for the group to
    /// confirm it.
    pub(crate) async fn check_lease(&self, file: &FileState) -> Result<()> {
        if !self.session.is_leased() {
            self.session
                .leased(self.deadline().min(Instant::now() + LEASE_PATIENCE))
                .await?;
        }
        self.check_session(file)
    }

    pub(crate) fn check_session(&self, file: &FileState) -> Result<()> {
        if file.session == self.session.id() {
            return Ok(());
        }
        Err(Reason::OpenedBefore {
            inode: file.inode,
            session: file.session,
        }
        .into())
    }

    pub(crate) fn open_files(&self) -> Vec<Arc<FileState>> {
        self.open_files_where(|_| true)
    }

    /// `is_wanted` runs under the lock of the table, so it may only look at the file.
    pub(crate) fn open_files_where(&self, is_wanted: impl Fn(&FileState) -> bool) -> Vec<Arc<FileState>> {
        let files = self.files.lock();
        files.open.values().filter(|file| is_wanted(file)).cloned().collect()
    }

    /// The open files that have anything unsent or unreported.
    pub(crate) fn busy_files(&self) -> Vec<Arc<FileState>> {
        self.open_files_where(|file| !file.is_quiet())
    }
}
