//! Answers reads of inodes in snapshots, and of the directory that lists a volume's snapshots.
//!
//! The ordinary code reads and checks the rows of a snapshot under their original numbers. This
//! module translates the numbers on the way in and out.

use dfs_common::access::DataPlace;
use dfs_common::actor::Actor;
use dfs_common::wire::namespace::{Attributes, DirectoryEntry, ListedName, NamespaceAnswer, NamespaceRead};
use dfs_common::{
    CutEpoch, ErrorCode, InodeId, LastCuts, Rights, SessionId, Snapshot, SnapshotSlot, UserId, ValidName,
};

use super::view::AsOf;
use crate::access::{Checker, data_rights};
use crate::obstacle::{OpError, OpResult};
use crate::read;
use crate::refusal::Refusal;
use crate::rows::{Body, InodeRow};
use crate::state::machine::State;
use crate::state::users;
use crate::store::Store;

/// A session, and its user if it is not a host's.
type Requester<'a> = (SessionId, Option<&'a (UserId, Actor)>);

/// Cookies below this belong to `.` and `..`.
const FIRST_COOKIE: u64 = 3;

fn show(snapshot: &Snapshot, attributes: &mut Attributes) {
    attributes.inode = snapshot.inode(attributes.inode);
    if attributes.volume != snapshot.volume {
        (attributes.nlink, attributes.length_bytes) = (2, 0);
    }
    if let Some(rights) = &mut attributes.rights {
        rights.write = false;
    }
    if let Some(file) = &mut attributes.file {
        (file.cut, file.cuts) = (CutEpoch::NONE, LastCuts::default());
    }
}

/// Answers a read of a directory that has these entries, no extended attributes and no locks.
fn answer_from(mut entries: Vec<DirectoryEntry>, read: &NamespaceRead) -> OpResult<NamespaceAnswer> {
    let mut page = |cookie: u64, limit: u32| {
        entries.retain(|entry| entry.cookie > cookie);
        let end = entries.len() <= limit.max(1) as usize;
        (entries.drain(..).take(limit.max(1) as usize).collect::<Vec<_>>(), end)
    };
    Ok(match read {
        NamespaceRead::ReadDirectory { cookie, limit, .. } => {
            let (entries, end) = page(*cookie, *limit);
            NamespaceAnswer::Directory { entries, end }
        }
        NamespaceRead::ReadNames { cookie, limit, .. } => {
            let (entries, end) = page(*cookie, *limit);
            NamespaceAnswer::Names {
                names: entries.iter().map(ListedName::from).collect(),
                end,
            }
        }
        NamespaceRead::ReadEntries { names, .. } => {
            entries.retain(|entry| names.contains(&entry.name));
            NamespaceAnswer::Directory { entries, end: true }
        }
        NamespaceRead::Lookup { name, .. } => {
            let found = entries.into_iter().find(|entry| entry.name == *name);
            NamespaceAnswer::Attributes(found.ok_or(ErrorCode::NotFound)?.attributes)
        }
        NamespaceRead::ListXattr { .. } => NamespaceAnswer::XattrNames(Vec::new()),
        NamespaceRead::GetXattr { .. } => return Err(ErrorCode::NoAttribute.into()),
        _ => return Err(ErrorCode::InvalidArgument.into()),
    })
}

