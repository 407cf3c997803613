//! Histories that are too rare for the search of the gate.

use dfs_common::InodeId;
use dfs_common::inline::Placement;

use crate::changes::Editor;
use crate::run;
use crate::servers::Servers;
use crate::steps::{Change, Step};

/// A history ignores refused changes, so it would not notice if it had no inline files.
#[tokio::test(start_paused = true)]
async fn a_put_is_inline_until_it_is_changed() {
    let servers = Servers::start(1, 3);
    let mount = Box::pin(servers.connect()).await;
    for (change, placement) in [
        (Change::Put(0, 'a'), Placement::Inline),
        (Change::Truncate(0, 10), Placement::Chains),
    ] {
        let before = Editor::new(&servers, &mount.cluster, InodeId::ROOT, 1).await;
        Box::pin(before.apply(change)).await.unwrap();
        let after = Editor::new(&servers, &mount.cluster, InodeId::ROOT, 1).await;
        assert_eq!(after.file(0).unwrap().file.as_ref().unwrap().placement, placement);
    }
}

#[test]
fn backups_and_rollbacks_follow_an_inline_file_to_its_chain() {
    for changes in [
        [Change::Truncate(0, 0), Change::Truncate(0, 700)],
        [Change::Truncate(0, 0), Change::Write(0, 2_097_159)],
        [Change::Truncate(0, 10), Change::Truncate(0, 20_000)],
        [Change::Punch(0, 0), Change::Own(0, 1)],
        [Change::WriteAndDie(0), Change::Put(0, 'b')],
        [Change::Put(0, 'a'), Change::Link(0, 0, 'b')],
        [Change::Remove(0), Change::Mkdir(0, 'a')],
    ] {
        let mut steps = vec![Step::Change(Change::Put(0, 'a')), Step::Backup, Step::Snapshot(0)];
        steps.extend(changes.map(Step::Change));
        steps.extend([Step::Backup, Step::RollBack(60), Step::Backup]);
        assert_eq!(run(1, &steps), Ok(()), "{changes:?}");
    }
}

#[test]
fn the_policy_of_a_symlink_is_no_difference() {
    let steps = [
        Step::Change(Change::Symlink(0, 'b')),
        Step::Snapshot(0),
        Step::Change(Change::Policy(0, "write_level", "ALL")),
        Step::RollBack(60),
    ];
    run(1, &steps).unwrap();
}

#[test]
fn an_unchanged_entry_inherits_again_when_its_directory_loses_its_list() {
    // Picks 1 and 3 are the root and `/a`, which is backed up. On the standby, 3 is `/a/b`.
    let list = Some("everyone=all");
    let steps = [
        Step::Change(Change::Access(1, list)),
        Step::Change(Change::Mkdir(0, 'a')),
        Step::Change(Change::Mkdir(1, 'b')),
        Step::Change(Change::Access(3, list)),
        Step::Tamper(Change::Access(3, list)),
        Step::Change(Change::Access(3, None)),
        Step::Backup,
    ];
    run(0, &steps).unwrap();
}

#[test]
fn a_backup_follows_a_list_that_an_entry_inherits_from_outside_its_volume() {
    // Picks 241 and 881 are the root, and 290 is the volume.
    let steps = [
        Step::Change(Change::Access(241, Some("everyone=read"))),
        Step::Change(Change::Volume(319, 'b')),
        Step::Change(Change::Symlink(605, 'b')),
        Step::Change(Change::Mkdir(596, 'a')),
        Step::Change(Change::Access(290, Some("everyone=read"))),
        Step::Backup,
        Step::Backup,
        Step::Change(Change::Access(881, Some("everyone=all"))),
        Step::Backup,
    ];
    run(32_747, &steps).unwrap();
}

#[test]
fn a_check_accepts_the_list_that_a_file_got_through_another_name() {
    let steps = [
        Step::Change(Change::Volume(459, 'c')),
        Step::Change(Change::Rename(143, 196, 'a')),
        Step::Change(Change::Replace(861, None)),
        Step::Backup,
        Step::Change(Change::Mkdir(548, 'b')),
        Step::Change(Change::Access(353, Some("everyone=read"))),
        Step::Change(Change::Create(605, 'c', 1_048_526)),
        Step::Change(Change::Link(181, 922, 'c')),
        Step::KilledFollower(76),
        Step::Change(Change::Mkdir(802, 'b')),
        Step::Backup,
    ];
    run(57_074, &steps).unwrap();
}

#[test]
fn a_check_accepts_a_linked_file_without_a_list_in_a_new_directory() {
    let steps = [
        Step::Change(Change::Remove(185)),
        Step::Change(Change::Mkdir(661, 'b')),
        Step::Change(Change::Create(78, 'a', 2_097_159)),
        Step::Change(Change::Mkdir(476, 'd')),
        Step::Change(Change::Link(343, 510, 'd')),
        Step::Backup,
        Step::Change(Change::Access(977, Some("everyone=all"))),
        Step::Change(Change::Write(694, 2_097_159)),
        Step::Change(Change::Replace(165, Some('c'))),
        Step::Backup,
    ];
    run(65_177, &steps).unwrap();
}

#[test]
fn an_attribute_is_removed_through_one_name_while_it_is_read_through_another() {
    let steps = [
        Step::Change(Change::Create(535, 'd', 2_097_159)),
        Step::Change(Change::Link(298, 372, 'c')),
        Step::Change(Change::Mkdir(797, 'a')),
        Step::Change(Change::Link(618, 477, 'd')),
        Step::Change(Change::Access(314, Some("everyone=all"))),
        Step::Snapshot(0),
        Step::Change(Change::Mkdir(686, 'b')),
        Step::Backup,
        Step::Change(Change::Attribute(864, Some(2))),
        Step::Change(Change::Access(538, None)),
        Step::Tamper(Change::Replace(797, Some('c'))),
        Step::Change(Change::Link(256, 948, 'b')),
        Step::Change(Change::Write(226, 5000)),
        Step::RollBack(59),
        Step::Change(Change::Own(838, 1)),
        Step::Change(Change::Truncate(65, 0)),
        Step::Damage(805),
    ];
    run(86_434, &steps).unwrap();
}

#[test]
fn a_restored_clone_keeps_its_holes() {
    let steps = [
        Step::Change(Change::Create(35, 'a', 5000)),
        Step::Change(Change::Link(469, 275, 'd')),
        Step::Change(Change::WriteAndDie(812)),
        Step::Change(Change::Mkdir(18, 'b')),
        Step::Change(Change::Volume(431, 'c')),
        Step::Change(Change::RenameDirectory(68, 268, 'c')),
        Step::Change(Change::Create(32, 'b', 0)),
        Step::Backup,
        Step::Change(Change::Write(459, 2_097_159)),
        Step::Change(Change::Clone(671, 859, 'd')),
        Step::Snapshot(672),
        Step::Change(Change::WriteAndDie(511)),
        Step::RollBack(23),
    ];
    run(41_295, &steps).unwrap();
}

#[test]
fn a_restored_volume_follows_the_present_list_above_it() {
    let steps = [
        Step::Change(Change::Access(443, Some("everyone=read"))),
        Step::Change(Change::Volume(418, 'b')),
        Step::Snapshot(87),
        Step::Change(Change::Access(577, Some("everyone=all"))),
        Step::RollBack(44),
    ];
    run(57_167, &steps).unwrap();
}
