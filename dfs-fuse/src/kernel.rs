//! Brings the kernel's cache up to date: names, attributes, and open files' pages and lengths.

use std::fs::File;
use std::ops::Range;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use dfs_client::{KernelCache, Refresh};
use dfs_common::{InodeId, ValidName};
use dfs_tasks::spawn_blocking;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::callers::UNSEEN;
use crate::open_files::{OpenFile, OpenFiles, Question};
use crate::recent::Recent;
use crate::{notifications, processes};

const EVERYTHING: Range<u64> = 0..u64::MAX;

/// How long a notification waits for a good moment, and in which steps.
const PATIENCE: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(1);

/// A notification about one page takes microseconds, unless that page is locked.
const ONE_PAGE: Duration = Duration::from_millis(2);

/// How long the kernel's queue is watched for a moment in which it is empty. Whatever was in it at
/// first has been read by then.
const QUEUE_PATIENCE: Duration = Duration::from_millis(50);

/// Far longer than a truncation takes that waits for no other one.
const TRUNCATION_PATIENCE: Duration = Duration::from_millis(400);

/// How often a read beyond the end waits for others. Other threads may never stop reading.
const EARLIER_READS: u32 = 16;

/// How long the reads that delay the report of a close are waited for.
const READS_PATIENCE: Duration = Duration::from_secs(2);

/// How many threads that have lately looked up names are remembered.
const LOOKUP_THREADS: usize = 32;

