//! The pages of files that the kernel has read from this mount.
//!
//! The kernel does not report when a program changes a file that it has mapped into memory. Later
//! it writes back whole pages, of which the program may have changed a single byte, while another
//! mount has changed other bytes. So this mount remembers the pages, and after a change by another
//! mount it writes only the bytes that differ from them.
//!
//! Invariant: if a page is known here, the kernel's copy has this content, apart from what programs
//! have changed through mappings and the kernel has not written back.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use dfs_common::InodeId;
use lru::LruCache;
use parking_lot::Mutex;

const PAGE_SIZE_BYTES: usize = 4096;

/// Pages remembered, 32 MiB.
const PAGES: NonZeroUsize = NonZeroUsize::new(8_192).unwrap();

/// Pages are slices of a read or write of this size, which saves copying it.
const SHARED_MIN_BYTES: usize = 512 << 10;

/// Bound on such buffers. When they are used whole, their pages are forgotten before it is reached.
const SHARED_MAX_BYTES: usize = (PAGES.get() + 512) * PAGE_SIZE_BYTES;

/// What has happened to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct History {
    /// Writes and truncations by other mounts.
    pub others: u64,
    /// Writes of this mount that were lost after they had been acknowledged.
    pub lost: u64,
}

/// Stands for a number of changes that no file reaches.
const ALWAYS_COMPARED: u64 = u64::MAX;

struct Page {
    /// Shorter than a page at the end of the file.
    content: Bytes,
    /// Nothing later is part of the content.
    as_of: History,
    since: Ticket,
}

/// See the module.
#[expect(missing_debug_implementations, reason = "plaintext of files must not reach a log")]
pub struct KernelPages {
    pages: Mutex<LruCache<(InodeId, u64), Page>>,
    /// The buffers that pages may be slices of, oldest first, each with its inode and offset.
    shared: Mutex<VecDeque<(InodeId, u64, Bytes)>>,
    /// Counts reads and writes.
    tickets: AtomicU64,
}

/// Orders reads and writes by when they began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(u64);

impl Default for KernelPages {
    fn default() -> Self {
        Self {
            pages: Mutex::new(LruCache::new(PAGES)),
            shared: Mutex::default(),
            tickets: AtomicU64::new(0),
        }
    }
}

/// The numbers of the pages that these bytes touch, each with its part of the bytes.
fn pages_of(offset: u64, length: usize) -> impl Iterator<Item = (u64, Range<usize>)> {
    let mut at = 0;
    std::iter::from_fn(move || {
        if at >= length {
            return None;
        }
        let place = offset + at as u64;
        let within = (place % PAGE_SIZE_BYTES as u64) as usize;
        let part = at..length.min(at + PAGE_SIZE_BYTES - within);
        at = part.end;
        Some((place / PAGE_SIZE_BYTES as u64, part))
    })
}

/// A slice keeps all of the bytes in memory, so only those that `share` tracks may be sliced.
fn content_of(bytes: &Bytes, part: Range<usize>) -> Bytes {
    if bytes.len() >= SHARED_MIN_BYTES {
        bytes.slice(part)
    } else {
        Bytes::copy_from_slice(&bytes[part])
    }
}

/// Adds a range, which begins where the last one ends or later.
fn add(ranges: &mut Vec<Range<usize>>, range: Range<usize>) {
    match ranges.last_mut() {
        Some(last) if last.end == range.start => last.end = range.end,
        _ => ranges.push(range),
    }
}

/// What reads of a file have returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    /// Everything up to the last change that is known.
    Current,
    PerhapsOlder,
}

impl KernelPages {
    pub fn ticket(&self) -> Ticket {
        Ticket(self.tickets.fetch_add(1, Ordering::Relaxed))
    }

    /// The kernel has read these bytes into its cache. If the reader was killed, the kernel did not
    /// wait for them, and may have got later ones since the read began.
    pub fn read(&self, inode: InodeId, offset: u64, bytes: &Bytes, (as_of, began): (History, Ticket)) {
        if !offset.is_multiple_of(PAGE_SIZE_BYTES as u64) {
            return;
        }
        let mut pages = self.pages.lock();
        for (number, part) in pages_of(offset, bytes.len()) {
            if pages.peek(&(inode, number)).is_some_and(|known| known.since > began) {
                continue;
            }
            let content = content_of(bytes, part);
            let since = began;
            pages.put((inode, number), Page { content, as_of, since });
        }
        self.share(&mut pages, (inode, offset, bytes));
    }

