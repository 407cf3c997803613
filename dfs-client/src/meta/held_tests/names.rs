//! Names of held inodes are removed, linked and moved by the mount itself.

use dfs_common::ErrorCode;

use super::*;

impl World {
    /// Makes a change that must not need the group.
    fn here(&mut self, op: &NamespaceOp) -> Result<NamespaceChange, Error> {
        let before = self.local;
        let answer = self.change(ROOT, op);
        assert!(answer.is_err() || self.local == before + 1, "{op:?} was sent");
        answer
    }

    fn create(&mut self, kind: u8, parent: InodeId, number: u8) -> InodeId {
        match self.change(ROOT, &op(kind, parent, TOP, number, 0o644 | 1)) {
            Ok(NamespaceChange::Entry { attributes, .. }) => {
                self.inodes.push(attributes.inode);
                attributes.inode
            }
            other => panic!("{other:?}"),
        }
    }

    fn rename(&mut self, from: (InodeId, u8), to: (InodeId, u8)) -> Result<Option<(InodeId, u32)>, Error> {
        let op = NamespaceOp::Rename {
            parent: from.0,
            name: name(from.1),
            new_parent: to.0,
            new_name: name(to.1),
            mode: RenameMode::Replace,
        };
        match self.here(&op)? {
            NamespaceChange::Renamed { replaced } => Ok(replaced),
            other => panic!("{other:?}"),
        }
    }

    fn links(&self, inode: InodeId) -> Option<u32> {
        self.held.attributes(inode).map(|attributes| attributes.nlink)
    }
}

const CREATE: u8 = 0;
const MKDIR: u8 = 2;

fn unlink(parent: InodeId, number: u8) -> NamespaceOp {
    let name = name(number);
    NamespaceOp::Unlink { parent, name }
}

fn rmdir(parent: InodeId, number: u8) -> NamespaceOp {
    let name = name(number);
    NamespaceOp::Rmdir { parent, name }
}

fn link(inode: InodeId, parent: InodeId, number: u8) -> NamespaceOp {
    let name = name(number);
    NamespaceOp::Link { inode, parent, name }
}

#[test]
fn a_new_tree_is_removed_here() {
    let mut world = World::new();
    let top = world.create(MKDIR, TOP, 0);
    let mut directories = vec![top];
    for _ in 0..5 {
        let parent = directories[directories.len() - 1];
        for number in 1..NAMES {
            world.create(CREATE, parent, number);
        }
        directories.push(world.create(MKDIR, parent, 0));
    }
    directories.pop();
    while let Some(parent) = directories.pop() {
        assert_eq!(world.here(&rmdir(parent, 1)), Err(ErrorCode::NotDirectory.into()));
        assert_eq!(world.here(&unlink(parent, 0)), Err(ErrorCode::IsDirectory.into()));
        for number in 1..NAMES {
            world.here(&unlink(parent, number)).unwrap();
        }
        world.here(&rmdir(parent, 0)).unwrap();
        world.compare();
    }
    assert_eq!(world.held.size(), (1, 1), "only the top directory is left");
}

#[test]
fn a_file_that_is_replaced_again_and_again_takes_no_room() {
    let mut world = World::new();
    let top = world.create(MKDIR, TOP, 0);
    let mut last = world.create(CREATE, top, 1);
    for round in 0..200 {
        let new = world.create(CREATE, top, 2);
        assert_eq!(world.rename((top, 2), (top, 1)), Ok(Some((last, 0))));
        assert_eq!(world.held.size(), (2, 2), "round {round}");
        last = new;
    }
    world.compare();
}

#[test]
fn an_open_file_without_names_is_known_until_its_last_close() {
    let mut world = World::new();
    let top = world.create(MKDIR, TOP, 0);
    let (file, other) = (world.create(CREATE, top, 1), world.create(CREATE, top, 2));
    for _ in 0..2 {
        world.open(file);
        world.open(other);
    }
    world.here(&unlink(top, 1)).unwrap();
    assert_eq!(world.rename((top, 3), (top, 2)), Err(ErrorCode::NotFound.into()));
    world.create(CREATE, top, 3);
    assert_eq!(world.rename((top, 3), (top, 2)), Ok(Some((other, 0))));
    for inode in [file, other] {
        world.compare();
        assert_eq!(world.links(inode), Some(0));
        assert_eq!(world.here(&link(inode, top, 4)), Err(ErrorCode::NotFound.into()));
        // It changes through its handles, and the last change is still queued at the last close.
        world.here(&op(7, inode, TOP, 0, 4_096)).unwrap();
        world.close(inode);
        world.compare();
        assert_eq!(world.links(inode), Some(0));
        world.here(&op(5, inode, TOP, 0, 0o600)).unwrap();
        world.close(inode);
        assert_eq!(world.links(inode), None);
        world.purge();
        world.flush();
        let read = NamespaceRead::GetAttributes { inode };
        let answer = world.ask_past_obstacles(world.mount, &read);
        assert_eq!(answer.unwrap_err().code, ErrorCode::StaleInode);
    }
}

