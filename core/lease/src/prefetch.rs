//! Guesses which entries of a directory a program needs next, so that their attributes or their
//! holds come together. Everything here is a hint: a wrong one costs time, and nothing else.
//!
//! - If the program visits the entries in an order, the next ones are fetched.
//! - If it does not, as with compilers and `git status`, the whole directory is fetched once single
//!   requests have cost about as much. So guessing at most doubles the cost.
//! - If it has looked up several files in each of its last directories, the next small one is
//!   fetched from its first lookup on; in one request if it has no subdirectories.
//! - If it lists a whole tree, the next small directories are listed along with each.

mod descent;
mod listed;
mod scan;
#[cfg(test)]
mod tests;

use std::num::NonZeroUsize;
use std::ops::RangeInclusive;

use dfs_common::units::DIRECTORY_ENTRY_BYTES;
use dfs_common::wire::hold::HELD_TOGETHER;
use dfs_common::wire::namespace::{Attributes, FileKind, NAMES_MAX, NamespaceAnswer, NamespaceRead};
use dfs_common::{InodeId, Place, ValidName};
use lru::LruCache;

use crate::cache::{DirectoryLease, NamespaceCache};
use crate::listings::Page;
use descent::Descent;
use listed::ListedNames;
use scan::Scan;

/// Names of all directories: some 30 MiB. `rm -r` reads up to 100,000 before it visits them.
const NAMES_KEPT: usize = 1 << 18;
const DIRECTORIES: NonZeroUsize = NonZeroUsize::new(2_048).unwrap();

/// Files whose names are remembered: two pages of a listing.
const PLACES: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();

/// A directory is fetched after this many single requests, and one more for so many entries.
const REQUESTS_MIN: u64 = 2;
const ENTRIES_PER_REQUEST: u64 = 128;

/// A directory's first lookup takes one from the credit of a walk, and its second adds two.
const WALKING: RangeInclusive<u8> = 4..=16;

/// Entries of a directory that is fetched at once during a walk. With fewer, that saves no request.
const WALKED_ENTRIES: RangeInclusive<u64> = 3..=64;

/// Entries of the directories that are listed along with another, whose listing waits for them.
const LISTED_TOGETHER: u64 = 256;

/// A larger directory would push too much out of the cache.
const ENTRIES_MAX: u64 = 1 << 15;

/// Entries of such a directory that are fetched together. The lookup that they go with waits.
const SWEPT_TOGETHER: usize = 512;

/// Files that are held along with the first one that is changed.
pub const HELD_FIRST: usize = 63;

/// Changes that are sent between two blind requests for holds.
const SENT_PER_TRY: u64 = 64;

/// After a request that did not get the hold on its file, so many changes are sent before the next.
const PAUSE_MIN: u32 = 8;
const PAUSE_MAX: u32 = 1_024;

/// How far a directory has been fetched as a whole.
#[derive(Clone, Copy, Debug, Default)]
enum Sweep {
    #[default]
    NotBegun,
    /// The next page is asked for after `due` requests. It may be on its way until then.
    Listing { cookie: u64, due: u64 },
    /// The place of the next entry.
    Fetching(usize),
    /// Everything came with one lookup. This is the first file that the program has found.
    Whole(Option<InodeId>),
}

/// What a directory has cost under one lease. So nothing is fetched where other mounts keep
/// changing names, and each file is fetched at most once a lease.
#[derive(Clone, Copy, Debug, Default)]
struct ReadCost {
    lease: DirectoryLease,
    requests: u64,
    sweep: Sweep,
}

/// What changes in a directory have cost, with the lookups while it was held.
#[derive(Clone, Copy, Debug, Default)]
struct ChangeCost {
    requests: u64,
    /// Changes of files in no known order.
    unordered: u64,
    has_held: bool,
    pause: u32,
    pause_left: u32,
    /// The last file whose attributes were set without a hold.
    edited: Option<InodeId>,
}

#[derive(Debug, Default)]
struct Directory {
    listed: ListedNames,
    reading: ReadCost,
    changing: ChangeCost,
}

impl Directory {
    fn is_sweeping(&self, lease: DirectoryLease) -> bool {
        self.reading.lease == lease
            && match self.reading.sweep {
                Sweep::NotBegun | Sweep::Whole(_) => false,
                Sweep::Listing { .. } => true,
                Sweep::Fetching(from) => from < self.listed.len(),
            }
    }