    /// Notes that pages may be slices of these bytes. Pages that have outlived the rest of an old
    /// buffer become copies.
    fn share(&self, pages: &mut LruCache<(InodeId, u64), Page>, (inode, offset, bytes): (InodeId, u64, &Bytes)) {
        if bytes.len() < SHARED_MIN_BYTES {
            return;
        }
        let mut shared = self.shared.lock();
        shared.push_back((inode, offset, bytes.clone()));
        while shared.iter().map(|(.., bytes)| bytes.len()).sum::<usize>() > SHARED_MAX_BYTES
            && let Some((inode, offset, old)) = shared.pop_front()
        {
            if old.is_unique() {
                continue;
            }
            for (number, _) in pages_of(offset, old.len()) {
                if let Some(page) = pages.peek_mut(&(inode, number))
                    && old.as_ptr_range().contains(&page.content.as_ptr())
                {
                    page.content = Bytes::copy_from_slice(&page.content);
                }
            }
        }
    }

    /// A program has written these bytes, and the kernel has them in its cache as well.
    pub fn written(&self, inode: InodeId, offset: u64, bytes: &Bytes, as_of: History) {
        let since = self.ticket();
        let mut pages = self.pages.lock();
        for (number, part) in pages_of(offset, bytes.len()) {
            let content = content_of(bytes, part);
            if content.len() == PAGE_SIZE_BYTES {
                pages.put((inode, number), Page { content, as_of, since });
            } else if let Some(known) = pages.get_mut(&(inode, number)) {
                let start = (offset.max(number * PAGE_SIZE_BYTES as u64) % PAGE_SIZE_BYTES as u64) as usize;
                known.patch(start, &content);
                known.since = since;
            }
        }
        self.share(&mut pages, (inode, offset, bytes));
    }

    /// The kernel writes back these bytes because a program has changed some of them through a
    /// mapping. Returns those that have to be written to the file. `contents` is what a read since
    /// `now` has returned.
    pub fn written_back(
        &self,
        inode: InodeId,
        offset: u64,
        bytes: &Bytes,
        (now, contents): (History, Contents),
    ) -> Vec<Range<usize>> {
        let since = self.ticket();
        let mut changed = Vec::new();
        let mut pages = self.pages.lock();
        for (number, part) in pages_of(offset, bytes.len()) {
            let content = Bytes::copy_from_slice(&bytes[part.clone()]);
            let known = pages.get_mut(&(inode, number));
            let Some(known) = known.filter(|known| known.as_of.lost == now.lost) else {
                add(&mut changed, part);
                let as_of = now;
                pages.put((inode, number), Page { content, as_of, since });
                continue;
            };
            if contents == Contents::Current && known.as_of == now {
                add(&mut changed, part);
            } else {
                // The kernel fills up the last page with zeros.
                let differs = |at: &usize| known.content.get(*at).copied().unwrap_or(0) != content[*at];
                let differing = (0..content.len()).filter(differs);
                differing.for_each(|at| add(&mut changed, part.start + at..part.start + at + 1));
            }
            known.content = content;
            known.since = since;
        }
        changed
    }

    /// A program has written these bytes, while the kernel dropped pages. Its copy may lack the
    /// write.
    pub fn written_while_dropped(&self, inode: InodeId, offset: u64, length: usize) {
        let mut pages = self.pages.lock();
        for (number, _) in pages_of(offset, length) {
            if let Some(known) = pages.get_mut(&(inode, number)) {
                known.as_of.others = ALWAYS_COMPARED;
            }
        }
    }

