//! The files that programs have open through the kernel's cache, and the kernel's requests about
//! them that are in progress. `kernel` needs both to choose the moment for a notification.
//!
//! The kernel ignores an answer about a file if a notification came after it had begun the request.
//! That is harmless as long as it has the right length already. But a notification can only make
//! the file longer. So after another mount's truncation, no notification may cross the first
//! request that brings the shorter length.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::{FileHandleId, InodeId};
use parking_lot::Mutex;

use crate::processes;
use crate::readers::Readers;

/// A request that arrives this long after a notification was begun after it.
const ARRIVAL: Duration = Duration::from_millis(1);

/// For this long after a notification, the kernel may drop the file's pages by itself too.
const SHARED: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct OpenFiles(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    /// Each with the number of its handles, and of the opens in progress.
    files: HashMap<InodeId, (u32, Arc<OpenFile>)>,
    handles: HashSet<FileHandleId>,
}

impl Table {
    fn close(&mut self, inode: InodeId) {
        if let Entry::Occupied(mut entry) = self.files.entry(inode) {
            entry.get_mut().0 -= 1;
            if entry.get().0 == 0 {
                entry.remove();
            }
        }
    }
}

impl OpenFiles {
    pub(crate) fn all(&self) -> Vec<InodeId> {
        self.0.lock().files.keys().copied().collect()
    }

    pub(crate) fn get(&self, inode: InodeId) -> Option<Arc<OpenFile>> {
        self.0.lock().files.get(&inode).map(|(_, file)| Arc::clone(file))
    }

    /// The file counts as open from now on.
    pub(crate) fn open(self: &Arc<Self>, inode: InodeId) -> OpenGuard {
        self.0.lock().files.entry(inode).or_default().0 += 1;
        let files = Some(Arc::clone(self));
        OpenGuard { files, inode }
    }

    pub(crate) fn release(&self, inode: InodeId, handle: FileHandleId) {
        let mut table = self.0.lock();
        if table.handles.remove(&handle) {
            table.close(inode);
        }
    }
}

/// An open in progress. The file is closed again when this is dropped.
#[derive(Debug)]
pub(crate) struct OpenGuard {
    files: Option<Arc<OpenFiles>>,
    inode: InodeId,
}

impl OpenGuard {
    /// It stays open until this handle is released.
    pub(crate) fn keep(mut self, handle: FileHandleId) {
        if let Some(files) = self.files.take() {
            files.0.lock().handles.insert(handle);
        }
    }
}