    fn reading_under(&mut self, lease: DirectoryLease) -> &mut ReadCost {
        if self.reading.lease != lease {
            self.reading = ReadCost {
                lease,
                ..ReadCost::default()
            };
        }
        &mut self.reading
    }
}

/// See the module.
#[derive(Debug)]
pub struct Prefetcher {
    directories: LruCache<InodeId, Directory>,
    names: usize,
    /// A change of attributes names only an inode, but files are held by their names.
    places: LruCache<InodeId, (InodeId, ValidName)>,
    scan: Scan,
    descent: Descent,
    /// See [`WALKING`].
    walk_credit: u8,
}

impl Default for Prefetcher {
    fn default() -> Self {
        Self {
            directories: LruCache::new(DIRECTORIES),
            names: 0,
            places: LruCache::new(PLACES),
            scan: Scan::default(),
            descent: Descent::default(),
            walk_credit: 0,
        }
    }
}

const fn count_entries(directory: &Attributes) -> u64 {
    directory.length_bytes / DIRECTORY_ENTRY_BYTES
}

/// A refusal would enter the audit trail, although the user has not tried anything.
fn may_list(directory: &Attributes) -> bool {
    directory.rights.is_none_or(|rights| rights.read)
}

/// Whether names and attributes may come in one listing. That takes a lease on each subdirectory
/// too, which would slow down another mount that works there.
fn may_fetch_whole(directory: &Attributes) -> bool {
    directory.nlink == 2 && directory.rights.is_none_or(|rights| rights.execute)
}

/// Whether to fetch a directory after so many single requests.
const fn is_worth_fetching(directory: &Attributes, requests: u64) -> bool {
    let entries = count_entries(directory);
    // The names and the attributes take a request each.
    let is_enough_left = entries > requests + 2;
    is_enough_left && entries <= ENTRIES_MAX && requests >= REQUESTS_MIN + entries / ENTRIES_PER_REQUEST
}

impl Prefetcher {
    fn directory(&mut self, inode: InodeId) -> &mut Directory {
        if self.directories.len() == DIRECTORIES.get() && !self.directories.contains(&inode) {
            self.forget_oldest();
        }
        self.directories.get_or_insert_mut(inode, Directory::default)
    }

    fn forget_oldest(&mut self) {
        self.names -= self.directories.pop_lru().map_or(0, |(_, oldest)| oldest.listed.len());
    }

    /// A program's listing has shown these names.
    pub fn listed<'a>(
        &mut self,
        inode: InodeId,
        page: Page<impl IntoIterator<Item = (&'a ValidName, InodeId, FileKind)>>,
    ) {
        let (cookie, is_last, mut subdirectories) = (page.cookie, page.is_last, Vec::new());
        let names = page.names.into_iter().inspect(|&(_, entry, kind)| {
            subdirectories.extend((kind == FileKind::Directory).then_some(entry));
        });
        self.note_names(inode, Page { cookie, names, is_last });
        if cookie == 0 {
            self.descent.enter(inode);
        }
        self.descent.found(inode, &subdirectories);
    }

    fn note_names<'a>(
        &mut self,
        inode: InodeId,
        page: Page<impl IntoIterator<Item = (&'a ValidName, InodeId, FileKind)>>,
    ) {
        let listed = &mut self.directory(inode).listed;
        let before = listed.len();
        if page.cookie == 0 {
            *listed = ListedNames::default();
        }
        let names = page.names.into_iter();
        listed.reserve(names.size_hint().0);
        names.for_each(|(name, inode, kind)| listed.add(name, inode, kind));
        let after = listed.len();
        self.names = self.names + after - before;
        while self.names > NAMES_KEPT {
            if self.directories.len() > 1 {
                self.forget_oldest();
            } else {
                let listed = &mut self.directory(inode).listed;
                listed.forget_first_half();
                self.names = listed.len();
            }
        }
    }

    /// A program has found this inode under this name.
    pub fn found(&mut self, (directory, name): Place<'_>, attributes: &Attributes) {
        if attributes.kind == FileKind::Directory {
            return;
        }
        self.places.put(attributes.inode, (directory, name.clone()));
        // After a whole listing, the second lookup needs no request, and so earns its credit here.
        if let Some(known) = self.directories.peek_mut(&directory)
            && let Sweep::Whole(first) = &mut known.reading.sweep
            && *first.get_or_insert(attributes.inode) != attributes.inode
        {
            known.reading.sweep = Sweep::Fetching(usize::MAX);
            self.credit_walk();
        }
    }

    fn credit_walk(&mut self) {
        self.walk_credit = (self.walk_credit + 2).min(*WALKING.end());
    }

