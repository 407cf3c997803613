//! A swap loses against every change, and old data stays exactly as long as something shows it.

use dfs_common::erasure::SHARDS;
use dfs_common::inline::Placement;
use dfs_common::ranges::ByteRanges;
use dfs_common::wire::namespace::{Attributes, NamespaceOp};
use dfs_common::wire::snapshots::SnapshotChange;
use dfs_common::wire::tiering::{MoveStep, Rule, TierChange};
use dfs_common::{CutKind, DataId, ErrorCode, InodeId, Scheme, StorageId, Tier, Timestamp};

use super::clones::{keep, share};
use super::snapshots::{change, take};
use super::volumes::write;
use crate::command::{ClusterEvent, Command, CommandKind, Outcome};
use crate::testing::Bench;

const LENGTH: u64 = 1 << 20;
const CODED: Tier = Tier {
    class: None,
    scheme: Scheme::Coded,
};

fn with_file() -> (Bench, InodeId) {
    let mut bench = Bench::new();
    let chains = (0..SHARDS as u32).map(|at| vec![StorageId(1 + at % 3)]).collect();
    bench.submit(CommandKind::Finalize(37));
    bench.submit(CommandKind::Cluster(vec![ClusterEvent::NewTierTable {
        tier: CODED,
        after: None,
        chains,
    }]));
    let inode = bench.create(InodeId::ROOT, "file").unwrap().inode;
    write(&mut bench, inode, LENGTH).unwrap();
    (bench, inode)
}

/// Returns the swap.
fn begin(bench: &mut Bench, inode: InodeId, tier: Tier) -> NamespaceOp {
    let (change, table) = (
        bench.stat(inode).unwrap().change,
        bench.state.routing().table_for(tier).unwrap(),
    );
    let copy = bench
        .entry(NamespaceOp::Move {
            inode,
            change,
            step: MoveStep::Begin(table),
        })
        .unwrap()
        .inode;
    let mut ranges = ByteRanges::default();
    ranges.insert(0..LENGTH);
    NamespaceOp::Move {
        inode,
        change: change + 1,
        step: MoveStep::Swap { copy, ranges },
    }
}

fn move_to(bench: &mut Bench, inode: InodeId, tier: Tier) -> Attributes {
    let swap = begin(bench, inode, tier);
    bench.entry(swap).unwrap()
}

/// Releases unused bases and purges all orphans. Returns the data that is removed.
fn purge(bench: &mut Bench) -> Vec<DataId> {
    let mut removed = Vec::new();
    for _ in 0..2 {
        while bench.state.has_removed_snapshots() {
            bench.submit(CommandKind::CollectSnapshots);
        }
        let time = Timestamp::from_nanos(bench.now().nanos + 60_000_000_000);
        let kind = CommandKind::ReleaseBases(bench.state.unused_claims(None, time).unwrap().0);
        bench.state.apply(&[Command { time, kind }], b"released").unwrap();
        let inodes = bench.state.orphan_numbers(None, 100).unwrap();
        removed.extend(bench.state.layouts_of(&inodes).unwrap().iter().map(|it| it.0));
        bench.submit(CommandKind::Purged { inodes });
    }
    removed
}

#[test]
fn a_move_keeps_what_programs_see_and_purges_only_the_old_data() {
    let (mut bench, inode) = with_file();
    let seen = |it: &Attributes| {
        let file = it.file.clone().unwrap();
        (
            it.inode,
            it.length_bytes,
            [it.atime, it.mtime, it.ctime],
            file.identity(),
            file.key,
            file.versions,
        )
    };
    let first = bench.stat(inode).unwrap();
    let cold = move_to(&mut bench, inode, CODED);
    let shards = cold.file.as_ref().unwrap().layers.cold().unwrap().base.data;
    assert_eq!(purge(&mut bench), [first.file.as_ref().unwrap().data]);
    let warm = move_to(&mut bench, inode, Tier::default());
    assert_eq!(purge(&mut bench), [cold.file.as_ref().unwrap().data, shards]);
    assert!(seen(&first) == seen(&cold) && seen(&first) == seen(&warm));
}

