//! What fills a table of the cluster is refused, and leaves room for others.

use dfs_common::snapshot::{MadeBy, SCHEDULES_MAX, SNAPSHOTS_AT_ONCE, SNAPSHOTS_MAX};
use dfs_common::wire::snapshots::{NewSnapshots, SnapshotChange};
use dfs_common::{ErrorCode, InodeId, ValidName, VolumeId, codec};

use super::clones::keep;
use super::snapshots::change;
use super::volumes::{add_volume, write};
use crate::command::{Command, CommandKind, Outcome};
use crate::state::State;
use crate::store::{MemoryStore, StoreError};
use crate::testing::{Bench, CLUSTER, TestHash};

fn with_volumes(protocol: u32, count: usize) -> (Bench, Vec<VolumeId>) {
    let mut bench = Bench::new();
    bench.submit(CommandKind::Finalize(protocol));
    let volumes = (0..count).map(|number| add_volume(&mut bench, &number.to_string()).0);
    let volumes = volumes.collect();
    (bench, volumes)
}

fn begin(bench: &mut Bench, volumes: &[VolumeId]) -> Outcome {
    let new = NewSnapshots {
        volumes: volumes.to_vec(),
        name: format!("{:0100}", bench.clock).parse().unwrap(),
        made_by: MadeBy::Administrator,
        held_until: Some(bench.now()),
    };
    bench.submit(CommandKind::BeginSnapshots(new))
}

fn take(bench: &mut Bench, volumes: &[VolumeId]) -> bool {
    let Outcome::Snapshots(Ok(begun)) = begin(bench, volumes) else {
        return false;
    };
    bench.submit(CommandKind::ConfirmSnapshots(begun.iter().map(|it| it.id).collect()));
    true
}

#[test]
fn volumes_that_take_all_the_snapshots_they_can_leave_some_for_others() {
    let (mut bench, volumes) = with_volumes(37, 100);
    let (greedy, others) = volumes.split_at(40);
    while take(&mut bench, greedy) {}
    assert!(greedy.iter().all(|&volume| !take(&mut bench, &[volume])));
    assert!(bench.state.snapshots().len() > SNAPSHOTS_MAX / 2);
    assert!((0..24).all(|_| take(&mut bench, others)));
}

#[test]
fn the_outcome_of_the_most_snapshots_at_once_fits_into_a_message() {
    let (mut bench, volumes) = with_volumes(37, SNAPSHOTS_AT_ONCE);
    let outcome = begin(&mut bench, &volumes);
    assert!(matches!(outcome, Outcome::Snapshots(Ok(_))));
    assert!(codec::encode(&outcome).is_ok());
}

/// Sets a schedule for each volume in one batch, and returns how many were accepted.
fn schedule_all(bench: &Bench, volumes: &[VolumeId]) -> usize {
    let retention = "last=1,hourly=1,daily=1,weekly=1,monthly=1,yearly=1";
    let command = |&volume| Command {
        time: bench.now(),
        kind: CommandKind::ChangeSnapshots(SnapshotChange::Schedule(volume, Some(retention.parse().unwrap()))),
    };
    let commands: Vec<Command> = volumes.iter().map(command).collect();
    let outcomes = bench.state.apply(&commands, b"p").unwrap();
    let is_accepted = |it: &&Outcome| **it == Outcome::Administered(Ok(()));
    outcomes.iter().filter(is_accepted).count()
}

#[test]
fn a_schedule_too_many_is_refused() {
    let (mut bench, volumes) = with_volumes(37, SCHEDULES_MAX + 1);
    assert_eq!(schedule_all(&bench, &volumes), SCHEDULES_MAX);
    let set = |volume| SnapshotChange::Schedule(volume, Some("daily=2".parse().unwrap()));
    assert_eq!(
        change(&mut bench, set(volumes[SCHEDULES_MAX])),
        Err(ErrorCode::InvalidArgument)
    );
    assert_eq!(change(&mut bench, set(volumes[0])), Ok(()));
    assert_eq!(change(&mut bench, SnapshotChange::Schedule(volumes[0], None)), Ok(()));
    assert_eq!(change(&mut bench, set(volumes[SCHEDULES_MAX])), Ok(()));
}

#[test]
fn a_path_that_is_no_text_is_shown_within_the_bound() {
    let mut bench = Bench::new();
    let mut directory = InodeId::ROOT;
    for _ in 0..20 {
        let op = dfs_common::wire::namespace::NamespaceOp::Mkdir {
            parent: directory,
            name: ValidName::new(&[0xff; 255][..]).unwrap(),
            mode: 0o755.into(),
        };
        directory = bench.entry(op).unwrap().inode;
    }
    assert!((4_090..=4_096).contains(&bench.state.path_of(directory).unwrap().len()));
}

#[test]
fn a_volume_that_clones_all_it_can_leaves_bases_for_small_files_of_others() {
    let mut bench = Bench::new();
    bench.submit(CommandKind::Finalize(37));
    let [greedy, other] = ["greedy", "other"].map(|name| add_volume(&mut bench, name).1);
    let clone = |bench: &mut Bench, directory| {
        let source = bench.create(directory, &bench.clock.to_string()).unwrap().inode;
        write(bench, source, 1 << 20).unwrap();
        keep(bench, source, source).ok().map(|base| (base, source))
    };
    let claims: Vec<_> = std::iter::from_fn(|| clone(&mut bench, greedy)).collect();
    assert_eq!(claims.len(), 4_096);
    // Another server, which has only the rows.
    let state = State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap();
    state
        .import(bench.rows().into_iter().map(Ok::<_, StoreError>), b"p")
        .unwrap();
    bench.state = state;
    assert_eq!(clone(&mut bench, greedy), None);
    assert!((0..500).all(|_| clone(&mut bench, other).is_some()));

    let rows = |bench: &Bench| bench.rows().iter().filter(|(key, _)| key[0] == b'B').count();
    bench.clock += 6_000_000_000;
    bench.submit(CommandKind::ReleaseBases(claims));
    assert_eq!(rows(&bench), 2 * 500);
}

#[test]
fn a_table_is_reported_from_four_fifths_on() {
    let (mut bench, volumes) = with_volumes(37, 128);
    let near = |bench: &Bench| -> Vec<_> { bench.state.near_limits().unwrap().iter().map(|it| it.what).collect() };
    assert!((0..102).all(|_| take(&mut bench, &volumes)));
    assert_eq!(near(&bench), [""; 0]);
    assert!(take(&mut bench, &volumes));
    assert_eq!(near(&bench), ["snapshots"]);
}

#[test]
fn schedules_are_reported_long_before_they_stall() {
    let (mut bench, volumes) = with_volumes(37, 16);
    for (count, &volume) in (1..).zip(&volumes) {
        let schedule = SnapshotChange::Schedule(volume, Some("hourly=500".parse().unwrap()));
        change(&mut bench, schedule).unwrap();
        assert_eq!(bench.state.near_limits().unwrap().len(), usize::from(count >= 11));
    }
    // With one more volume, the share would be less than a schedule keeps.
    assert!((0..501).all(|_| take(&mut bench, &volumes)));
}
