//! Open directories: the entries fetched last, and which refused changes fsync has reported.
//!
//! The kernel reads a directory in pages of a few KiB; the cluster returns hundreds of entries at a
//! time. Each handle keeps its last answer briefly, so that reading on, or seeking within it, needs
//! no request. Cookies are stable and rise, so dropping the answer loses nothing.
//!
//! A directory that this mount has made and nobody else has used is listed without the cluster. The
//! handle then keeps all names until the listing starts again, because the group has other cookies
//! for them.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use dfs_client::{Client, OpenDirectory};
use dfs_common::wire::namespace::{Attributes, DirectoryEntry, FileKind, ListedName, NAMES_MAX, READS_MAX};
use dfs_common::{Error, ErrorCode, InodeId, Result};
use fuser::FileHandle;
use parking_lot::Mutex;

use crate::next_names::NextNames;
use crate::own_cookies;

/// Entries per answer with attributes. Each costs the kernel several microseconds. It asks for them
/// only if the program looks at the entries, but it cannot know that at the start of a listing.
const ENTRIES: u32 = 512;
const FIRST_ENTRIES: u32 = 64;

/// Entries per request after a seek, since the next read may go somewhere else.
const SEEK_ENTRIES: u32 = 64;

/// How old the attributes that `readdirplus` returns may be. A listing reads on at once; a program
/// that pauses gets fresh ones.
const FRESH: Duration = Duration::from_millis(100);

/// Offsets of the two entries that no server sends. Cookies of real ones are 3 or more.
pub(crate) const DOT: u64 = 1;
pub(crate) const DOT_DOT: u64 = 2;

/// Directories whose attributes are remembered in case they are opened and then removed.
const MAX_SEEN: usize = 4_096;

#[derive(Debug, Default)]
pub(crate) struct Directories {
    next: AtomicU64,
    open: Mutex<HashMap<u64, Open>>,
    /// The attributes last returned to the kernel.
    seen: Mutex<HashMap<InodeId, Attributes>>,
    /// The last long listing with attributes, and until when the kernel needs none of them again.
    listed: Mutex<Option<(InodeId, Instant)>>,
}

#[derive(Debug)]
struct Open {
    inode: InodeId,
    directory: Arc<OpenDirectory>,
    pages: Pages,
    /// Attributes from before the open, to answer `getattr` after the directory is removed.
    attributes: Option<Attributes>,
}

/// What was read last.
#[derive(Clone, Debug, Default)]
struct Pages {
    /// All names of a directory that this mount had to itself when the listing started.
    own: Option<Page<ListedName>>,
    names: Option<Page<ListedName>>,
    next: Option<NextNames>,
    entries: Option<Page<DirectoryEntry>>,
}

/// A removed directory has no entries, which is not an error: readdir(3) ends at ENOENT.
fn ends_if_removed(error: Error) -> Error {
    if error.code == ErrorCode::StaleInode {
        let code = ErrorCode::NotFound;
        Error { code, ..error }
    } else {
        error
    }
}

/// An entry with its place in the listing.
pub(crate) trait Placed {
    fn cookie(&self) -> u64;
}

impl Placed for ListedName {
    fn cookie(&self) -> u64 {
        self.cookie
    }
}

impl Placed for DirectoryEntry {
    fn cookie(&self) -> u64 {
        self.cookie
    }
}

/// The entries of one answer.
#[derive(Clone, Debug)]
struct Page<T> {
    /// The cookie after which `entries` begin.
    after: u64,
    /// In the order of their cookies.
    entries: Arc<[T]>,
    /// Whether the directory ends with these entries.
    end: bool,
    fetched: Instant,
}

impl<T: Placed> Page<T> {
    /// The page that an answer makes up: its entries, and whether the directory ends with them.
    fn new(after: u64, (entries, end): (Vec<T>, bool), fetched: Instant) -> Self {
        Self {
            after,
            entries: entries.into(),
            end,
            fetched,
        }
    }