#[test]
fn every_change_wins_against_a_swap() {
    let changes: [fn(&mut Bench, InodeId); 5] = [
        |bench, inode| write(bench, inode, LENGTH).unwrap(),
        |bench, inode| {
            drop(
                bench
                    .change(NamespaceOp::Place {
                        inode,
                        placement: Placement::Chains,
                    })
                    .unwrap(),
            );
        },
        |bench, inode| {
            let kind = CutKind::Hole { start: 0, end: 1 };
            bench
                .change(NamespaceOp::BeginCut {
                    inode,
                    kind,
                    mtime: None,
                    only_in: None,
                })
                .unwrap();
        },
        |bench, _| _ = bench.unlink(InodeId::ROOT, "file").unwrap(),
        |bench, inode| drop(begin(bench, inode, Tier::default())),
    ];
    for change in changes {
        let (mut bench, inode) = with_file();
        let swap = begin(&mut bench, inode, CODED);
        change(&mut bench, inode);
        assert_eq!(bench.change(swap), Err(ErrorCode::ConditionFailed));
    }
    let (mut bench, inode) = with_file();
    let swap = begin(&mut bench, inode, CODED);
    purge(&mut bench);
    assert_eq!(bench.change(swap), Err(ErrorCode::ConditionFailed));
}

#[test]
fn shards_stay_until_the_last_snapshot_of_their_file_goes() {
    let (mut bench, inode) = with_file();
    let shards = move_to(&mut bench, inode, CODED).file.unwrap().layers.0[0].base.data;
    let snapshot = take(&mut bench);
    bench.unlink(InodeId::ROOT, "file").unwrap();
    assert!(!purge(&mut bench).contains(&shards));
    assert_eq!(bench.state.data_owners(&[shards]).unwrap(), [Some(inode)]);
    change(&mut bench, SnapshotChange::Remove(snapshot.id)).unwrap();
    assert!(purge(&mut bench).contains(&shards));
    assert!(bench.rows().iter().all(|(key, _)| !b"BFWb".contains(&key[0])));
}

#[test]
fn a_source_and_its_clones_name_each_other_after_moves() {
    let (mut bench, source) = with_file();
    let mut clones = Vec::new();
    for (name, tier) in [("one", CODED), ("two", Tier::default()), ("three", CODED)] {
        let clone = bench.create(InodeId::ROOT, name).unwrap().inode;
        let base = keep(&mut bench, source, clone).unwrap();
        share(&mut bench, clone, base, 0..LENGTH).unwrap();
        move_to(&mut bench, source, tier);
        purge(&mut bench);
        clones.push(clone);
        assert_eq!(bench.state.clones_of(source).ok().unwrap(), clones);
        assert!(
            clones
                .iter()
                .all(|&it| bench.state.clones_of(it).ok().unwrap().contains(&source))
        );
    }
    for name in ["one", "two", "three"] {
        bench.unlink(InodeId::ROOT, name).unwrap();
    }
    purge(&mut bench);
    assert!(bench.rows().iter().all(|(key, _)| key[0] != b'M'));
}

#[test]
fn a_class_that_is_released_leaves_its_tables_to_all_disks() {
    let (mut bench, class) = (with_file().0, "hdd".parse().unwrap());
    let tier = Tier::replicas(Some(class));
    for node in (1..=3).map(StorageId) {
        bench.submit(CommandKind::Tier(TierChange::SetClass(node, class)));
    }
    let event = dfs_chain::plan_tables(&bench.state.routing(), tier).unwrap().unwrap();
    bench.submit(CommandKind::Cluster(vec![event]));
    let table = bench.state.routing().table_for(tier).unwrap();
    let mut is_done = |change| bench.submit(CommandKind::Tier(change)) == Outcome::Administered(Ok(()));
    let assign = TierChange::SetClass(StorageId(1), "ssd".parse().unwrap());
    assert!(is_done(TierChange::AddRule(
        InodeId::ROOT,
        Rule { after_s: 1, to: tier }
    )));
    assert!(!is_done(assign.clone()) && !is_done(TierChange::Release(class)));
    assert!(
        is_done(TierChange::RemoveRules(InodeId::ROOT, None)) && is_done(TierChange::Release(class)) && is_done(assign)
    );
    assert_eq!(bench.state.routing().classes.tier_of(table), Tier::default());
}
