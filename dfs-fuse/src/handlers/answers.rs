//! Answers with attributes, and for how long the kernel may keep them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_client::{Client, OpenMode, Showing};
use dfs_common::wire::namespace::{Attributes, FileKind};
use dfs_common::{FileHandleId, InodeId, ValidName};
use fuser::{Errno, FileHandle, Generation, ReplyAttr, ReplyCreate, ReplyEntry};
use parking_lot::Mutex;

use crate::callers::UNSEEN;
use crate::convert;
use crate::directory::Directories;
use crate::ids::Ids;
use crate::kernel::Kernel;
use crate::moved::{self, Place, ShownNames, Verdict};
use crate::open_files::ForcedAnswer;
use crate::privileges::PrivilegedFiles;
use crate::restarts::Restarts;
use crate::stat::StatReply;
use crate::wal::WalIndexes;

/// How long the kernel may keep what it learns from setattr, link and create. It takes these
/// answers even if it was told to drop the inode's attributes before it reads them.
const OVERRIDES: Duration = Duration::ZERO;

/// How often such an answer is fetched again while another mount keeps changing the file. The next
/// change then corrects it.
const REFETCHES: u32 = 4;

/// Who wants a file's attributes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StatOrigin {
    Program,
    /// The kernel asks on its own behalf before it reads from its pages, and no program sees the
    /// answer.
    PageCache,
}

/// Answers that the kernel may keep.
#[derive(Clone, Debug)]
pub(super) struct Answers {
    pub(super) client: Client,
    pub(super) ids: Ids,
    generation: u32,
    pub(super) directories: Arc<Directories>,
    pub(super) privileged: Arc<PrivilegedFiles>,
    pub(super) names: Arc<Mutex<ShownNames>>,
    pub(super) kernel: Arc<Kernel>,
    pub(super) wal: Arc<WalIndexes>,
    pub(super) restarts: Arc<Restarts>,
}

impl Answers {
    pub(super) fn new(client: Client, kernel: Arc<Kernel>) -> Self {
        Self {
            ids: Ids::new(client.mapped_host()),
            generation: client.cluster().generation(),
            client,
            directories: Arc::default(),
            privileged: Arc::default(),
            kernel,
            wal: Arc::default(),
            restarts: Arc::default(),
            names: Arc::new(Mutex::new(ShownNames::new(Instant::now()))),
        }
    }

    /// Inode numbers are never reused, so one generation is enough for a cluster. The kernel
    /// expects 0 for the root.
    pub(super) fn generation(&self, inode: InodeId) -> Generation {
        match inode {
            InodeId::ROOT => Generation(0),
            _ => Generation(self.generation.into()),
        }
    }

    pub(super) fn entry(&self, reply: ReplyEntry, parent: InodeId, name: &ValidName, attributes: &Attributes) {
        self.names.lock().show(Instant::now(), (parent, name), attributes.inode);
        self.send_entry(reply, (parent, name), attributes);
    }

    fn send_entry(&self, reply: ReplyEntry, place: Place<'_>, attributes: &Attributes) {
        self.wal.note(place.1, attributes.inode);
        self.note(attributes);
        self.show(Some(place), attributes, |ttl| {
            reply.entry(&ttl, &self.ids.attr(attributes), self.generation(attributes.inode));
        });
    }

    /// Answers a lookup.
    pub(super) fn found(&self, reply: ReplyEntry, thread: u32, place: Place<'_>, found: Result<Attributes, Errno>) {
        let (parent, name) = place;
        self.kernel.note_lookup_by(thread);
        let has_moved = |inode| self.names.lock().has_moved(Instant::now(), thread, place, inode);
        let is_renamed = |file: &Attributes| {
            let has_one_name = file.kind == FileKind::Regular && file.nlink == 1;
            has_one_name && self.names.lock().show_if_renamed(Instant::now(), place, file.inode)
        };
        match found {
            Ok(attributes) if thread == UNSEEN && is_renamed(&attributes) => reply.error(Errno::ESTALE),
            Ok(attributes) if has_moved(attributes.inode) && moved::is_renaming(thread) => {
                let verdict = self.names.lock().moved(thread, place);
                match verdict {
                    Verdict::Show => self.send_entry(reply, place, &attributes),
                    Verdict::Restart => reply.error(Errno::ESTALE),
                }
            }
            Ok(attributes) => self.entry(reply, parent, name, &attributes),
            Err(Errno::ENOENT) => {
                self.names.lock().missing(thread, place);
                let mut showing = self.client.showing();
                // Inode 0 is the answer that the kernel may keep.
                let nothing = convert::no_inode();
                reply.entry(&showing.may_keep_missing(parent, name), &nothing, Generation(0));
            }
            Err(errno) => reply.error(errno),
        }
    }