    /// A program begins to read this file. Returns the files that it will probably read next, if it
    /// is time to fetch more of them.
    pub fn read_after(&mut self, file: InodeId) -> Vec<InodeId> {
        let Some(&(directory, _)) = self.places.peek(&file) else {
            return Vec::new();
        };
        let Some(known) = self.directories.peek(&directory) else {
            return Vec::new();
        };
        self.scan.read((directory, &known.listed), file)
    }

    /// A program looks up a name that is not cached. Returns a question to send along.
    pub fn along_with(
        &mut self,
        (inode, name): Place<'_>,
        cache: &NamespaceCache,
        is_held: impl Fn(InodeId) -> bool,
    ) -> Option<NamespaceRead> {
        // The files of a held directory arrive with the holds on them.
        if is_held(inode) {
            let directory = self.directory(inode);
            directory.changing.requests += 1;
            directory.listed.visit(name, |amount| amount);
            return None;
        }
        let leased = cache.directory(inode).filter(|(_, attributes)| may_list(attributes));
        let is_walked = WALKING.contains(&self.walk_credit)
            && leased.is_some_and(|(_, attributes)| WALKED_ENTRIES.contains(&count_entries(attributes)));
        let directory = if is_walked {
            self.directory(inode)
        } else {
            self.directories.get_mut(&inode)?
        };
        let is_sweeping = leased.is_some_and(|(lease, _)| directory.is_sweeping(lease));
        let mut next = if is_sweeping {
            Vec::new()
        } else {
            directory.listed.visit(name, |amount| amount)
        };
        if next.is_empty() {
            let (lease, attributes) = leased?;
            let is_listed = directory.listed.len() as u64 == count_entries(attributes) && directory.listed.has(name);
            let reading = directory.reading_under(lease);
            let from = match reading.sweep {
                Sweep::NotBegun if !is_walked && !is_worth_fetching(attributes, reading.requests) => return None,
                Sweep::NotBegun if is_listed => 0,
                Sweep::NotBegun if is_walked && may_fetch_whole(attributes) => return Some(reading.list_whole(inode)),
                Sweep::NotBegun => return Some(reading.list(inode, 0)),
                Sweep::Whole(_) => return None,
                Sweep::Listing { cookie, due } => {
                    return (reading.requests >= due).then(|| reading.list(inode, cookie));
                }
                Sweep::Fetching(from) => from,
            };
            reading.sweep = Sweep::Fetching(from.saturating_add(SWEPT_TOGETHER));
            next = directory.listed.files(from, SWEPT_TOGETHER);
            next.retain(|(_, file)| !cache.has_attributes(*file));
        }
        let wanted = next.into_iter().filter(|(_, file)| !is_held(*file));
        let names: Vec<_> = wanted.map(|(name, _)| name).collect();
        (!names.is_empty()).then_some(NamespaceRead::ReadEntries { inode, names })
    }

    /// A program begins a listing that is not cached. Returns other listings to send along.
    pub fn listed_with(
        &self,
        directory: InodeId,
        cache: &NamespaceCache,
        is_held: impl Fn(InodeId) -> bool,
    ) -> Vec<NamespaceRead> {
        let (mut room, most) = (LISTED_TOGETHER, *WALKED_ENTRIES.end());
        let listing = |inode| {
            // With the lease on a directory, no other mount holds it.
            let (_, found) = cache.directory(inode)?;
            let may_search = found.rights.is_none_or(|rights| rights.execute);
            let is_wanted = may_list(found) && may_search && !is_held(inode) && !cache.is_listed(inode);
            room = room.checked_sub(Some(count_entries(found)).filter(|&it| is_wanted && it <= most)?)?;
            let (cookie, limit) = (0, most as u32);
            Some(NamespaceRead::ReadDirectory { inode, cookie, limit })
        };
        self.descent.after(directory).filter_map(listing).collect()
    }