    /// The kernel makes these bytes zeros, after a truncation or a punched hole. Stores to the
    /// file's other pages must still be told from what other mounts have written there.
    pub fn zeroed(&self, inode: InodeId, range: Range<u64>) {
        const PAGE: u64 = PAGE_SIZE_BYTES as u64;
        let numbers = range.start / PAGE..range.end.div_ceil(PAGE);
        let zero = |number: u64, page: &mut Page| {
            let within = |at: u64| at.saturating_sub(number * PAGE).min(page.content.len() as u64) as usize;
            let part = within(range.start)..within(range.end);
            page.patch(part.start, &vec![0; part.len()]);
        };
        let mut pages = self.pages.lock();
        if numbers.end.saturating_sub(numbers.start) > pages.len() as u64 {
            let in_range = pages
                .iter_mut()
                .filter(|((of, number), _)| *of == inode && numbers.contains(number));
            return in_range.for_each(|(&(_, number), page)| zero(number, page));
        }
        for number in numbers {
            if let Some(page) = pages.peek_mut(&(inode, number)) {
                zero(number, page);
            }
        }
    }

    /// The latest pages that were read or written after `since`, each with its file and its offset.
    pub fn latest(
        &self,
        since: Ticket,
        is_wanted: impl Fn(InodeId) -> bool,
        count: usize,
    ) -> Vec<(InodeId, u64, Vec<u8>)> {
        let pages = self.pages.lock();
        let fitting = pages
            .iter()
            .filter(|((inode, _), page)| page.since > since && is_wanted(*inode));
        let listed =
            fitting.map(|(&(inode, number), page)| (inode, number * PAGE_SIZE_BYTES as u64, page.content.to_vec()));
        listed.take(count).collect()
    }

    /// An earlier program has given the kernel this page. Nobody knows what has changed since.
    pub fn inherit(&self, inode: InodeId, offset: u64, content: &Bytes, now: History) {
        let others = ALWAYS_COMPARED;
        self.read(inode, offset, content, (History { others, ..now }, self.ticket()));
    }

    /// Forgets the pages of this file, because the kernel changes them in a way that is not tracked
    /// here. `length_bytes` is the greatest length that the file had.
    pub fn forget(&self, inode: InodeId, length_bytes: u64) {
        let count = length_bytes.div_ceil(PAGE_SIZE_BYTES as u64);
        let mut pages = self.pages.lock();
        if count <= pages.len() as u64 {
            for number in 0..count {
                pages.pop(&(inode, number));
            }
            return;
        }
        let of_file: Vec<_> = pages.iter().map(|(key, _)| *key).filter(|key| key.0 == inode).collect();
        for key in of_file {
            pages.pop(&key);
        }
    }
}

impl Page {
    fn patch(&mut self, start: usize, bytes: &[u8]) {
        let mut content = self.content.to_vec();
        content.resize(content.len().max(start + bytes.len()), 0);
        content[start..start + bytes.len()].copy_from_slice(bytes);
        self.content = content.into();
    }
}

#[cfg(test)]
#[expect(clippy::single_range_in_vec_init, reason = "these are lists of ranges")]
mod tests {
    use super::Contents::{Current, PerhapsOlder};
    use super::*;

    const FILE: InodeId = InodeId(7);
    const START: History = History { others: 0, lost: 0 };
    const LATER: History = History { others: 1, lost: 0 };

    fn page(changes: &[(usize, u8)]) -> Bytes {
        let mut page = vec![0; PAGE_SIZE_BYTES];
        for &(at, byte) in changes {
            page[at] = byte;
        }
        page.into()
    }

    #[test]
    fn only_what_a_program_changed_is_written_over_a_change_by_others() {
        let pages = KernelPages::default();
        pages.read(FILE, 4096, &page(&[(9, 9)]), (START, pages.ticket()));
        let stored = page(&[(0, 1), (1, 2), (9, 9), (100, 3)]);
        assert_eq!(
            pages.written_back(FILE, 4096, &stored, (LATER, Current)),
            [0..2, 100..101]
        );
        let stored = page(&[(0, 1), (1, 2), (9, 9), (100, 4)]);
        assert_eq!(
            pages.written_back(FILE, 4096, &stored, (LATER, Current)),
            [100..101],
            "the kernel's copy still lacks the change by others"
        );
    }

