//! A mount's cache of names and attributes under caching leases.
//!
//! Invariant: while the mount's leases last, the cache has what the leader would answer, except for
//! this mount's own changes that are still under way.
//!
//! An answer is cached only for inodes that were neither recalled nor changed by this mount since
//! the question was sent.

use std::cmp::Ordering;
use std::num::NonZeroUsize;

use dfs_common::planted::{self, Bug};
use dfs_common::wire::lease::{Grant, LeaseRun, Recalls};
use dfs_common::wire::namespace::{
    Attributes, DirectoryEntry, FileKind, ListedName, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead,
};
use dfs_common::{Error, ErrorCode, InodeId, Result, ValidName};
use lru::LruCache;
use rustc_hash::FxHashSet;

use crate::answers::{is_certain, subjects};
use crate::listings::{Listings, Page};
use crate::sequence::{EventLog, Sequence, Stamp};

/// Maximum number of cached inodes: some 30 MiB with their names.
const INODES: NonZeroUsize = NonZeroUsize::new(1 << 16).unwrap();

/// Maximum number of cached names.
const NAMES: NonZeroUsize = NonZeroUsize::new(1 << 17).unwrap();

/// What is known of an inode.
#[derive(Debug)]
struct CachedInode {
    /// Cached names refer to their directory by this number, so they are void once the directory
    /// has left the cache.
    number: u64,
    attributes: Option<Attributes>,
    /// A symbolic link's target.
    link: Option<Vec<u8>>,
    /// A directory's parent.
    parent: Option<InodeId>,
}

/// A name, or the fact that it does not exist.
#[derive(Clone, Copy, Debug)]
struct Name {
    /// [`CachedInode::number`] of its directory.
    directory: u64,
    inode: Option<InodeId>,
}

/// Tells one lease on a directory from the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DirectoryLease(u64);

/// What outdates an answer about an inode.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Event {
    Recall(InodeId),
    OwnChange(InodeId),
}

/// What the leader answered to a change.
#[derive(Clone, Copy, Debug)]
pub struct ChangeOutcome<'a> {
    pub change: &'a NamespaceChange,
    /// Attributes as they were after the change.
    pub present: &'a [Attributes],
    /// Every inode that it affected.
    pub touched: &'a [InodeId],
    pub grant: Option<&'a Grant>,
    /// The request was sent more than once, so others may have made changes since the answer was
    /// true.
    pub repeated: bool,
}

/// The run that an answer to a request for recalls belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunHeard {
    /// The present one. The recalls have been carried out.
    Same,
    /// A later one begins. Everything was dropped.
    Next,
    /// An earlier one. A leader that has been replaced may answer for a moment after its successor;
    /// what it says has no effect.
    Former,
}

/// See the module.
#[derive(Debug)]
pub struct NamespaceCache {
    run: LeaseRun,
    /// Number of the last recall that was carried out in this run.
    recalls: u64,
    known: LruCache<InodeId, CachedInode>,
    names: LruCache<(InodeId, ValidName), Name>,
    listings: Listings,
    next_number: u64,
    events: EventLog<Event>,
}

impl Default for NamespaceCache {
    fn default() -> Self {
        Self::new(Sequence::default())
    }
}

impl NamespaceCache {
    #[must_use]
    pub fn new(sequence: Sequence) -> Self {
        Self {
            run: LeaseRun::default(),
            recalls: 0,
            known: LruCache::new(INODES),
            names: LruCache::new(NAMES),
            listings: Listings::default(),
            next_number: 0,
            events: EventLog::new(sequence),
        }
    }

    /// The run of its leases and the last recall that was carried out: what a request for recalls
    /// states.
    #[must_use]
    pub const fn position(&self) -> (LeaseRun, u64) {
        (self.run, self.recalls)
    }

