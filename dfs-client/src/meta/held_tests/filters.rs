//! What a mount still knows of a large directory in its next epoch.

use super::*;

const FIRST_NAMES: u32 = 2_100;

fn numbered(number: u32) -> ValidName {
    ValidName::new(number.to_string()).unwrap()
}

fn mkdir(parent: InodeId, number: u32) -> NamespaceOp {
    let (name, mode) = (numbered(number), 0o755.into());
    NamespaceOp::Mkdir { parent, name, mode }
}

impl World {
    fn next_epoch(&mut self) {
        self.flush();
        let (session, epoch) = (self.mount, self.held.epoch().unwrap());
        self.submit(CommandKind::Release(dfs_common::Hold { session, epoch }));
        self.held.end_epoch();
        self.begin(100);
    }

    /// Holds the directory without any of its names.
    fn hold_large(&mut self, directory: InodeId) {
        let (session, epoch) = (self.mount, self.held.epoch().unwrap());
        assert!(self.held.missing(&mkdir(directory, 0), None).is_some());
        let ticket = self.held.now();
        let (hold, files) = (dfs_common::Hold { session, epoch }, Vec::new());
        let Done::Held(mut held) = self.submit(CommandKind::Hold { hold, directory, files }) else {
            panic!("no answer to a request for a hold");
        };
        let found = HeldDirectory {
            directory: held.remove(0),
            parent: TOP,
            names: Vec::new(),
            is_complete: false,
            list: dfs_common::wire::hold::ListGrant::NoList,
            files: Vec::new(),
        };
        assert!(self.held.hold_existing((epoch, ticket), found));
    }
}

#[test]
fn new_names_need_no_question_until_another_mount_changes_the_directory() {
    let mut world = World::new();
    world.begin_tree();
    let directory = world.directories[1];
    let mut count = 0;
    let mut add = |world: &mut World, more| {
        for number in count..count + more {
            world.change(ROOT, &mkdir(directory, number)).unwrap();
        }
        count += more;
        count
    };
    add(&mut world, FIRST_NAMES);
    for _ in 0..3 {
        world.next_epoch();
        // These two are sent.
        add(&mut world, 2);
        world.hold_large(directory);
        let before = world.local;
        let count = add(&mut world, 20);
        assert_eq!(world.local, before + 20);
        assert!((0..count).all(|number| !world.held.lacks(directory, &numbered(number))));
    }
    world.next_epoch();
    let foreign = world.request(world.other, ROOT, mkdir(directory, 9_999), None);
    world.send_past_obstacles(&foreign).unwrap();
    add(&mut world, 1);
    world.hold_large(directory);
    assert!(!world.held.lacks(directory, &numbered(9_999)));
}
