//! What is removed can be restored, until its time is over.

use dfs_common::policy::PolicyChange;
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceOp, NamespaceRead, RenameMode, XattrMode};
use dfs_common::wire::trash::TrashEntry;
use dfs_common::{ErrorCode, InodeId, Timestamp, TrashId, TrashTime};

use super::TOP;
use super::audit::records;
use crate::command::{CommandKind, Outcome};
use crate::testing::{Bench, name};

const KEPT: TrashTime = TrashTime { seconds: 60 };

fn rename(from: &str, to: &str) -> NamespaceOp {
    NamespaceOp::Rename {
        parent: TOP,
        name: name(from),
        new_parent: TOP,
        new_name: name(to),
        mode: RenameMode::Replace,
    }
}

impl Bench {
    pub(super) fn with_trash() -> Self {
        let mut bench = Self::new();
        let change = PolicyChange {
            trash: Some(KEPT),
            ..PolicyChange::default()
        };
        bench.change(NamespaceOp::SetPolicy { inode: TOP, change }).unwrap();
        bench
    }

    pub(super) fn trash(&self) -> Vec<TrashEntry> {
        let (all, next) = self
            .state
            .trash((dfs_common::SessionId::SYSTEM, TOP), None, 100)
            .unwrap();
        assert_eq!(next, None);
        // In pages it is the same.
        let (mut paged, mut after) = (Vec::new(), None);
        loop {
            let (page, next) = self
                .state
                .trash((dfs_common::SessionId::SYSTEM, TOP), after, 1)
                .unwrap();
            paged.extend(page);
            after = next;
            if after.is_none() {
                break;
            }
        }
        assert_eq!(paged, all);
        all
    }

    pub(super) fn restore(&mut self, id: TrashId, parent: InodeId, text: &str) -> Result<Attributes, ErrorCode> {
        let name = name(text);
        self.entry(NamespaceOp::Restore {
            id,
            parent,
            name,
            key: None,
        })
    }