    fn place_after(&self, offset: u64) -> usize {
        self.entries.partition_point(|entry| entry.cookie() <= offset)
    }

    /// Whether a read at `offset` continues this page or begins in it.
    fn is_near(&self, offset: u64) -> bool {
        let is_last = self.entries.last().is_some_and(|last| last.cookie() == offset);
        is_last || (offset >= self.after && self.place_after(offset) < self.entries.len())
    }

    /// Whether this page tells what follows `offset`.
    fn covers(&self, offset: u64) -> bool {
        offset >= self.after && (self.place_after(offset) < self.entries.len() || self.end)
    }

    fn listing(&self, offset: u64) -> Listing<T> {
        Listing {
            entries: Arc::clone(&self.entries),
            next: self.place_after(offset),
        }
    }

    /// The entries after `offset`. `None` if that needs a new request.
    fn read_on(&self, offset: u64) -> Option<Listing<T>> {
        (self.covers(offset) && self.fetched.elapsed() < FRESH).then(|| self.listing(offset))
    }
}

/// The entries of one read, ready for the kernel's buffer.
#[derive(Debug)]
pub(crate) struct Listing<T> {
    entries: Arc<[T]>,
    next: usize,
}

impl<T> Listing<T> {
    pub(crate) fn entries(&self) -> &[T] {
        &self.entries[self.next..]
    }
}