impl<S: Store> State<S> {
    /// Runs `work` on the snapshot that an inode is in. What it finds counts only if the snapshot
    /// still exists afterwards.
    pub(in crate::state) fn in_snapshot<T>(
        &self,
        inode: InodeId,
        work: impl FnOnce(&Snapshot, &AsOf<'_, S>) -> OpResult<T>,
    ) -> OpResult<T> {
        let find = || {
            let found = inode
                .snapshot()
                .and_then(|slot| self.cache.read().snapshots.in_slot(slot).cloned());
            found.ok_or(Refusal::Gone(inode))
        };
        let snapshot = find()?;
        let done = work(
            &snapshot,
            &AsOf {
                state: self,
                snapshot: Some(&snapshot),
            },
        );
        find()?;
        done
    }

    fn read_checked(
        &self,
        rows: &AsOf<'_, S>,
        (session, user): Requester<'_>,
        read: &NamespaceRead,
    ) -> OpResult<NamespaceAnswer> {
        let hasher = self.hasher.as_ref();
        match (user, read) {
            (_, NamespaceRead::Access { inode, user: about }) => {
                users::access(rows, hasher, (session, user), (*inode, about.as_ref()))
            }
            (Some((_, actor)), _) => Checker::new(rows, hasher, session, actor).without_grants().read(read),
            (None, _) => read::read(rows, hasher, session, read),
        }
    }

    /// The caller must not have the lock of the cache.
    pub(in crate::state) fn read_snapshot(
        &self,
        asker: Requester<'_>,
        read: &NamespaceRead,
    ) -> OpResult<NamespaceAnswer> {
        let inode = read.subject();
        match read {
            // Nobody writes there, so no lock is in anybody's way.
            NamespaceRead::TestLock { .. } => return Ok(NamespaceAnswer::Lock(None)),
            NamespaceRead::Locks { .. } => return Ok(NamespaceAnswer::Locks(Vec::new())),
            _ if inode.snapshot() == Some(SnapshotSlot::LIST) => return self.read_list(asker, read),
            _ => {}
        }
        let original = read.about(inode.original());
        self.in_snapshot(inode, |snapshot, rows| {
            let row = InodeRow::get(rows, inode.original())?.ok_or(Refusal::Gone(inode))?;
            if row.volume != snapshot.volume {
                let Body::Directory { parent, .. } = row.body else {
                    return Err(Refusal::Gone(inode).into());
                };
                if InodeRow::get(rows, parent)?.is_none_or(|above| above.volume != snapshot.volume) {
                    return Err(Refusal::Gone(inode).into());
                }
                if read.is_long() || matches!(read, NamespaceRead::Lookup { .. }) {
                    return answer_from(Vec::new(), read);
                }
            }
            let mut answer = self.read_checked(rows, asker, &original)?;
            match &mut answer {
                NamespaceAnswer::Attributes(attributes) => show(snapshot, attributes),
                NamespaceAnswer::Directory { entries, .. } => entries
                    .iter_mut()
                    .for_each(|entry| show(snapshot, &mut entry.attributes)),
                NamespaceAnswer::Names { names, .. } => names
                    .iter_mut()
                    .for_each(|name| name.inode = snapshot.inode(name.inode)),
                NamespaceAnswer::Parent(parent) if inode.original() == snapshot.root => {
                    *parent = inode.in_snapshot(SnapshotSlot::LIST);
                }
                NamespaceAnswer::Parent(parent) => *parent = snapshot.inode(*parent),
                _ => {}
            }
            Ok(answer)
        })
    }

    /// Whoever may search the root of a volume may list its snapshots. Without any, the directory
    /// does not exist.
    fn read_list(&self, asker: Requester<'_>, read: &NamespaceRead) -> OpResult<NamespaceAnswer> {
        let (inode, root) = (read.subject(), read.subject().original());
        let present = AsOf {
            state: self,
            snapshot: None,
        };
        let row = InodeRow::get(&present, root)?.ok_or(ErrorCode::NotFound)?;
        let catalog = std::sync::Arc::clone(&self.cache.read().snapshots);
        let newest = catalog
            .complete(row.volume)
            .next_back()
            .filter(|it| it.root == root)
            .ok_or(ErrorCode::NotFound)?;
        if let Some((_, actor)) = asker.1 {
            let checker = Checker::new(&present, self.hasher.as_ref(), asker.0, actor).without_grants();
            checker.check_read(&NamespaceRead::Parent { inode: root })?;
        }
        match read {
            NamespaceRead::Parent { .. } => return Ok(NamespaceAnswer::Parent(root)),
            NamespaceRead::Access { .. } => return self.read_checked(&present, asker, &read.about(root)),
            NamespaceRead::GetAttributes { .. } => {
                let user = asker.1.map(|(_, actor)| &actor.user);
                return Ok(NamespaceAnswer::Attributes(Attributes {
                    mode: 0o555,
                    nlink: 2 + catalog.complete(row.volume).count() as u32,
                    length_bytes: 0,
                    mtime: newest.created_at,
                    ctime: newest.created_at,
                    change: catalog.live.revision,
                    has_xattrs: false,
                    rights: user.map(|user| Rights {
                        read: true,
                        write: false,
                        execute: true,
                        uid: user.uid,
                        gid: user.gid,
                    }),
                    ..row.attributes(inode)
                }));
            }
            _ => {}
        }
        let mut entries = Vec::new();
        for snapshot in catalog.complete(row.volume) {
            let name = ValidName::new(snapshot.name.as_str()).map_err(OpError::Answer)?;
            if matches!(read, NamespaceRead::Lookup { name: wanted, .. } if *wanted != name) {
                continue;
            }
            let rows = AsOf {
                state: self,
                snapshot: Some(snapshot),
            };
            let Some(row) = InodeRow::get(&rows, root)? else {
                continue;
            };
            let mut attributes = row.attributes(root);
            if let Some((_, actor)) = asker.1 {
                Checker::new(&rows, self.hasher.as_ref(), asker.0, actor)
                    .without_grants()
                    .show(&mut attributes)?;
            }
            show(snapshot, &mut attributes);
            entries.push(DirectoryEntry {
                cookie: FIRST_COOKIE + u64::from(snapshot.id.0),
                name,
                attributes,
            });
        }
        answer_from(entries, read)
    }

    /// What a user's capability for a file in a snapshot is bound to, if the user may read it.
    pub(in crate::state) fn snapshot_data(
        &self,
        session: SessionId,
        actor: &Actor,
        inode: InodeId,
    ) -> OpResult<DataPlace> {
        self.in_snapshot(inode, |snapshot, rows| {
            match data_rights(
                &Checker::new(rows, self.hasher.as_ref(), session, actor).without_grants(),
                inode.original(),
            )? {
                ((true, _), place) if place.volume == snapshot.volume => Ok(DataPlace {
                    snapshot: inode.snapshot(),
                    ..place
                }),
                _ => Err(ErrorCode::AccessDenied.into()),
            }
        })
    }

    /// The present root of the volume that an inode of a snapshot belongs to. Any other inode
    /// itself.
    pub(in crate::state) fn root_for(&self, inode: InodeId) -> InodeId {
        let root = inode
            .snapshot()
            .and_then(|slot| Some(self.cache.read().snapshots.in_slot(slot)?.root));
        root.unwrap_or(inode.original())
    }

    /// The row of an inode, also of one in a snapshot.
    pub(in crate::state) fn row_of(&self, inode: InodeId) -> Result<Option<InodeRow>, crate::store::StoreError> {
        let snapshot = match inode.snapshot() {
            None | Some(SnapshotSlot::LIST) => None,
            Some(slot) => match self.cache.read().snapshots.in_slot(slot) {
                None => return Ok(None),
                found => found.cloned(),
            },
        };
        InodeRow::get(
            &AsOf {
                state: self,
                snapshot: snapshot.as_ref(),
            },
            inode.original(),
        )
    }
}