    fn read_xattr(&self, inode: InodeId, text: &str) -> Result<Vec<u8>, ErrorCode> {
        let name = text.as_bytes().to_vec();
        match self.read(NamespaceRead::GetXattr { inode, name })? {
            NamespaceAnswer::Xattr(value) => Ok(value),
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn empty(&mut self, entries: Vec<TrashId>) {
        let done = self.submit(CommandKind::EmptyTrash(entries));
        assert_eq!(done, Outcome::Administered(Ok(())));
    }
}

#[test]
fn a_tree_comes_back_as_it_was() {
    let mut bench = Bench::with_trash();
    let directory = bench.mkdir(TOP, "d").unwrap();
    assert_eq!(directory.policy.trash, KEPT, "inherited");
    let below = bench.mkdir(directory.inode, "e").unwrap().inode;
    bench.set_xattr(below, "user.k", b"v", XattrMode::Either).unwrap();
    let file = bench.create(below, "f").unwrap();
    let link = bench.symlink(below, "l", "f").unwrap().inode;
    let (inodes, before) = (bench.state.counts().inodes, bench.list(TOP, 10).len());
    bench.unlink(below, "f").unwrap();
    bench.unlink(below, "l").unwrap();
    bench.rmdir(directory.inode, "e").unwrap();
    assert_eq!(bench.trash()[0].directory_path, None, "its directory is in the trash");
    assert_eq!(bench.trash()[2].directory_path.as_deref(), Some(&b"/d"[..]));
    bench.rmdir(TOP, "d").unwrap();
    // Nothing is left of them but the file, which may be open.
    assert_eq!(bench.stat(file.inode).unwrap().nlink, 0);
    for gone in [link, below, directory.inode] {
        assert_eq!(bench.stat(gone), Err(ErrorCode::StaleInode));
    }
    assert_eq!(bench.create(directory.inode, "x"), Err(ErrorCode::NotFound));
    assert_eq!(bench.state.counts().inodes, inodes - 4);
    assert_eq!(bench.state.counts().orphans, 0);

    let trash = bench.trash();
    assert_eq!(
        trash.iter().map(|entry| entry.id.inode).collect::<Vec<_>>(),
        [file.inode, link, below, directory.inode]
    );
    assert_eq!(trash[3].directory_path.as_deref(), Some(&b""[..]));
    assert_eq!(bench.restore(trash[0].id, below, "f"), Err(ErrorCode::NotFound));
    let restored = bench.restore(trash[3].id, TOP, "other").unwrap();
    assert!(restored.inode != directory.inode, "kernels take that one for removed");
    assert_eq!(
        (restored.nlink, restored.mode, restored.length_bytes),
        (2, directory.mode, 0)
    );
    let again = bench.restore(trash[2].id, restored.inode, "e").unwrap().inode;
    assert_eq!(bench.read_xattr(again, "user.k"), Ok(b"v".to_vec()));
    assert_eq!(bench.restore(trash[1].id, again, "l").unwrap().nlink, 1);
    let back = bench.restore(trash[0].id, again, "f").unwrap();
    assert_eq!(
        (back.inode, back.nlink, back.file, back.mode),
        (file.inode, 1, file.file, file.mode)
    );
    assert_eq!(bench.restore(trash[0].id, again, "g"), Err(ErrorCode::NotFound), "once");
    // The directories stay in the trash until somebody empties it, so their entries can follow.
    let left: Vec<TrashId> = bench.trash().iter().map(|entry| entry.id).collect();
    assert_eq!(left, [trash[2].id, trash[3].id]);
    bench.empty(left);
    assert_eq!(bench.trash(), []);
    assert_eq!(
        (bench.state.counts().inodes, bench.list(TOP, 10).len()),
        (inodes, before)
    );
    assert_eq!(bench.stat(restored.inode).unwrap().nlink, 3);
    bench.change(rename("other", "d")).unwrap();
    assert_eq!(
        bench.state.path_of_directory(again).unwrap().as_deref(),
        Some(&b"/d/e"[..])
    );
}

#[test]
fn only_the_last_name_counts_and_only_where_the_directory_says_so() {
    let mut bench = Bench::with_trash();
    let file = bench.create(TOP, "a").unwrap().inode;
    bench.link(file, TOP, "b").unwrap();
    bench.unlink(TOP, "a").unwrap();
    assert_eq!(bench.trash(), []);
    bench.create(TOP, "c").unwrap();
    bench.change(rename("c", "b")).unwrap();
    let trash = bench.trash();
    assert_eq!((trash.len(), trash[0].id.inode, &trash[0].name), (1, file, &name("b")));
    assert_eq!(bench.restore(trash[0].id, TOP, "b"), Err(ErrorCode::Exists));
    bench.caller.uid = 1_000;
    assert_eq!(bench.restore(trash[0].id, TOP, "d"), Err(ErrorCode::NotPermitted));
    bench.caller.uid = 0;
    bench.restore(trash[0].id, TOP, "d").unwrap();
    let change = PolicyChange {
        trash: Some(TrashTime::default()),
        ..PolicyChange::default()
    };
    bench.change(NamespaceOp::SetPolicy { inode: TOP, change }).unwrap();
    bench.unlink(TOP, "d").unwrap();
    assert_eq!(bench.trash(), []);
    assert_eq!(bench.state.counts().orphans, 1);
}

#[test]
fn what_leaves_the_trash_is_purged() {
    let mut bench = Bench::with_trash();
    let file = bench.create(TOP, "f").unwrap().inode;
    bench.mkdir(TOP, "d").unwrap();
    bench.unlink(TOP, "f").unwrap();
    bench.rmdir(TOP, "d").unwrap();
    let trash = bench.trash();
    let after = |entry: &TrashEntry| Timestamp::from_nanos(entry.removed_at.nanos + 60_000_000_001);
    let outdated = |bench: &Bench, now| bench.state.outdated_trash(now, 10).unwrap();
    assert_eq!(outdated(&bench, trash[0].removed_at), []);
    assert_eq!(outdated(&bench, after(&trash[0])), [trash[0].id]);
    let both = outdated(&bench, after(&trash[1]));
    assert_eq!(both, [trash[0].id, trash[1].id]);
    bench.empty(both.clone());
    bench.empty(both);
    assert_eq!(bench.trash(), []);
    assert_eq!(bench.state.counts().orphans, 1);
    assert_eq!(bench.submit(CommandKind::Purged { inodes: vec![file] }), Outcome::Done);
    assert_eq!(bench.stat(file), Err(ErrorCode::StaleInode));
    assert_eq!(bench.state.counts().orphans, 0);
}

#[test]
fn the_audit_trail_has_one_record_for_each_entry_that_left_the_trash() {
    const FILES: usize = 4_200;
    let mut bench = Bench::with_trash();
    for _ in 0..FILES {
        bench.create(TOP, "file").unwrap();
        bench.unlink(TOP, "file").unwrap();
    }
    let mut entries = bench
        .state
        .outdated_trash(Timestamp::from_nanos(i64::MAX), FILES)
        .unwrap();
    let inode = InodeId(1 << 40);
    entries.push(TrashId { inode, ..entries[0] });
    assert_eq!(bench.submit(CommandKind::EmptyTrash(entries.clone())), Outcome::Paused);
    bench.empty(entries.clone());
    bench.empty(entries);
    let records = records(&bench);
    assert_eq!(records.iter().filter(|it| it.contains("empty-trash")).count(), FILES);
}

#[test]
fn a_directory_without_a_trash_above_it_stays_as_long_as_its_entries() {
    let mut bench = Bench::new();
    let [inode, other] = ["d", "other"].map(|name| bench.mkdir(TOP, name).unwrap().inode);
    let change = PolicyChange {
        trash: Some(KEPT),
        ..PolicyChange::default()
    };
    bench.change(NamespaceOp::SetPolicy { inode, change }).unwrap();
    bench.create(inode, "f").unwrap();
    bench.unlink(inode, "f").unwrap();
    bench.rmdir(TOP, "d").unwrap();
    let trash = bench.trash();
    let place = |name: &str| trash.iter().find(|it| it.name.as_bytes() == name.as_bytes()).unwrap();
    assert_eq!(place("f").relative_path.as_deref(), Some(&b"/d"[..]));
    assert_eq!(place("d").id.until, place("f").id.until);
    let below_other = bench.state.trash((dfs_common::SessionId::SYSTEM, other), None, 100);
    assert_eq!(below_other.unwrap().0, []);
    bench.rmdir(TOP, "other").unwrap();
    assert_eq!(bench.trash().len(), 2, "nothing was removed from that one");
}
