//! A removal takes its whole tree, and nothing else, whatever happens between its steps.

use dfs_common::wire::namespace::{NamespaceOp, RenameMode};
use dfs_common::wire::removal::RemovalAction::{self, Cancel, Start};
use dfs_common::wire::removal::{Removal, RemovalState};
use dfs_common::{ErrorCode, InodeId, NodeName, Role, VolumeChange, VolumeLimits};
use proptest::prelude::*;

use super::TOP;
use super::snapshots::{act, take, tree};
use crate::command::{CommandKind, Outcome};
use crate::testing::{Bench, create_op, name};

fn administer(bench: &mut Bench, command: CommandKind) -> Result<(), ErrorCode> {
    let (asker, command) = (NodeName::new(Role::Admin, 7), Box::new(command));
    let Outcome::Administered(done) = bench.submit(CommandKind::By { asker, command }) else {
        panic!()
    };
    done.map_err(|error| error.code)
}

fn ask(bench: &mut Bench, root: InodeId, action: RemovalAction) -> Result<(), ErrorCode> {
    administer(bench, CommandKind::Removal(root, "/tree".into(), action))
}

fn make_volume(bench: &mut Bench, directory: InodeId) -> Result<(), ErrorCode> {
    let change = VolumeChange::Limits(VolumeLimits::default());
    administer(bench, CommandKind::ChangeVolume { directory, change })
}

fn step(bench: &mut Bench, root: InodeId) -> Outcome {
    bench.submit(CommandKind::RemovalStep(root, bench.state.next_removed(root)))
}

fn finish(bench: &mut Bench, root: InodeId) -> Removal {
    for _ in 0..100 {
        assert_eq!(step(bench, root), Outcome::Done);
    }
    bench
        .state
        .removals()
        .unwrap()
        .into_iter()
        .find(|it| it.root == root)
        .unwrap()
}

fn with_root() -> (Bench, InodeId) {
    let mut bench = Bench::new();
    bench.submit(CommandKind::BeginWith(37));
    bench.submit(CommandKind::BeginEvents);
    let root = bench.mkdir(TOP, "tree").unwrap().inode;
    (bench, root)
}

#[test]
fn a_volume_goes_at_any_depth_and_width() {
    let (mut bench, root) = with_root();
    make_volume(&mut bench, root).unwrap();
    let deepest = (0..2_500).fold(root, |above, _| bench.mkdir(above, "d").unwrap().inode);
    for number in 0..500 {
        bench.symlink(deepest, &number.to_string(), "/").unwrap();
    }
    ask(&mut bench, root, Start).unwrap();
    assert_eq!(make_volume(&mut bench, root), Err(ErrorCode::Busy));
    let it = finish(&mut bench, root);
    assert_eq!((it.state, it.removed, it.expected), (RemovalState::Done, 3_001, 3_001));
    assert!(bench.list(TOP, 9).is_empty() && bench.state.volumes().unwrap().is_empty());
    assert_eq!(bench.state.counts().inodes, 1);
}

#[test]
fn a_late_step_spares_what_was_moved_out_or_cancelled() {
    let (mut bench, root) = with_root();
    let saved = bench.mkdir(root, "saved").unwrap().inode;
    bench.create(saved, "file").unwrap();
    ask(&mut bench, root, Start).unwrap();
    let late = CommandKind::RemovalStep(root, bench.state.next_removed(root));
    bench
        .change(NamespaceOp::Rename {
            parent: root,
            name: name("saved"),
            new_parent: TOP,
            new_name: name("saved"),
            mode: RenameMode::Replace,
        })
        .unwrap();
    // Its leases were not recalled.
    bench.create(root, "new").unwrap();
    bench.submit(late);
    ask(&mut bench, root, Cancel).unwrap();
    assert_eq!(finish(&mut bench, root).state, RemovalState::Cancelled);
    assert!(bench.lookup(saved, "file").is_ok() && bench.lookup(root, "new").is_ok());
    assert_eq!(ask(&mut bench, root, Cancel), Err(ErrorCode::NotFound));
}

#[test]
fn a_tree_that_is_renamed_stays() {
    let (mut bench, root) = with_root();
    ask(&mut bench, root, Start).unwrap();
    bench
        .change(NamespaceOp::Rename {
            parent: TOP,
            name: name("tree"),
            new_parent: TOP,
            new_name: name("kept"),
            mode: RenameMode::Replace,
        })
        .unwrap();
    assert!(matches!(finish(&mut bench, root).state, RemovalState::Failed(_)) && bench.stat(root).is_ok());
}

#[test]
fn the_root_and_volumes_below_stay() {
    let (mut bench, root) = with_root();
    assert_eq!(ask(&mut bench, TOP, Start), Err(ErrorCode::InvalidArgument));
    let volume = bench.mkdir(root, "volume").unwrap().inode;
    ask(&mut bench, root, Start).unwrap();
    make_volume(&mut bench, volume).unwrap();
    assert!(matches!(finish(&mut bench, root).state, RemovalState::Failed(_)));
    assert!(bench.stat(volume).is_ok());
}

#[test]
fn a_held_file_must_be_returned_first() {
    let (mut bench, root) = with_root();
    let epoch = bench.reserve(InodeId(0)).epoch;
    let request = bench.told(create_op(root, "held"), epoch, None);
    bench.send(request).unwrap();
    ask(&mut bench, root, Start).unwrap();
    assert!(matches!(step(&mut bench, root), Outcome::Obstructed(_)));
    bench.submit(CommandKind::Release(dfs_common::Hold {
        session: bench.session,
        epoch,
    }));
    assert_eq!(finish(&mut bench, root).state, RemovalState::Done);
}

#[test]
fn the_list_is_bounded_and_keeps_those_that_run() {
    let (mut bench, top) = with_root();
    for number in 0..300 {
        let root = bench.mkdir(top, &number.to_string()).unwrap().inode;
        assert_eq!(ask(&mut bench, root, Start).is_ok(), number <= 63 * 4, "{number}");
        if number % 4 != 0 {
            step(&mut bench, root);
        }
    }
    let all = bench.state.removals().unwrap();
    assert_eq!((all.len(), all.iter().filter(|it| it.is_running()).count()), (128, 64));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn steps_change_no_name_outside_the_tree_or_in_a_snapshot(
        actions in proptest::collection::vec((0_u8..11, 0_usize..100, 0_usize..100), 60..120)
    ) {
        let (mut bench, root) = with_root();
        let outside = |bench: &Bench| tree(bench, TOP).into_keys().filter(|it| !it.starts_with("/tree")).collect::<Vec<_>>();
        for &action in &actions[..50] {
            act(&mut bench, action);
        }
        let (snapshot, then) = (take(&mut bench), tree(&bench, TOP));
        ask(&mut bench, root, Start).unwrap();
        for &action in &actions[50..] {
            let mut claimed = bench.state.next_removed(root);
            claimed.retain(|it| it.0 % 3 != action.1 as u64 % 3);
            act(&mut bench, action);
            let before = outside(&bench);
            bench.submit(CommandKind::RemovalStep(root, claimed));
            prop_assert_eq!(outside(&bench), before);
        }
        prop_assert_eq!(finish(&mut bench, root).state, RemovalState::Done);
        prop_assert_eq!(bench.lookup(TOP, "tree"), Err(ErrorCode::NotFound));
        prop_assert_eq!(tree(&bench, snapshot.inode(TOP)), then);
    }
}