impl Drop for OpenGuard {
    fn drop(&mut self) {
        if let Some(files) = &self.files {
            files.0.lock().close(self.inode);
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct OpenFile(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The kernel's length is at most this.
    longest_bytes: u64,
    /// The length that it was last told.
    told_bytes: u64,
    /// Requests in progress whose answers can bring a length, and the offsets of the reads among
    /// them.
    questions: u32,
    reads: Vec<u64>,
    answered: u64,
    /// The kernel has got attributes or pages since the last notification.
    is_answered: bool,
    /// The latest answer that the kernel takes, unless a notification comes before its thread runs.
    accepted: Option<AcceptedAnswer>,
    /// Answers in progress that the kernel takes in any case, and the thread of the last one.
    forcing: u32,
    forced: Option<u32>,
    /// The bytes of the page that the write in progress may keep locked. The kernel sends one write
    /// through its pages at a time.
    locked: Option<Range<u64>>,
    writes: u64,
    /// A truncation is in progress. The kernel writes back no page until it is answered.
    is_truncating: bool,
    /// What was read since the last write, and by which thread if it was only one.
    read: Option<(Range<u64>, Option<u32>)>,
    notified: Option<Instant>,
    /// See [`OpenFile::force`].
    refreshed: u64,
    readers: Readers,
}

#[derive(Clone, Copy, Debug)]
struct AcceptedAnswer {
    thread: u32,
    length_bytes: u64,
}

/// What must happen before the kernel is notified.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Moment {
    /// These have answers that they must take in first.
    pub(crate) threads: Vec<u32>,
    /// The kernel may have attributes, or answers on their way, that are outdated now.
    pub(crate) has_answers: bool,
}

impl State {
    const fn is_too_long(&self) -> bool {
        self.longest_bytes > self.told_bytes
    }

    fn tell(&mut self, length_bytes: u64) {
        self.told_bytes = length_bytes;
        self.longest_bytes = self.longest_bytes.max(length_bytes);
    }
}

impl OpenFile {
    /// An answer has this length.
    pub(crate) fn show(&self, length_bytes: u64) {
        let mut state = self.0.lock();
        state.tell(length_bytes);
        state.is_answered = true;
    }

    /// An earlier program has served it, and the kernel may still have any longer length.
    pub(crate) fn inherit(&self, length_bytes: u64) {
        self.show(length_bytes);
        self.0.lock().longest_bytes = u64::MAX;
    }

    /// Whether the kernel has taken no length from this program yet.
    pub(crate) fn is_inherited(&self) -> bool {
        self.0.lock().longest_bytes == u64::MAX
    }

    /// The kernel extends the file to this length by itself, if it is shorter.
    pub(crate) fn extend(&self, end: u64) {
        let mut state = self.0.lock();
        let told_bytes = state.told_bytes.max(end);
        state.tell(told_bytes);
        state.writes += 1;
        if let Some(accepted) = &mut state.accepted {
            accepted.length_bytes = accepted.length_bytes.max(end);
        }
    }

    /// Whether the kernel may take the file for longer than this.
    pub(crate) fn may_exceed(&self, length_bytes: u64) -> bool {
        self.0.lock().longest_bytes > length_bytes
    }

    /// A request for the attributes begins, or one for the pages of these bytes.
    pub(crate) fn ask(self: Arc<Self>, thread: u32, pages: Option<Range<u64>>) -> Question {
        let offset = pages.as_ref().map(|pages| pages.start);
        let mut state = self.0.lock();
        state.questions += 1;
        state.reads.extend(offset);
        if let Some(pages) = pages {
            state.read = Some(match state.read.take() {
                Some((all, by)) => (
                    all.start.min(pages.start)..all.end.max(pages.end),
                    by.filter(|&by| by == thread),
                ),
                None => (pages, Some(thread)),
            });
        }
        let writes = state.writes;
        drop(state);
        Question {
            file: self,
            thread,
            offset,
            arrived: Instant::now(),
            writes,
            length_bytes: None,
        }
    }

    /// Begins an answer that the kernel takes even after a notification. `None` if it has to be
    /// fetched again, because the file was refreshed after the count `asked` of `Recent`.
    pub(crate) fn force(self: Arc<Self>, thread: u32, length_bytes: u64, asked: u64) -> Option<ForcedAnswer> {
        let mut state = self.0.lock();
        if state.refreshed > asked {
            return None;
        }
        state.forcing += 1;
        (state.longest_bytes, state.told_bytes, state.accepted) = (length_bytes, length_bytes, None);
        drop(state);
        Some(ForcedAnswer { file: self, thread })
    }

    /// A write through the kernel's pages begins. Unless it fills its last page, that page may be
    /// locked until the write is answered.
    pub(crate) fn write(self: Arc<Self>, bytes: Range<u64>, page_bytes: u64) -> PageWrite {
        let last = bytes.end.saturating_sub(1) / page_bytes * page_bytes;
        let is_filled = bytes.start <= last && bytes.end == last + page_bytes;
        self.0.lock().locked = (!is_filled).then_some(last..last + page_bytes);
        PageWrite { file: self, bytes }
    }

    pub(crate) fn truncate(self: Arc<Self>) -> Truncation {
        self.0.lock().is_truncating = true;
        Truncation(self)
    }

    pub(crate) fn is_truncating(&self) -> bool {
        self.0.lock().is_truncating
    }

    /// The offsets of the reads in progress.
    pub(crate) fn reads(&self) -> Vec<u64> {
        self.0.lock().reads.clone()
    }

    /// Waits until the file may grow. To be called when its last page has been dropped.
    pub(crate) async fn wait_for_readers(&self) {
        let threads = self.0.lock().readers.at(Instant::now());
        for thread in threads {
            processes::has_run(thread).await;
        }
    }

    /// The page that a write may keep locked, and which write that is.
    pub(crate) fn locked(&self) -> Option<(Range<u64>, u64)> {
        let state = self.0.lock();
        Some((state.locked.clone()?, state.writes))
    }

    /// A refresh with this count of `Recent` begins.
    pub(crate) fn begin_refresh(&self, count: u64, length_bytes: Option<u64>) {
        let mut state = self.0.lock();
        state.refreshed = state.refreshed.max(count);
        state.told_bytes = length_bytes.unwrap_or(state.told_bytes);
    }

    /// Whether a notification would cross an answer that the kernel needs, or be undone by one.
    pub(crate) fn is_busy(&self) -> bool {
        let state = self.0.lock();
        let has_length = state.accepted.is_some_and(|it| it.length_bytes <= state.told_bytes);
        state.forcing > 0 || (state.is_too_long() && state.questions > 0 && !has_length)
    }

    /// The kernel is about to be notified, and to be told this length.
    pub(crate) fn take_moment(&self, length_bytes: Option<u64>) -> Moment {
        let mut state = self.0.lock();
        let was_too_long = state.is_too_long();
        let accepted = state.accepted.take().filter(|_| was_too_long);
        if let Some(accepted) = accepted {
            state.longest_bytes = accepted.length_bytes;
        }
        state.longest_bytes = state.longest_bytes.max(length_bytes.unwrap_or(0));
        let threads: Vec<u32> = state
            .forced
            .take()
            .into_iter()
            .chain(accepted.map(|it| it.thread))
            .collect();
        let is_asked = std::mem::take(&mut state.is_answered) || state.questions > 0;
        Moment {
            has_answers: !was_too_long || is_asked || !threads.is_empty(),
            threads,
        }
    }

    pub(crate) fn note_notified(&self) {
        self.0.lock().notified = Some(Instant::now());
    }
}

/// A request whose answer can bring a length. To be dropped after the answer.
#[derive(Debug)]
pub(crate) struct Question {
    file: Arc<OpenFile>,
    thread: u32,
    offset: Option<u64>,
    arrived: Instant,
    writes: u64,
    /// What the answer says.
    pub(crate) length_bytes: Option<u64>,
}

impl Question {
    /// The answer is about to be sent, and lets the thread go on with a read through the pages.
    pub(crate) fn note_reader(&self) {
        self.file.0.lock().readers.note(self.thread, Instant::now());
    }

    /// Changes with each answer about the file.
    pub(crate) fn others_answered(&self) -> u64 {
        self.file.0.lock().answered
    }

    /// Whether a read of earlier pages is in progress.
    pub(crate) fn follows_a_read(&self) -> bool {
        self.file.0.lock().reads.iter().any(|&other| Some(other) < self.offset)
    }
}

impl Drop for Question {
    fn drop(&mut self) {
        let mut state = self.file.0.lock();
        state.questions -= 1;
        state.answered += 1;
        state.is_answered = true;
        if let Some(at) = state.reads.iter().position(|&offset| Some(offset) == self.offset) {
            state.reads.swap_remove(at);
        }
        // A write makes the kernel ignore answers too.
        let is_alone = state.writes == self.writes && state.notified.is_none_or(|at| at + ARRIVAL <= self.arrived);
        if let Some(length_bytes) = self.length_bytes.filter(|_| is_alone) {
            let thread = self.thread;
            state.accepted = Some(AcceptedAnswer { thread, length_bytes });
        }
    }
}

/// An answer that the kernel takes in any case. To be dropped after it is sent.
#[derive(Debug)]
pub(crate) struct ForcedAnswer {
    file: Arc<OpenFile>,
    thread: u32,
}

impl Drop for ForcedAnswer {
    fn drop(&mut self) {
        let mut state = self.file.0.lock();
        state.forcing -= 1;
        state.forced = Some(self.thread);
    }
}

/// A change of the length. To be dropped before it is answered.
#[derive(Debug)]
pub(crate) struct Truncation(Arc<OpenFile>);

impl Drop for Truncation {
    fn drop(&mut self) {
        self.0.0.lock().is_truncating = false;
    }
}

/// A write through the kernel's pages. To be dropped before it is answered.
#[derive(Debug)]
pub(crate) struct PageWrite {
    file: Arc<OpenFile>,
    bytes: Range<u64>,
}

impl PageWrite {
    /// The written bytes, if the kernel may have dropped their pages after it had changed them, and
    /// have read them again before this mount had the write.
    pub(crate) fn reread(&self, thread: u32) -> Option<(&OpenFile, Range<u64>)> {
        let mut state = self.file.0.lock();
        let (read, by) = state.read.take()?;
        let is_shared = state.notified.is_some_and(|at| at.elapsed() < SHARED);
        let overlaps = read.start < self.bytes.end && self.bytes.start < read.end;
        (is_shared && overlaps && by != Some(thread)).then(|| (self.file.as_ref(), self.bytes.clone()))
    }
}

impl Drop for PageWrite {
    fn drop(&mut self) {
        self.file.0.lock().locked = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn truncated() -> Arc<OpenFile> {
        let file = Arc::new(OpenFile::default());
        file.show(100);
        file.begin_refresh(1, Some(0));
        assert!(file.take_moment(Some(0)).has_answers);
        file
    }

    #[test]
    fn after_a_truncation_no_notification_crosses_the_first_question() {
        let file = truncated();
        file.begin_refresh(2, Some(5));
        assert_eq!(file.take_moment(Some(5)), Moment::default(), "nobody has asked");
        let mut question = Arc::clone(&file).ask(7, None);
        file.begin_refresh(3, Some(10));
        assert!(file.is_busy());
        question.length_bytes = Some(5);
        drop(question);
        assert!(!file.is_busy());
        assert_eq!(file.take_moment(Some(10)).threads, [7]);
        let _question = Arc::clone(&file).ask(7, None);
        assert!(!file.is_busy() && !file.may_exceed(10), "the kernel has the length");
    }

    #[test]
    fn an_answer_that_crossed_a_notification_proves_nothing() {
        let file = truncated();
        let mut question = Arc::clone(&file).ask(7, None);
        file.note_notified();
        question.length_bytes = Some(0);
        drop(question);
        let _ = file.take_moment(None);
        assert!(file.may_exceed(0));
    }

    #[test]
    fn an_answer_that_the_kernel_cannot_ignore_is_never_older_than_a_refresh() {
        let file = truncated();
        assert!(Arc::clone(&file).force(7, 100, 0).is_none());
        let forcing = Arc::clone(&file).force(7, 0, 1).unwrap();
        assert!(file.is_busy());
        drop(forcing);
        assert_eq!(file.take_moment(Some(5)).threads, [7]);
    }

    #[test]
    fn only_a_page_that_is_written_in_part_may_be_locked() {
        let file = Arc::new(OpenFile::default());
        let locked = |bytes| {
            let _writing = Arc::clone(&file).write(bytes, 4096);
            file.locked().map(|(page, _)| page)
        };
        assert_eq!(locked(100..8192), None);
        assert_eq!(locked(100..4096), Some(0..4096));
        assert_eq!(locked(0..4097), Some(4096..8192));
    }
}