    /// Answers with an entry that the kernel must look up again.
    pub(super) fn entry_once(&self, reply: ReplyEntry, attributes: &Attributes) {
        self.note(attributes);
        reply.entry(
            &OVERRIDES,
            &self.ids.attr(attributes),
            self.generation(attributes.inode),
        );
    }

    pub(super) fn attributes(&self, reply: StatReply, asker: StatOrigin, attributes: &Attributes) {
        if asker == StatOrigin::PageCache {
            let mut for_pages = attributes.clone();
            if self.client.answers_for_pages(&mut for_pages) {
                return reply.send(&Duration::ZERO, &for_pages, &self.ids.attr(&for_pages));
            }
        }
        self.note(attributes);
        if asker == StatOrigin::PageCache && convert::is_sparse(attributes) {
            // The page cache does not need to know how much space the file uses.
            return reply.send(&Duration::ZERO, attributes, &self.ids.attr(attributes));
        }
        self.show(None, attributes, |ttl| {
            reply.send(&ttl, attributes, &self.ids.attr(attributes));
        });
    }

    /// Whether the kernel's pages must go before it gets these attributes. It would drop them
    /// itself, but only after it has set the length, and another reader can get in between. A
    /// shorter length is the exception: the kernel would ignore it after the notification.
    pub(super) fn has_outdated_pages(&self, attributes: &Attributes) -> bool {
        let is_shorter = || {
            self.kernel
                .files
                .get(attributes.inode)
                .is_none_or(|file| file.may_exceed(attributes.length_bytes))
        };
        self.client.has_outdated_pages(attributes) && !is_shorter()
    }

    pub(super) async fn drop_outdated_pages(&self, attributes: &Attributes) {
        if self.has_outdated_pages(attributes) {
            self.client.drop_outdated_pages(attributes).await;
        }
    }

    /// Prepares an answer that the kernel takes in any case, so that it undoes no callback that has
    /// come since the count `asked` of `Recent`. The guard is to be dropped after the answer.
    pub(super) async fn forced(
        &self,
        mut attributes: Attributes,
        thread: u32,
        mut asked: u64,
    ) -> (Attributes, Option<ForcedAnswer>) {
        for _ in 0..REFETCHES {
            let Some(file) = self.kernel.files.get(attributes.inode) else {
                break;
            };
            if let Some(forcing) = file.force(thread, attributes.length_bytes, asked) {
                return (attributes, Some(forcing));
            }
            asked = self.kernel.recent.now();
            // The change has been made, so this is no reason to fail.
            attributes = self.client.attributes(attributes.inode).await.unwrap_or(attributes);
        }
        let file = self.kernel.files.get(attributes.inode);
        let forcing = file.and_then(|file| file.force(thread, attributes.length_bytes, u64::MAX));
        (attributes, forcing)
    }

    /// Answers `setattr`.
    pub(super) fn changed(&self, reply: ReplyAttr, attributes: &Attributes) {
        self.note(attributes);
        reply.attr(&OVERRIDES, &self.ids.attr(attributes));
    }

    /// Answers `create` and `tmpfile`.
    pub(super) fn created(&self, reply: ReplyCreate, mode: OpenMode, attributes: &Attributes, handle: FileHandleId) {
        self.note(attributes);
        let (handle, flags) = (FileHandle(handle.get()), convert::handle_flags(mode));
        reply.created(
            &OVERRIDES,
            &self.ids.attr(attributes),
            self.generation(attributes.inode),
            handle,
            flags,
        );
    }

    /// Calls `reply` with the time for which the kernel may keep this.
    fn show(&self, name: Option<(InodeId, &ValidName)>, attributes: &Attributes, reply: impl FnOnce(Duration)) {
        let mut showing = self.client.showing();
        reply(may_keep(&self.client, &mut showing, name, attributes));
    }

    pub(super) fn note(&self, attributes: &Attributes) {
        self.client.shows(attributes);
        self.privileged.note(attributes);
        self.directories.note(attributes);
        if attributes.kind == FileKind::Regular
            && let Some(file) = self.kernel.files.get(attributes.inode)
        {
            file.show(attributes.length_bytes);
        }
    }
}

/// How long the kernel may keep these attributes, and the name that led to them.
pub(super) fn may_keep(
    client: &Client,
    showing: &mut Showing<'_>,
    name: Option<(InodeId, &ValidName)>,
    attributes: &Attributes,
) -> Duration {
    if convert::is_sparse(attributes) {
        // Only `stat` finds out how much space the file uses.
        return Duration::ZERO;
    }
    if client.has_outdated_pages(attributes) {
        return Duration::ZERO;
    }
    showing.may_keep(name, attributes)
}