    /// Whether anything can be cached.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.run != LeaseRun::default()
    }

    /// Carries out recalls.
    pub fn recall(&mut self, recalls: &Recalls) -> RunHeard {
        let heard = match recalls.run.cmp(&self.run) {
            Ordering::Less => return RunHeard::Former,
            Ordering::Equal => {
                for inode in recalls.inodes.iter().filter(|_| !planted::is(Bug::RecallIgnored)) {
                    self.known.pop(inode);
                }
                let written = recalls.write_leases.iter().map(|recall| recall.inode);
                let held = recalls.holds.iter().map(|recall| recall.inode);
                let recalled = recalls.inodes.iter().copied().chain(written).chain(held);
                self.events.record(recalled.map(Event::Recall));
                RunHeard::Same
            }
            Ordering::Greater => {
                if !planted::is(Bug::CacheOutlivesRun) {
                    self.clear();
                }
                self.events.record_all();
                self.run = recalls.run;
                RunHeard::Next
            }
        };
        self.recalls = recalls.number;
        heard
    }

    /// Drops everything, and caches nothing until a run begins.
    pub fn clear(&mut self) {
        self.run = LeaseRun::default();
        self.recalls = 0;

        self.known.clear();
        self.names.clear();
        self.listings.clear();
    }

    /// The stamp for a request that is sent now.
    #[must_use]
    pub fn now(&self) -> Stamp {
        self.events.now()
    }

    /// The inodes among these whose lease came with an answer, and has not been recalled since.
    fn leased(&self, asked: Stamp, grant: &Grant, inodes: impl Iterator<Item = InodeId>) -> FxHashSet<InodeId> {
        let is_granted = |inode| !grant.except.contains(&inode) || planted::is(Bug::ExceptionIgnored);
        let is_crossed =
            |inode| self.events.has_since(asked, &Event::Recall(inode)) && !planted::is(Bug::CrossedAnswerCached);
        inodes
            .filter(|&inode| grant.run == self.run && is_granted(inode) && !is_crossed(inode))
            .collect()
    }

    /// Caches answers to questions. `is_held`: inodes that this mount changes by itself, without
    /// the leader; what the leader knows of them is out of date.
    pub fn learn<'a>(
        &mut self,
        asked: Stamp,
        grant: &Grant,
        answers: impl IntoIterator<Item = (&'a NamespaceRead, &'a Result<NamespaceAnswer>)>,
        is_held: impl Fn(InodeId) -> bool,
    ) {
        for (read, answer) in answers {
            let leased = self.leased(asked, grant, subjects(read, answer));
            let may = |inode: InodeId| leased.contains(&inode) && !is_held(inode);
            match (read, answer) {
                (NamespaceRead::Lookup { parent, name }, Ok(NamespaceAnswer::Attributes(attributes))) => {
                    if may(*parent) {
                        self.put_name(asked, *parent, name, Some(attributes.inode));
                    }
                    if may(attributes.inode) {
                        self.put_child(asked, *parent, attributes);
                    }
                }
                (NamespaceRead::Lookup { parent, name }, Err(error))
                    if error.code == ErrorCode::NotFound && may(*parent) =>
                {
                    self.put_name(asked, *parent, name, None);
                }
                (NamespaceRead::GetAttributes { .. }, Ok(NamespaceAnswer::Attributes(attributes)))
                    if may(attributes.inode) =>
                {
                    self.put(asked, attributes);
                }
                (NamespaceRead::ReadLink { inode }, Ok(NamespaceAnswer::Link(target))) if may(*inode) => {
                    if let Some(known) = self.entry(asked, *inode) {
                        known.link = Some(target.clone());
                    }
                }
                (NamespaceRead::Parent { inode }, Ok(NamespaceAnswer::Parent(parent))) if may(*inode) => {
                    if let Some(known) = self.entry(asked, *inode) {
                        known.parent = Some(*parent);
                    }
                }
                (NamespaceRead::ReadEntries { inode, .. }, Ok(NamespaceAnswer::Directory { entries, .. })) => {
                    self.learn_entries(asked, *inode, entries, may);
                }
                (
                    NamespaceRead::ReadDirectory { inode, cookie, .. },
                    Ok(NamespaceAnswer::Directory { entries, end }),
                ) => {
                    self.learn_entries(asked, *inode, entries, may);
                    let page = Page {
                        cookie: *cookie,
                        names: entries.iter().map(ListedName::from),
                        is_last: *end,
                    };
                    self.learn_listing(asked, *inode, page, may);
                }
                (NamespaceRead::ReadNames { inode, cookie, .. }, Ok(NamespaceAnswer::Names { names, end })) => {
                    let page = Page {
                        cookie: *cookie,
                        names: names.iter().cloned(),
                        is_last: *end,
                    };
                    self.learn_listing(asked, *inode, page, may);
                }
                _ => {}
            }
        }
    }

    fn learn_entries(
        &mut self,
        asked: Stamp,
        directory: InodeId,
        entries: &[DirectoryEntry],
        may: impl Fn(InodeId) -> bool,
    ) {
        for entry in entries {
            if may(directory) {
                self.put_name(asked, directory, &entry.name, Some(entry.attributes.inode));
            }
            if is_certain(entry) && may(entry.attributes.inode) {
                self.put_child(asked, directory, &entry.attributes);
            }
        }
    }

    fn learn_listing(
        &mut self,
        asked: Stamp,
        directory: InodeId,
        page: Page<impl Iterator<Item = ListedName>>,
        may: impl Fn(InodeId) -> bool,
    ) {
        if may(directory)
            && let Some(number) = self.entry(asked, directory).map(|known| known.number)
        {
            self.listings.learn((directory, number), page);
        }
    }

    /// Updates the cache after this mount has made a change. `None`: it is unknown whether the
    /// change took effect.
    pub fn changed(
        &mut self,
        asked: Stamp,
        op: &NamespaceOp,
        answer: Option<ChangeOutcome<'_>>,
        is_held: impl Fn(InodeId) -> bool,
    ) {
        for (parent, name) in op.names() {
            if !planted::is(Bug::OwnNameKept) {
                self.names.pop(&(parent, name.clone()));
            }
            if !planted::is(Bug::OwnListingKept) {
                self.listings.forget(parent);
            }
        }
        let mut touched: Vec<InodeId> = op.parents().chain(op.subject()).collect();
        let Some(answer) = answer else {
            if op.names().next().is_some() {
                // It may have removed or moved an inode that only the leader knows, and of which an
                // earlier answer is still on its way.
                self.known.clear();
                self.events.record_all();
            }
            for inode in touched {
                self.forget(inode);
            }
            return;
        };
        touched.extend(answer.touched);
        if let NamespaceChange::Entry { attributes, .. } = answer.change {
            touched.push(attributes.inode);
        }
        touched.sort_unstable();
        touched.dedup();
        let grant = answer.grant.filter(|_| !answer.repeated);
        let leased = grant.map(|grant| self.leased(asked, grant, touched.iter().copied()));
        let may = |inode: InodeId| leased.as_ref().is_some_and(|leased| leased.contains(&inode)) && !is_held(inode);
        for &inode in &touched {
            let present = answer.present.iter().find(|attributes| attributes.inode == inode);
            if is_held(inode) {
                // Its names change without the leader too.
                self.known.pop(&inode);
            } else if let Some(attributes) = present.filter(|_| may(inode)) {
                self.put(asked, attributes);
            } else {
                self.drop_attributes(inode);
            }
            // The attributes of a directory that was moved do not say where it is now.
            if let (NamespaceOp::Rename { .. }, Some(known)) = (op, self.known.peek_mut(&inode)) {
                known.parent = None;
            }
        }
        let named_now = match answer.change {
            NamespaceChange::Entry { attributes, .. } => Some(Some(attributes.inode)),
            NamespaceChange::Removed { .. } => Some(None),
            _ => None,
        };
        if let (Some(inode), Some((parent, name))) = (named_now, op.names().next())
            && may(parent)
        {
            self.put_name(asked, parent, name, inode);
        }
        self.events.record(touched.into_iter().map(Event::OwnChange));
    }

    /// Updates the cache after the leader has refused a change. The reason may be another change by
    /// this mount whose answer has not arrived yet, and the caller now knows of that one.
    pub fn refused(&mut self, op: &NamespaceOp) {
        for (parent, name) in op.names() {
            self.names.pop(&(parent, name.clone()));
            self.listings.forget(parent);
            self.events.record([Event::OwnChange(parent)]);
        }
    }

    fn drop_attributes(&mut self, inode: InodeId) {
        if let Some(known) = self.known.peek_mut(&inode) {
            known.attributes = None;
            known.parent = None;
        }
    }

    /// The entry of an inode, unless this mount changed it after the question was sent.
    fn entry(&mut self, asked: Stamp, inode: InodeId) -> Option<&mut CachedInode> {
        if self.events.has_since(asked, &Event::OwnChange(inode)) {
            return None;
        }
        Some(self.entry_of(inode))
    }

    fn entry_of(&mut self, inode: InodeId) -> &mut CachedInode {
        let next_number = &mut self.next_number;
        self.known.get_or_insert_mut(inode, || {
            *next_number += 1;
            CachedInode {
                number: *next_number,
                attributes: None,
                link: None,
                parent: None,
            }
        })
    }

    fn put(&mut self, asked: Stamp, attributes: &Attributes) {
        let inode = attributes.inode;
        let known = self.known.peek(&inode).and_then(|known| known.attributes.as_ref());
        let is_newest = match known {
            Some(known) => known.change <= attributes.change,
            None => !self.events.has_since(asked, &Event::OwnChange(inode)),
        };
        if is_newest {
            self.entry_of(inode).attributes = Some(attributes.clone());
        }
    }

    /// Caches what a name in `parent` has led to. Each listing of a directory needs its parent.
    fn put_child(&mut self, asked: Stamp, parent: InodeId, attributes: &Attributes) {
        self.put(asked, attributes);
        if attributes.kind == FileKind::Directory
            && let Some(known) = self.entry(asked, attributes.inode)
        {
            known.parent = Some(parent);
        }
    }

    fn put_name(&mut self, asked: Stamp, parent: InodeId, name: &ValidName, inode: Option<InodeId>) {
        if let Some(directory) = self.entry(asked, parent).map(|known| known.number) {
            self.names.put((parent, name.clone()), Name { directory, inode });
        }
    }

    fn name(&self, parent: InodeId, name: &ValidName) -> Option<Name> {
        let directory = self.known.peek(&parent)?;
        let name = self.names.peek(&(parent, name.clone()))?;
        (name.directory == directory.number).then_some(*name)
    }

    /// The inode that a name refers to, if the cache has the name.
    #[must_use]
    pub fn child(&self, parent: InodeId, name: &ValidName) -> Option<InodeId> {
        self.name(parent, name)?.inode
    }

    /// Whether the cache knows that a name does not exist.
    #[must_use]
    pub fn lacks(&self, parent: InodeId, name: &ValidName) -> bool {
        self.name(parent, name).is_some_and(|name| name.inode.is_none())
    }

    /// The answer to this question, if it is in the cache.
    pub fn read(&mut self, read: &NamespaceRead) -> Option<Result<NamespaceAnswer>> {
        match read {
            NamespaceRead::Lookup { parent, name } => {
                let found = self.name(*parent, name)?;
                self.known.promote(parent);
                self.names.promote(&(*parent, name.clone()));
                match found.inode {
                    Some(inode) => self.attributes(inode).map(NamespaceAnswer::Attributes).map(Ok),
                    None => Some(Err(Error::from(ErrorCode::NotFound))),
                }
            }
            NamespaceRead::GetAttributes { inode } => self.attributes(*inode).map(NamespaceAnswer::Attributes).map(Ok),
            NamespaceRead::ReadLink { inode } => {
                let target = self.known.get(inode)?.link.clone()?;
                Some(Ok(NamespaceAnswer::Link(target)))
            }
            NamespaceRead::Parent { inode } => {
                let parent = self.known.get(inode)?.parent?;
                Some(Ok(NamespaceAnswer::Parent(parent)))
            }
            NamespaceRead::ReadDirectory { inode, cookie, limit } => self.page(*inode, *cookie, *limit).map(Ok),
            NamespaceRead::GetXattr { inode, .. } => {
                (!self.attributes(*inode)?.has_xattrs).then(|| Err(Error::from(ErrorCode::NoAttribute)))
            }
            NamespaceRead::ListXattr { inode } => {
                (!self.attributes(*inode)?.has_xattrs).then(|| Ok(NamespaceAnswer::XattrNames(Vec::new())))
            }
            NamespaceRead::ReadNames { inode, cookie, limit } => {
                let number = self.known.get(inode)?.number;
                let (page, end) = self.listings.page((*inode, number), *cookie, *limit as usize)?;
                let names = page.to_vec();
                Some(Ok(NamespaceAnswer::Names { names, end }))
            }
            NamespaceRead::ReadEntries { .. }
            | NamespaceRead::TestLock { .. }
            | NamespaceRead::Locks { .. }
            | NamespaceRead::Access { .. }
            | NamespaceRead::StatFs { .. } => None,
        }
    }

    pub(crate) fn directory(&self, inode: InodeId) -> Option<(DirectoryLease, &Attributes)> {
        let known = self.known.peek(&inode)?;
        Some((DirectoryLease(known.number), known.attributes.as_ref()?))
    }

    pub(crate) fn is_listed(&self, inode: InodeId) -> bool {
        let known = self.known.peek(&inode);
        known.is_some_and(|known| self.listings.has((inode, known.number)))
    }

    pub(crate) fn has_attributes(&self, inode: InodeId) -> bool {
        self.known.peek(&inode).is_some_and(|known| known.attributes.is_some())
    }

    fn attributes(&mut self, inode: InodeId) -> Option<Attributes> {
        self.known.get(&inode)?.attributes.clone()
    }

    /// Part of a listing, if the attributes of all its entries are known too.
    fn page(&mut self, inode: InodeId, cookie: u64, limit: u32) -> Option<NamespaceAnswer> {
        let number = self.known.get(&inode)?.number;
        let (page, end) = self.listings.page((inode, number), cookie, limit as usize)?;
        let entry = |entry: &ListedName| {
            Some(DirectoryEntry {
                cookie: entry.cookie,
                name: entry.name.clone(),
                attributes: self.known.peek(&entry.inode)?.attributes.clone()?,
            })
        };
        Some(NamespaceAnswer::Directory {
            entries: page.iter().map(entry).collect::<Option<_>>()?,
            end,
        })
    }

    /// Whether the cache has the same version of these attributes.
    #[must_use]
    pub fn vouches(&self, attributes: &Attributes) -> bool {
        let known = self.known.peek(&attributes.inode);
        let known = known.and_then(|known| known.attributes.as_ref());
        known.is_some_and(|known| known.change == attributes.change)
    }

    /// This mount has changed the inode by itself, without the leader.
    pub fn forget(&mut self, inode: InodeId) {
        self.known.pop(&inode);
        self.events.record([Event::OwnChange(inode)]);
    }
}
