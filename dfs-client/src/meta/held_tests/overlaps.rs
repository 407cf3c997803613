//! Answers that grant holds, while other changes of the mount are in flight.

use dfs_common::wire::hold::ListGrant;

use super::*;

#[test]
fn an_answer_older_than_what_happened_since_does_not_count() {
    let mut held = HoldTable::default();
    let mut world = World::new();
    let reservation = Reservation {
        first: InodeId(900),
        end: InodeId(910),
        epoch: dfs_common::HoldEpoch(1),
    };
    held.begin(reservation);
    let created = world.change(ROOT, &op(2, TOP, TOP, 0, 0o755)).unwrap();
    let NamespaceChange::Entry { attributes, .. } = created else {
        panic!("{created:?}");
    };
    let ticket = held.now();
    let left = held.leave(&op(5, attributes.inode, TOP, 0, 0o700), &[]);
    held.lost(&left);
    held.hold_created(
        (reservation.epoch, ticket),
        (TOP, &name(0)),
        &attributes,
        ListGrant::NoList,
    );
    assert!(held.attributes(attributes.inode).is_none());
    let ticket = held.now();
    held.leave(&op(9, TOP, TOP, 0, 0), &[]);
    held.hold_created(
        (reservation.epoch, ticket),
        (TOP, &name(0)),
        &attributes,
        ListGrant::NoList,
    );
    assert!(held.attributes(attributes.inode).is_none());
    let ticket = held.now();
    held.hold_created(
        (dfs_common::HoldEpoch(2), ticket),
        (TOP, &name(0)),
        &attributes,
        ListGrant::NoList,
    );
    assert!(held.attributes(attributes.inode).is_none(), "another epoch");
    // More is touched than can be remembered.
    let ticket = held.now();
    for number in 0..10_000 {
        held.leave(&op(5, InodeId(2_000 + number), TOP, 0, 0o700), &[]);
    }
    held.hold_created(
        (reservation.epoch, ticket),
        (TOP, &name(0)),
        &attributes,
        ListGrant::NoList,
    );
    assert!(held.attributes(attributes.inode).is_none(), "too much happened");
    let ticket = held.now();
    held.hold_created(
        (reservation.epoch, ticket),
        (TOP, &name(0)),
        &attributes,
        ListGrant::NoList,
    );
    assert!(held.attributes(attributes.inode).is_some());
}

/// Another program on the mount has made a change in the directory before, and makes files beside
/// it. Neither is a reason to distrust the answer about the directory.
#[test]
fn a_busy_mount_gets_and_keeps_a_hold_on_an_existing_directory() {
    let (mut held, mut world) = (HoldTable::default(), World::new());
    let epoch = dfs_common::HoldEpoch(1);
    let (first, end) = (InodeId(900), InodeId(910));
    held.begin(Reservation { first, end, epoch });
    let created = world.change(ROOT, &op(2, TOP, TOP, 0, 0o755)).unwrap();
    let NamespaceChange::Entry { attributes, .. } = created else {
        panic!("{created:?}");
    };
    let directory = attributes.inode;
    let mkdir = |parent| op(2, parent, TOP, 1, 0o755);
    let earlier = held.leave(&mkdir(directory), &[]);
    held.lost(&earlier);
    let ticket = held.now();
    held.leave(&mkdir(TOP), &[]);
    let too_early = held.now();
    let found = HeldDirectory {
        directory: attributes.clone(),
        parent: TOP,
        names: Vec::new(),
        is_complete: true,
        list: ListGrant::NoList,
        files: Vec::new(),
    };
    assert!(held.missing(&mkdir(directory), None).is_some());
    assert!(held.hold_existing((epoch, ticket), found));
    // Its name is looked up only once.
    let (parent, answer) = (TOP, Ok(NamespaceAnswer::Attributes(attributes)));
    let lookup = NamespaceRead::Lookup { parent, name: name(0) };
    held.learn(too_early, &lookup, &answer);
    assert_eq!(held.read(&lookup), None);
    held.learn(held.now(), &lookup, &answer);
    assert_eq!(held.read(&lookup), Some(answer));
    let rmdir = |parent| NamespaceOp::Rmdir { parent, name: name(0) };
    held.leave(&rmdir(InodeId(2_000)), &[]);
    assert!(held.attributes(directory).is_some(), "it is known not to be there");
    held.leave(&rmdir(TOP), &[]);
    assert!(held.attributes(directory).is_none());
}