    /// The leader has answered a lookup, and the question that went along with it.
    pub fn answered(
        &mut self,
        reads: &[NamespaceRead],
        answers: &[dfs_common::Result<NamespaceAnswer>],
        cache: &NamespaceCache,
    ) {
        let Some(NamespaceRead::Lookup { parent, .. }) = reads.first() else {
            return;
        };
        let Some((lease, _)) = cache.directory(*parent) else {
            return;
        };
        if let Some(Ok(NamespaceAnswer::Attributes(found))) = answers.first()
            && found.kind != FileKind::Directory
        {
            let reading = self.directory(*parent).reading_under(lease);
            reading.requests += 1;
            match reading.requests {
                1 => self.walk_credit = self.walk_credit.saturating_sub(1),
                2 => self.credit_walk(),
                _ => {}
            }
        }
        if let ([_, NamespaceRead::ReadDirectory { .. }], [_, answer]) = (reads, answers) {
            if let Ok(NamespaceAnswer::Directory { entries, end }) = answer {
                let names = entries
                    .iter()
                    .map(|it| (&it.name, it.attributes.inode, it.attributes.kind));
                let (cookie, is_last) = (0, *end);
                self.note_names(*parent, Page { cookie, names, is_last });
            } else {
                // Another mount holds a file. A request by names leaves that one out.
                self.directory(*parent).reading_under(lease).sweep = Sweep::Listing { cookie: 0, due: 0 };
            }
        }
        if let ([_, NamespaceRead::ReadNames { cookie, .. }], [_, Ok(NamespaceAnswer::Names { names, end })]) =
            (reads, answers)
        {
            let page = Page {
                cookie: *cookie,
                names: names.iter().map(|entry| (&entry.name, entry.inode, entry.kind)),
                is_last: *end,
            };
            self.note_names(*parent, page);
            let next = names.last().filter(|_| !end).map(|last| last.cookie);
            if let sweep @ Sweep::Listing { .. } = &mut self.directory(*parent).reading_under(lease).sweep {
                *sweep = next.map_or(Sweep::Fetching(0), |cookie| Sweep::Listing { cookie, due: 0 });
            }
        }
    }

    /// A program sets the attributes of a file that is not held. Returns its name if it follows
    /// another file of its directory, as with `chown -R`.
    pub fn edits(&mut self, file: InodeId) -> Option<(InodeId, ValidName)> {
        let place = self.places.peek(&file)?.clone();
        let before = self.directory(place.0).changing.edited.replace(file)?;
        (before != file).then_some(place)
    }

    /// A change needs the hold on a file in this directory. Returns how many others to ask for with
    /// it. `None`: the last request was in vain, so the change should be sent.
    pub fn to_hold(&mut self, directory: InodeId) -> Option<usize> {
        let changing = &mut self.directory(directory).changing;
        changing.requests += 1;
        if changing.pause_left > 0 {
            changing.pause_left -= 1;
            return None;
        }
        Some(if changing.has_held {
            HELD_TOGETHER - 1
        } else {
            HELD_FIRST
        })
    }

    /// The entries that follow this one, if the program changes them in an order.
    pub fn following(&mut self, (directory, name): Place<'_>, most: usize) -> Vec<ValidName> {
        let next = self.directory(directory).listed.visit(name, |_| most);
        next.into_iter().map(|(name, _)| name).collect()
    }

    /// Whether it is time to list a held directory, so that its files can be changed in any order.
    pub fn begins_listing(&mut self, directory: &Attributes) -> bool {
        let requests = &mut self.directory(directory.inode).changing.requests;
        let is_due = *requests >= count_entries(directory) / ENTRIES_PER_REQUEST;
        if is_due {
            *requests = 0;
        }
        is_due
    }

    /// Whether to try the order of the listing now, although this mount has seen none. Several
    /// programs may share the work, as with `xargs -P`.
    pub fn tries_order(&mut self, directory: InodeId) -> bool {
        let unordered = &mut self.directory(directory).changing.unordered;
        *unordered += 1;
        unordered.is_multiple_of(SENT_PER_TRY)
    }

    /// A request has got the hold on its file.
    pub fn held(&mut self, directory: InodeId) {
        let changing = &mut self.directory(directory).changing;
        (changing.has_held, changing.pause, changing.pause_left) = (true, 0, 0);
    }

    /// It has not.
    pub fn not_held(&mut self, directory: InodeId) {
        let changing = &mut self.directory(directory).changing;
        changing.pause = (changing.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
        changing.pause_left = changing.pause;
    }
}

impl ReadCost {
    const fn list_whole(&mut self, inode: InodeId) -> NamespaceRead {
        self.sweep = Sweep::Whole(None);
        let (cookie, limit) = (0, *WALKED_ENTRIES.end() as u32);
        NamespaceRead::ReadDirectory { inode, cookie, limit }
    }

    const fn list(&mut self, inode: InodeId, cookie: u64) -> NamespaceRead {
        self.sweep = Sweep::Listing {
            cookie,
            due: self.requests * 2,
        };
        NamespaceRead::ReadNames {
            inode,
            cookie,
            limit: NAMES_MAX as u32,
        }
    }
}