#[test]
fn hard_links_share_one_inode() {
    let mut world = World::new();
    let top = world.create(MKDIR, TOP, 0);
    let below = world.create(MKDIR, top, 0);
    let (file, other) = (world.create(CREATE, top, 1), world.create(CREATE, top, 2));
    world.here(&link(file, below, 1)).unwrap();
    world.here(&link(file, below, 2)).unwrap();
    assert_eq!(world.here(&link(file, below, 1)), Err(ErrorCode::Exists.into()));
    assert_eq!(world.here(&link(below, top, 3)), Err(ErrorCode::NotPermitted.into()));
    assert_eq!(world.links(file), Some(3));
    world.compare();
    // Onto itself, and onto another name of the same inode: nothing happens.
    assert_eq!(world.rename((top, 1), (top, 1)), Ok(None));
    assert_eq!(world.rename((top, 1), (below, 2)), Ok(None));
    assert_eq!(world.links(file), Some(3));
    // Another file replaces one of the names.
    assert_eq!(world.rename((top, 2), (below, 2)), Ok(Some((file, 2))));
    world.compare();
    assert_eq!(world.rename((below, 1), (below, 2)), Ok(Some((other, 0))));
    world.here(&unlink(top, 1)).unwrap();
    assert_eq!(world.links(file), Some(1));
    world.compare();
}

#[test]
fn what_depends_on_others_is_sent() {
    let mut world = World::new();
    let top = world.create(MKDIR, TOP, 0);
    let (one, two) = (world.create(MKDIR, top, 1), world.create(MKDIR, top, 2));
    let file = world.create(CREATE, one, 0);
    world.create(MKDIR, one, 1);
    assert_eq!(world.rename((one, 1), (one, 2)), Ok(None));
    let moves_directory = NamespaceOp::Rename {
        parent: one,
        name: name(2),
        new_parent: two,
        new_name: name(2),
        mode: RenameMode::Replace,
    };
    for op in [moves_directory, link(file, TOP, 3), unlink(TOP, 3)] {
        let before = world.local;
        world.change(ROOT, &op).unwrap();
        assert_eq!(world.local, before, "{op:?}");
        world.compare();
    }
    assert!(world.held.attributes(top).is_some());
}

#[test]
fn a_removal_that_is_sent_costs_only_the_directories_that_it_may_concern() {
    let mut world = World::new();
    let (top, other) = (world.create(MKDIR, TOP, 0), world.create(MKDIR, TOP, 1));
    let below = world.create(MKDIR, top, 0);
    world.interfere(top, None);
    world.hold_for(&op(CREATE, below, TOP, 1, 0o644));
    assert!(world.held.attributes(below).is_some());
    world.held.leave(&rmdir(other, 0), &[]);
    assert!(world.held.attributes(below).is_some());
    world.held.leave(&rmdir(top, 0), &[]);
    assert!(world.held.attributes(below).is_none());
}

/// Handles of the inode and of its directories report the error.
#[test]
fn a_refused_change_is_an_error_of_what_it_was_about() {
    let mut world = World::new();
    let top = world.create(MKDIR, TOP, 0);
    let file = world.create(CREATE, top, 1);
    world.here(&link(file, top, 2)).unwrap();
    world.rename((top, 1), (top, 3)).unwrap();
    world.here(&unlink(top, 2)).unwrap();
    let about = world.queue.iter().map(|(_, _, foreseen)| foreseen.subject);
    assert_eq!(about.collect::<Vec<_>>(), [Some(file), Some(file), Some(file), None]);
}

/// The group refuses the caller before it looks at the new name, and so must the mount.
#[test]
fn a_move_of_anothers_directory_onto_an_existing_name_is_denied() {
    let mut world = World::new();
    let mut mkdir = |parent, number, mode| match world.change(ROOT, &op(2, parent, TOP, number, mode)) {
        Ok(NamespaceChange::Entry { attributes, .. }) => attributes.inode,
        other => panic!("{other:?}"),
    };
    let parent = mkdir(TOP, 0, 0o777);
    let new_parent = mkdir(parent, 0, 0o777);
    mkdir(parent, 1, 0o755);
    mkdir(new_parent, 1, 0o755);
    let rename = NamespaceOp::Rename {
        parent,
        name: name(1),
        new_parent,
        new_name: name(1),
        mode: RenameMode::NoReplace,
    };
    let refusal = world.change(Caller { uid: 5, gid: 6 }, &rename).unwrap_err();
    assert_eq!(refusal.code, dfs_common::ErrorCode::AccessDenied);
}