    #[test]
    fn nobody_else_changed_the_file_so_whole_pages_are_written() {
        let pages = KernelPages::default();
        pages.read(FILE, 0, &page(&[]), (START, pages.ticket()));
        let stored: Bytes = [page(&[(5, 1)]), page(&[])].concat().into();
        assert_eq!(pages.written_back(FILE, 0, &stored, (START, Current)), [0..8192]);
        assert_eq!(pages.written_back(FILE, 0, &stored, (START, PerhapsOlder)), []);
    }

    #[test]
    fn what_programs_write_is_known() {
        let pages = KernelPages::default();
        pages.written(FILE, 10, &Bytes::from_static(b"abc"), START);
        assert_eq!(
            pages.written_back(FILE, 0, &page(&[]), (LATER, Current)),
            [0..4096],
            "unknown"
        );
        pages.written(FILE, 4090, &vec![7; 4102].into(), START);
        let mut stored = page(&[]).to_vec();
        stored[4090..].fill(7);
        assert_eq!(pages.written_back(FILE, 0, &stored.into(), (LATER, PerhapsOlder)), []);
        assert_eq!(
            pages.written_back(FILE, 4096, &vec![7; 4096].into(), (LATER, PerhapsOlder)),
            []
        );
    }

    #[test]
    fn a_page_that_may_lack_a_write_does_not_undo_it() {
        let pages = KernelPages::default();
        pages.read(FILE, 0, &page(&[]), (START, pages.ticket()));
        pages.written_while_dropped(FILE, 5, 1);
        assert_eq!(pages.written_back(FILE, 0, &page(&[(9, 1)]), (START, Current)), [9..10]);
    }

    #[test]
    fn a_late_read_replaces_nothing_newer() {
        let pages = KernelPages::default();
        let began = pages.ticket();
        pages.written(FILE, 0, &page(&[(1, 1)]), START);
        pages.read(FILE, 0, &page(&[]), (START, began));
        assert_eq!(pages.written_back(FILE, 0, &page(&[(1, 1)]), (LATER, Current)), []);
    }

    #[test]
    fn after_a_loss_everything_is_written_again() {
        let pages = KernelPages::default();
        pages.read(FILE, 0, &page(&[]), (START, pages.ticket()));
        let now = History { others: 1, lost: 1 };
        assert_eq!(pages.written_back(FILE, 0, &page(&[]), (now, Current)), [0..4096]);
    }

    #[test]
    fn a_hole_leaves_the_rest_of_its_page_known() {
        for end in [20, u64::MAX] {
            let pages = KernelPages::default();
            pages.read(FILE, 0, &page(&[(1, 1), (10, 2)]), (START, pages.ticket()));
            pages.zeroed(FILE, 10..end);
            let stored = page(&[(1, 1), (5, 5)]);
            assert_eq!(pages.written_back(FILE, 0, &stored, (LATER, Current)), [5..6]);
        }
    }

    #[test]
    fn the_last_page_grows() {
        let pages = KernelPages::default();
        pages.read(FILE, 0, &Bytes::from_static(b"abc"), (START, pages.ticket()));
        let stored = Bytes::from_static(b"abc\0d");
        assert_eq!(pages.written_back(FILE, 0, &stored, (LATER, Current)), [4..5]);
        pages.forget(FILE, 5);
        assert_eq!(pages.written_back(FILE, 0, &stored, (LATER, Current)), [0..5]);
    }
    #[test]
    fn a_page_does_not_keep_an_old_buffer_in_memory() {
        let (pages, history) = (KernelPages::default(), History { others: 0, lost: 0 });
        let first = Bytes::from(vec![1; SHARED_MIN_BYTES]);
        pages.written(InodeId(1), 0, &first, history);
        // All pages but the first are replaced, again and again.
        for _ in 0..=SHARED_MAX_BYTES / SHARED_MIN_BYTES {
            pages.written(
                InodeId(1),
                PAGE_SIZE_BYTES as u64,
                &vec![2; SHARED_MIN_BYTES].into(),
                history,
            );
        }
        assert!(first.is_unique());
        let later = (History { others: 1, lost: 0 }, Contents::Current);
        assert_eq!(
            pages.written_back(InodeId(1), 0, &first.slice(..PAGE_SIZE_BYTES), later),
            []
        );
    }
}