/// What is known once the mount exists.
#[derive(Debug)]
pub(crate) struct Device {
    /// Open as long as the mount is served.
    pub(crate) file: Weak<File>,
    /// Major and minor number of the mount.
    pub(crate) number: Option<(u32, u32)>,
    /// A notification about pages waits for requests to this mount. If the mount is killed
    /// meanwhile, somebody must abort them.
    pub(crate) may_wait: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Kernel {
    /// The inode where the mount begins. The kernel's number for it is 1.
    pub(crate) root: InodeId,
    device: OnceLock<Device>,
    threads: OnceLock<Vec<u32>>,
    /// Lookups that wait for the cluster. Nobody knows yet which files they are about.
    lookups: AtomicU32,
    /// Threads that got answers to lookups, each in the slot of its number.
    lookup_threads: [AtomicU32; LOOKUP_THREADS],
    /// The kernel has `FUSE_HAS_EXPIRE_ONLY`.
    pub(crate) expires_names: AtomicBool,
    /// It has `FUSE_DIRECT_IO_ALLOW_MMAP`.
    pub(crate) maps_direct_handles: AtomicBool,
    pub(crate) negotiated: OnceLock<crate::resumed::Negotiated>,
    pub(crate) files: Arc<OpenFiles>,
    pub(crate) recent: Arc<Recent>,
}

/// A lookup that waits for the cluster. To be dropped after its answer.
#[derive(Debug)]
pub(crate) struct Lookup(Arc<Kernel>);

impl Drop for Lookup {
    fn drop(&mut self) {
        self.0.lookups.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Kernel {
    pub(crate) fn new(root: InodeId) -> Self {
        Self {
            root,
            ..Self::default()
        }
    }

    pub(crate) fn connect(&self, device: Device) {
        let _ = self.device.set(device);
    }

    pub(crate) fn look_up(self: &Arc<Self>) -> Lookup {
        self.lookups.fetch_add(1, Ordering::AcqRel);
        Lookup(Arc::clone(self))
    }

    /// A lookup that confirms a cached name has no lock, so it can undo an expiry until it has run.
    pub(crate) fn note_lookup_by(&self, thread: u32) {
        self.lookup_threads[thread as usize % LOOKUP_THREADS].store(thread, Ordering::Release);
    }

    /// The kernel's number for an inode.
    fn number(&self, inode: InodeId) -> InodeId {
        if inode == self.root { InodeId::ROOT } else { inode }
    }

    fn device(&self) -> Option<Arc<File>> {
        self.device.get()?.file.upgrade()
    }

    /// The device, for notifications about pages.
    fn device_to_wait(&self) -> Option<Arc<File>> {
        self.device.get().filter(|device| device.may_wait)?.file.upgrade()
    }

    /// Drops the pages of these bytes. A page that a write keeps locked has no valid content, and
    /// is not waited for: that write may be waiting for the mount that waits for this.
    pub(crate) async fn drop_around_write(&self, (inode, file): (InodeId, &OpenFile), bytes: Range<u64>) {
        let Some(device) = self.device_to_wait() else { return };
        let drop_pages = |bytes: Range<u64>| {
            let device = Arc::clone(&device);
            move || notifications::drop_pages(&device, inode, bytes)
        };
        let mut attempts = JoinSet::new();
        let (mut avoided, mut last_seen) = (None, file.locked());
        let began = Instant::now();
        loop {
            // A write that is still there after a pause is waiting for something.
            let locked = file.locked();
            if attempts.is_empty() || (locked.is_some() && locked == last_seen && locked != avoided) {
                let page = locked.as_ref().map(|(page, _)| page.clone());
                let page = page.filter(|page| page.start < bytes.end && bytes.start < page.end);
                let parts = match &page {
                    Some(page) => [bytes.start..page.start, page.end..bytes.end],
                    None => [bytes.clone(), 0..0],
                };
                let (parts, page) = (parts.map(drop_pages), page.map(drop_pages));
                attempts.spawn(async move {
                    let _ = spawn_blocking(|| parts.into_iter().for_each(|part| part())).await;
                    if let Some(page) = page {
                        unless_locked(page, || true).await;
                    }
                });
                avoided.clone_from(&locked);
            }
            last_seen = locked;
            if timeout(PAUSE, attempts.join_next()).await.is_ok() || is_stuck(file, began) {
                return;
            }
        }
    }

    /// Waits until the requests that the kernel has queued have reached their handlers.
    async fn requests_arrived(&self) {
        self.requests_reached(|| self.threads.get_or_init(processes::fuse_threads).clone())
            .await;
    }

    async fn requests_reached(&self, threads: impl FnOnce() -> Vec<u32>) {
        let until = Instant::now() + QUEUE_PATIENCE;
        while self.device().is_some_and(|device| has_requests(&device)) && Instant::now() < until {
            sleep(PAUSE).await;
        }
        for thread in threads() {
            if Some(thread) != processes::own_thread() {
                processes::has_run(thread).await;
            }
        }
    }

    /// Holds back the answer to a read beyond the end, until its thread has read what lies before.
    /// The kernel would take that offset for the length, and ignore the read that has the true end.
    pub(crate) async fn wait_for_earlier_reads(&self, question: &Question, thread: u32) {
        for _ in 0..EARLIER_READS {
            while question.follows_a_read() {
                sleep(PAUSE).await;
            }
            // The thread may ask for another page only after that answer.
            let answered = question.others_answered();
            processes::has_run(thread).await;
            self.requests_arrived().await;
            if !question.follows_a_read() && question.others_answered() == answered {
                return;
            }
        }
    }

    async fn refresh_file(&self, inode: InodeId, what: Refresh) {
        let count = self.recent.changed();
        let (Some(device), Some(file)) = (self.device_to_wait(), self.files.get(inode)) else {
            return;
        };
        file.begin_refresh(count, what.length_bytes);
        // Reads have piled up while the program was replaced, and its threads may still be
        // starting.
        if file.is_inherited() {
            self.requests_reached(processes::fuse_threads).await;
        }
        let until = Instant::now() + PATIENCE;
        while file.is_busy() && Instant::now() < until {
            sleep(PAUSE).await;
        }
        let moment = file.take_moment(what.length_bytes);
        for thread in moment.threads {
            processes::has_run(thread).await;
        }
        // The pages go first: the last one has zeros beyond the old end.
        if what.drops_pages {
            file.note_notified();
            self.drop_around_write((inode, &file), EVERYTHING).await;
            file.note_notified();
        } else if moment.has_answers || self.lookups.load(Ordering::Acquire) > 0 {
            file.note_notified();
            notifications::drop_attributes(&device, inode);
        }
        if let Some(length_bytes) = what.length_bytes.filter(|&length_bytes| length_bytes > 0) {
            let is_locked = || {
                file.is_truncating()
                    || file
                        .locked()
                        .is_some_and(|(page, _)| page.contains(&(length_bytes - 1)))
            };
            let is_truncated = file.may_exceed(length_bytes);
            if !is_truncated {
                file.wait_for_readers().await;
            }
            let extend = move || {
                notifications::extend(&device, inode, length_bytes);
                // That leaves an empty last page. Read-ahead would skip it and ask for the next
                // one, and the kernel would take that offset for the end.
                if is_truncated {
                    notifications::drop_pages(&device, inode, length_bytes - 1..length_bytes);
                }
            };
            unless_locked(extend, is_locked).await;
        }
    }
}

/// Whether a drop of pages waits for this mount's truncation, and that for the truncation on
/// another mount for which the drop is made. The drop then ends in the background.
fn is_stuck(file: &OpenFile, began: Instant) -> bool {
    began.elapsed() > TRUNCATION_PATIENCE && file.is_truncating()
}

/// Sends a notification about one page, and waits for it unless a write seems to have that page.
async fn unless_locked(notify: impl FnOnce() + Send + 'static, may_be_locked: impl Fn() -> bool) {
    let (begins, has_begun) = oneshot::channel();
    let mut sent = spawn_blocking(move || {
        let _ = begins.send(());
        notify();
    });
    let _ = has_begun.await;
    while timeout(ONE_PAGE, &mut sent).await.is_err() && !may_be_locked() {}
}

fn has_requests(device: &File) -> bool {
    let mut watched = [PollFd::new(device, PollFlags::IN)];
    poll(&mut watched, Some(&Timespec::default())).is_ok() && watched[0].revents().contains(PollFlags::IN)
}

impl KernelCache for Kernel {
    fn drop_attributes(&self, inode: InodeId) -> bool {
        self.device()
            .is_some_and(|device| notifications::drop_attributes(&device, self.number(inode)))
    }

    fn can_expire_names(&self) -> bool {
        self.expires_names.load(Ordering::Acquire) && self.device.get().is_some_and(|device| device.may_wait)
    }

    fn expire_names(self: Arc<Self>, names: Vec<(InodeId, ValidName)>) -> Pin<Box<dyn Future<Output = bool> + Send>> {
        Box::pin(async move {
            let threads = self.lookup_threads.iter().map(|thread| thread.load(Ordering::Acquire));
            for thread in threads.filter(|&thread| thread != 0).collect::<Vec<_>>() {
                processes::has_run(thread).await;
            }
            let Some(device) = self.device_to_wait() else {
                return false;
            };
            let expire = move |(directory, name)| notifications::expire_name(&device, self.number(directory), &name);
            spawn_blocking(move || names.into_iter().all(expire))
                .await
                .unwrap_or(false)
        })
    }

    fn drop_pages(&self, inode: InodeId) {
        if let Some(device) = self.device_to_wait() {
            notifications::drop_pages(&device, inode, EVERYTHING);
        }
    }

    fn is_watched(&self, inode: InodeId) -> bool {
        self.files.get(inode).is_some() && self.device_to_wait().is_some()
    }

    fn refresh(self: Arc<Self>, inode: InodeId, what: Refresh) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(async move { self.refresh_file(inode, what).await })
    }

    /// The kernel queues the release before the close returns, or else when the last read through
    /// that descriptor is answered.
    fn closes_arrived(&self, inode: InodeId) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            self.requests_arrived().await;
            let Some(file) = self.files.get(inode) else { return };
            let (reads, until) = (file.reads(), Instant::now() + READS_PATIENCE);
            while file.reads().iter().any(|read| reads.contains(read)) && Instant::now() < until {
                sleep(PAUSE).await;
            }
            // Also without reads: the last may have been answered since the queue was empty.
            self.requests_arrived().await;
        })
    }

    fn mapped_by(&self, process: u32) -> Vec<InodeId> {
        if process == UNSEEN {
            return self.files.all();
        }
        let number = self.device.get().and_then(|device| device.number);
        number.map_or_else(Vec::new, |number| processes::mapped_by(process, number))
    }
}