/// `.` and `..` with their offsets.
pub(crate) type Dots = Vec<(InodeId, u64, &'static str)>;

/// The cookie after which the entries begin.
const fn cookie_of(offset: u64) -> u64 {
    if offset <= DOT_DOT { 0 } else { offset }
}

impl Directories {
    pub(crate) fn open(&self, client: &Client, inode: InodeId) -> FileHandle {
        self.open_as(client, inode, self.next.fetch_add(1, Ordering::Relaxed))
    }

    /// The number of the next handle, and those that are open.
    pub(crate) fn handles(&self) -> (u64, Vec<(u64, InodeId)>) {
        let open = self
            .open
            .lock()
            .iter()
            .map(|(&handle, open)| (handle, open.inode))
            .collect();
        (self.next.load(Ordering::Relaxed), open)
    }

    /// What [`Self::removed`] would show. [`Self::note`] takes it before [`Self::restore`].
    pub(crate) fn last_attributes(&self) -> Vec<Attributes> {
        self.open
            .lock()
            .values()
            .filter_map(|open| open.attributes.clone())
            .collect()
    }

    /// A listing goes on where it was, since its offsets do not depend on the handle.
    pub(crate) fn restore(&self, client: &Client, next: u64, open: &[(u64, InodeId)]) {
        self.next.store(next, Ordering::Relaxed);
        for &(handle, inode) in open {
            self.open_as(client, inode, handle);
        }
    }

    fn open_as(&self, client: &Client, inode: InodeId, handle: u64) -> FileHandle {
        let directory = Arc::new(client.open_directory(inode));
        let recent = client.known_attributes(inode);
        let attributes = recent.or_else(|| self.seen.lock().get(&inode).cloned());
        self.open.lock().insert(
            handle,
            Open {
                inode,
                directory,
                pages: Pages::default(),
                attributes,
            },
        );
        FileHandle(handle)
    }

    /// Remembers attributes that the kernel is about to receive.
    pub(crate) fn note(&self, attributes: &Attributes) {
        if attributes.kind != FileKind::Directory {
            return;
        }
        let mut seen = self.seen.lock();
        if seen.len() >= MAX_SEEN {
            seen.clear();
        }
        seen.insert(attributes.inode, attributes.clone());
    }

    /// Attributes of a directory that was removed while open: the last known ones, without links
    /// and entries.
    pub(crate) fn removed(&self, inode: InodeId) -> Option<Attributes> {
        let open = self.open.lock();
        let mut handles = open.values().filter(|open| open.inode == inode);
        let last = handles.find_map(|open| open.attributes.as_ref())?;
        Some(Attributes {
            nlink: 0,
            length_bytes: 0,
            ..last.clone()
        })
    }

    pub(crate) async fn fsync(&self, client: &Client, handle: FileHandle) -> Result<()> {
        let known = self.open.lock().get(&handle.0).map(|open| Arc::clone(&open.directory));
        client.fsync_directory(&*known.ok_or(ErrorCode::BadHandle)?).await
    }

    pub(crate) fn close(&self, handle: FileHandle) {
        self.open.lock().remove(&handle.0);
    }

    /// `.` and `..`, unless the read starts after them.
    pub(crate) async fn dots(client: &Client, inode: InodeId, offset: u64) -> Result<Dots> {
        let mut dots = Vec::new();
        if offset < DOT {
            dots.push((inode, DOT, "."));
        }
        if offset < DOT_DOT {
            dots.push((client.parent(inode).await.map_err(ends_if_removed)?, DOT_DOT, ".."));
        }
        Ok(dots)
    }

    /// The names after `offset`.
    pub(crate) async fn names(
        &self,
        client: &Client,
        inode: InodeId,
        handle: FileHandle,
        offset: u64,
    ) -> Result<Listing<ListedName>> {
        let after = cookie_of(offset);
        let pages = self.pages(client, inode, handle, offset).await?;
        let known = [pages.own.as_ref(), pages.names.as_ref()];
        if let Some(listing) = known.into_iter().flatten().find_map(|page| page.read_on(after)) {
            return Ok(listing);
        }
        let limit = match &pages.names {
            // The program is slow, and would not read more before they are outdated.
            Some(page) if page.place_after(after) < page.entries.len() && after >= page.after => ENTRIES,
            _ if pages.is_read_on(after) => NAMES_MAX as u32,
            _ => SEEK_ENTRIES,
        };
        let fetched = Instant::now();
        let next = pages.next.filter(|it| it.after <= after && it.asked.elapsed() < FRESH);
        let page = if let Some(own) = &pages.own {
            let (entries, end) = present(client, inode, own, after, ENTRIES as usize).await?;
            Page::new(after, (entries.iter().map(ListedName::from).collect(), end), fetched)
        } else if let Some(next) = next
            && let Some(answer) = next.take().await
            && let page = Page::new(next.after, answer, next.asked)
            && page.covers(after)
        {
            page
        } else {
            let answer = client.read_names(inode, after, limit).await;
            Page::new(after, answer.map_err(ends_if_removed)?, fetched)
        };
        let listing = page.listing(after);
        let is_fast = pages.own.is_none() && limit == NAMES_MAX as u32;
        let last = page.entries.last().filter(|_| is_fast && !page.end);
        let next = last.map(|last| NextNames::ask(client, inode, last.cookie));
        self.update(handle, |pages| (pages.names, pages.next) = (Some(page), next));
        Ok(listing)
    }

    /// The entries after `offset` with their attributes.
    pub(crate) async fn entries(
        &self,
        client: &Client,
        inode: InodeId,
        handle: FileHandle,
        offset: u64,
    ) -> Result<Listing<DirectoryEntry>> {
        let after = cookie_of(offset);
        let pages = self.pages(client, inode, handle, offset).await?;
        // Attributes in a listing make the kernel forget that a file has no access control list. If
        // it gets none at the start, it asks only for names.
        if offset == 0 && self.is_listed(inode) {
            let entries = Arc::default();
            return Ok(Listing { entries, next: 0 });
        }
        if let Some(listing) = pages.entries.as_ref().and_then(|page| page.read_on(after)) {
            return Ok(listing);
        }
        if offset == 0 && pages.own.is_none() {
            let next = NextNames::first(client, inode);
            self.update(handle, |pages| pages.next = next);
        }
        let limit = match after {
            0 => FIRST_ENTRIES,
            _ if pages.is_read_on(after) => ENTRIES,
            _ => SEEK_ENTRIES,
        };
        let fetched = Instant::now();
        let answer = match &pages.own {
            Some(own) => present(client, inode, own, after, limit as usize).await?,
            None => client
                .read_directory(inode, after, limit)
                .await
                .map_err(ends_if_removed)?,
        };
        let page = Page::new(after, answer, fetched);
        let entries = Arc::clone(&page.entries);
        self.update(handle, |pages| pages.entries = Some(page));
        Ok(Listing { entries, next: 0 })
    }

    /// The kernel has asked for more entries with attributes, and keeps them for this long.
    pub(crate) fn note_listed(&self, inode: InodeId, keeps: Duration) {
        if !self.is_listed(inode) {
            // The next listing takes them in the same order, and is faster than this one.
            *self.listed.lock() = Some((inode, Instant::now() + keeps * 7 / 8));
        }
    }

    fn is_listed(&self, inode: InodeId) -> bool {
        let listed = *self.listed.lock();
        listed.is_some_and(|(listed, until)| listed == inode && Instant::now() < until)
    }

    /// What this handle has read. A read from the beginning starts anew, as rewinddir(3) promises.
    async fn pages(&self, client: &Client, inode: InodeId, handle: FileHandle, offset: u64) -> Result<Pages> {
        let fetched = Instant::now();
        let own = if offset == 0 {
            client.own_names(inode).map(own_cookies::number)
        } else {
            let known = self.open.lock().get(&handle.0).map(|open| open.pages.clone());
            let known = known.unwrap_or_default();
            if known.is_read_on(cookie_of(offset)) {
                return Ok(known);
            }
            let listing = own_cookies::listing_of(client, inode, offset).await;
            let Some(names) = listing.map_err(ends_if_removed)? else {
                return Ok(known);
            };
            Some(names)
        };
        let pages = Pages {
            own: own.map(|names| Page::new(0, (names, true), fetched)),
            ..Pages::default()
        };
        self.update(handle, |old| *old = pages.clone());
        Ok(pages)
    }

    fn update(&self, handle: FileHandle, change: impl FnOnce(&mut Pages)) {
        if let Some(open) = self.open.lock().get_mut(&handle.0) {
            change(&mut open.pages);
        }
    }
}

impl Pages {
    /// Whether a read after this cookie starts the listing or continues it.
    fn is_read_on(&self, after: u64) -> bool {
        after == 0
            || self.names.as_ref().is_some_and(|page| page.is_near(after))
            || self.entries.as_ref().is_some_and(|page| page.is_near(after))
            || self.own.is_some()
    }
}

/// At least one and at most about `most` of the entries after `offset` that still exist, as they
/// are now, and whether there are no more.
async fn present(
    client: &Client,
    inode: InodeId,
    own: &Page<ListedName>,
    offset: u64,
    most: usize,
) -> Result<(Vec<DirectoryEntry>, bool)> {
    let mut found = Vec::new();
    let mut rest = &own.entries[own.place_after(offset)..];
    while found.len() < most && !rest.is_empty() {
        let (names, others) = rest.split_at(rest.len().min(READS_MAX));
        found.extend(client.read_again(inode, names).await.map_err(ends_if_removed)?);
        rest = others;
    }
    Ok((found, rest.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Placed for u64 {
        fn cookie(&self) -> u64 {
            *self
        }
    }

    #[test]
    fn a_page_that_a_listing_has_passed_does_not_end_it() {
        let page = |end| Page::new(3, (vec![5, 7], end), Instant::now());
        let covered = |page: Page<u64>| (0..9).filter(|&it| page.covers(it)).collect::<Vec<_>>();
        assert_eq!(covered(page(false)), [3, 4, 5, 6]);
        assert_eq!(covered(page(true)), [3, 4, 5, 6, 7, 8]);
        assert_eq!(page(false).listing(5).entries(), [7]);
    }
}
