use std::sync::Arc;

use dfs_common::wire::namespace::{FileKind, SetAttributes, SetTime, WriteCommit};
use dfs_common::{BlockIndex, ChainId, ChainTableId, ChunkIndex, ChunkVersion, Hold, InodeId, LastCuts, Level, Policy};

use super::*;
use crate::acknowledged::{AcknowledgedRun, WrittenRun};
use crate::arrival::Arrival;
use crate::budget::Budget;
use crate::dirty::{FLUSH_AGE_MS, Slab};
use crate::pending::{CommitReason, Lengths};

mod calls;

fn inner() -> FileCore {
    let zero = Timestamp::default();
    let attributes = Attributes {
        inode: InodeId(9),
        kind: FileKind::Regular,
        mode: 0o644,
        nlink: 1,
        uid: 0,
        gid: 0,
        rdev: 0,
        length_bytes: 100,
        atime: zero,
        mtime: zero,
        ctime: zero,
        crtime: zero,
        change: 5,
        file: None,
        policy: Policy::default(),
        has_xattrs: false,
        volume: dfs_common::VolumeId::DEFAULT,
        rights: None,
    };
    FileCore::new(attributes, &Layout::new(ChainTableId(1), 0), Some(5))
}

fn file_attributes() -> dfs_common::wire::namespace::FileAttributes {
    dfs_common::wire::namespace::FileAttributes {
        data: dfs_common::DataId::default(),
        layout: Layout::new(ChainTableId(1), 0),
        key: dfs_common::wire::namespace::WrappedKey {
            kek_version: 1,
            bytes: Vec::new(),
        },
        versions: dfs_common::VersionVector::default(),
        cut: CutEpoch(2),
        cuts: LastCuts::default(),
        sparse: false,
        layers: dfs_common::clone::Layers::default(),
        placement: dfs_common::inline::Placement::Chains,
        origin: None,
    }
}

/// Acknowledges a write that ends at `end`.
fn arrive(inner: &mut FileCore, end: u64) {
    let arrival = arrival(inner, end);
    inner.arrived(arrival, &Arc::new(Budget::new(1 << 20)));
}

fn arrival(inner: &mut FileCore, end: u64) -> Arrival {
    let number = inner.kept.newest() + 1;
    let mut slab = Slab::default();
    slab.write(end - 10, &[1; 10]);
    let version = ChunkVersion {
        epoch: dfs_common::Epoch(1),
        counter: 2,
    };
    inner
        .unsynced
        .acknowledged(ChainId(1), number, (version.epoch, Level::Quorum));
    let written = AcknowledgedRun {
        run: WrittenRun {
            chunk: ChunkIndex(0),
            first: BlockIndex((end / 4096) as u32),
            blocks: 1,
            version,
            bases: Vec::new(),
        },
        cut: CutEpoch::NONE,
        number,
    };
    Arrival {
        chain: ChainId(1),
        slab: Arc::new(slab),
        written: vec![written],
        sync: false,
        alone: false,
        sent_ms: 0,
    }
}

/// Applies a successful commit.
fn committed(inner: &mut FileCore) -> WriteCommit {
    let (commit, number) = inner.commit(Lengths::Committed).expect("a commit is pending");
    let newest = inner.kept.newest();
    inner.kept.committed((newest, u64::MAX), inner.cut());
    inner.commit_done(number, 0);
    commit
}

#[test]
fn the_view_is_the_longest_of_what_is_known() {
    let mut inner = inner();
    assert_eq!(inner.length(), 100);
    inner.dirty.write(200, &[1; 50], 0);
    inner.note_write(Timestamp::from_nanos(77), Streak::Begins);
    let fresh = inner.attributes.clone();
    assert_eq!(inner.view(&fresh).length_bytes, 250);
    assert_eq!(inner.view(&fresh).mtime.nanos, 77);
    assert_eq!(inner.stable_length(), 100);
    arrive(&mut inner, 180);
    assert_eq!(inner.stable_length(), 180);
}

#[test]
fn a_debt_made_during_a_commit_stays() {
    let mut inner = inner();
    arrive(&mut inner, 150);
    let (commit, number) = inner.commit(Lengths::Committed).unwrap();
    assert_eq!(commit.extend_to_bytes, Some(150));
    let newest = inner.kept.newest();
    arrive(&mut inner, 180);
    inner.kept.committed((newest, u64::MAX), CutEpoch::NONE);
    inner.commit_done(number, 0);
    assert_eq!(committed(&mut inner).extend_to_bytes, Some(180));
    assert!(inner.commit(Lengths::Committed).is_none());
}

/// A log that is written without pause is committed once per age, not with every round trip.
#[test]
fn a_debt_made_during_a_commit_is_no_older_than_that() {
    let mut inner = inner();
    arrive(&mut inner, 150);
    let (_, number) = inner.commit(Lengths::Committed).unwrap();
    let newest = inner.kept.newest();
    arrive(&mut inner, 180);
    let began_ms = 1_000;
    assert!(inner.is_commit_due(began_ms));
    inner.kept.committed((newest, u64::MAX), CutEpoch::NONE);
    inner.commit_done(number, began_ms);
    assert!(!inner.is_commit_due(began_ms + FLUSH_AGE_MS - 1));
    assert!(inner.is_commit_due(began_ms + FLUSH_AGE_MS));
}

#[test]
fn a_length_is_told_whatever_this_mount_believes_the_length_to_be() {
    let mut inner = inner();
    // If the chunk did not exist, nobody can know whether the file still reaches this far.
    inner.attributes.length_bytes = 1 << 20;
    arrive(&mut inner, 100);
    assert_eq!(
        inner.commit(Lengths::Committed).unwrap().0.extend_to_bytes,
        None,
        "it is known to lie within"
    );
    committed(&mut inner);
    let mut arrival = arrival(&mut inner, 200);
    arrival.written[0].run.version.counter = 1;
    inner.arrived(arrival, &Arc::new(Budget::new(1 << 20)));
    assert_eq!(inner.commit(Lengths::Committed).unwrap().0.extend_to_bytes, Some(200));
    let mut held = self::arrival(&mut inner, 300);
    held.written[0].run.version.counter = 1;
    held.alone = true;
    inner.arrived(held, &Arc::new(Budget::new(1 << 20)));
    assert_eq!(
        inner.commit(Lengths::Committed).unwrap().0.extend_to_bytes,
        Some(200),
        "nobody else writes"
    );
}

#[test]
fn a_time_that_was_set_stands_until_the_next_write() {
    let at = Timestamp::from_nanos;
    let mut inner = inner();
    inner.dirty.write(200, &[1; 50], 0);
    inner.note_write(at(77), Streak::Begins);
    arrive(&mut inner, 150);
    inner.set_mtime(at(5_000));
    assert_eq!(inner.commit(Lengths::Committed).unwrap().0.mtime, Some(at(5_000)));
    let fresh = inner.attributes.clone();
    assert_eq!(
        (inner.view(&fresh).mtime, inner.view(&fresh).ctime),
        (at(5_000), at(77))
    );
    // The rest of the earlier writes arrives.
    arrive(&mut inner, 250);
    assert_eq!(inner.commit(Lengths::Committed).unwrap().0.mtime, Some(at(5_000)));
    inner.note_write(at(99), Streak::Begins);
    arrive(&mut inner, 260);
    assert_eq!(inner.commit(Lengths::Committed).unwrap().0.mtime, Some(at(99)));
}

#[test]
fn only_times_are_deferred_and_only_with_a_debt() {
    let at = Timestamp::from_nanos;
    let set = |mode, uid, mtime| SetAttributes {
        mode,
        uid,
        mtime,
        ..SetAttributes::default()
    };
    let times = SetAttributes {
        atime: Some(SetTime::To(at(4))),
        ..set(None, None, Some(SetTime::To(at(5))))
    };
    let mut inner = inner();
    inner.opens = 1;
    assert!(!inner.defer(&times, at(9), 0), "no commit is pending");
    arrive(&mut inner, 150);
    // Not even the mode that the file already has: another mount may change it before this is
    // sent.
    assert!(!inner.defer(&set(Some(0o644), None, None), at(9), 0));
    assert!(!inner.defer(&set(None, Some(0), None), at(9), 0));
    assert!(!inner.defer(&set(None, None, Some(SetTime::Now)), at(9), 0));
    assert!(inner.defer(&times, at(9), 0));
    let (commit, _) = inner.commit(Lengths::Committed).unwrap();
    assert_eq!((commit.extend_to_bytes, commit.mtime), (Some(150), Some(at(5))));
    let view = inner.view(&inner.attributes.clone());
    assert_eq!((view.atime, view.mtime, view.ctime), (at(4), at(5), at(9)));
    // A truncation sends the length and its own time. The rest stays pending.
    inner.attributes.mtime = at(20);
    inner.length_reported();
    assert_eq!(inner.commit(Lengths::Committed).unwrap().0.mtime, Some(at(20)));
    assert_eq!(inner.view(&inner.attributes.clone()).mtime, at(20));
    inner.opens = 0;
    assert!(!inner.defer(&times, at(9), 0), "nobody would pay it");
}

fn hold(epoch: u64) -> Hold {
    Hold {
        session: SessionId(4),
        epoch: dfs_common::HoldEpoch(epoch),
    }
}

/// A growing file, as two fsyncs leave it.
fn growing() -> FileCore {
    let mut inner = inner();
    for _ in 0..2 {
        arrive(&mut inner, 150);
        let next = inner.growing_after(CommitReason::Synced, Some(hold(1)));
        let (commit, number) = inner.commit(Lengths::after(next)).unwrap();
        assert_eq!(commit.growing, next.is_some());
        let newest = inner.kept.newest();
        inner.kept.committed((newest, u64::MAX), CutEpoch::NONE);
        inner.commit_done(number, 0);
        inner.growing = next;
    }
    assert!(
        !inner.may_promise(Some(hold(1))),
        "not before the group knows for certain"
    );
    let known = inner.growing;
    inner.confirm_growing(known);
    inner
}

#[test]
fn fsync_promises_only_what_the_group_would_find() {
    let mut inner = growing();
    arrive(&mut inner, 200);
    assert!(!inner.promise(None) && !inner.promise(Some(hold(2))));
    assert!(inner.promise(Some(hold(1))));
    assert_eq!(
        inner.commit(Lengths::Found).unwrap().0.extend_to_bytes,
        Some(200),
        "it is still to be told"
    );
    // Times that were set cannot be found in any chunk.
    inner.opens = 1;
    let times = SetAttributes {
        mtime: Some(SetTime::To(Timestamp::from_nanos(5))),
        ..SetAttributes::default()
    };
    assert!(inner.defer(&times, Timestamp::from_nanos(9), 0));
    assert!(!inner.promise(Some(hold(1))));
}

#[test]
fn the_last_word_ends_promises_before_it_is_said() {
    let mut inner = growing();
    let was = inner.growing.unwrap();
    assert_eq!(inner.growing_after(CommitReason::Last, Some(hold(1))), None);
    assert!(!inner.is_quiet());
    let (commit, number) = inner.final_commit(CommitReason::Last).unwrap();
    assert!(commit.is_bare() && number == 0);
    // As `commit` does: no fsync may promise anything while that commit is in flight.
    inner.growing = None;
    arrive(&mut inner, 300);
    assert!(!inner.promise(Some(hold(1))));
    // The commit may or may not have taken effect, so the growth is no longer certain.
    inner.doubt_growing(was);
    inner.confirm_growing(Some(was));
    assert!(!inner.promise(Some(hold(1))));
    let next = inner.growing_after(CommitReason::Synced, Some(hold(1)));
    assert_eq!(next, inner.growing, "it is said anew");
    inner.confirm_growing(next);
    assert!(inner.promise(Some(hold(1))));
}

#[test]
fn after_a_hold_is_lost_everything_is_told_again_unless_the_file_was_cut() {
    let mut fresh = inner().attributes;
    fresh.length_bytes = 4;
    fresh.change = 3;
    // The group looked for the end before the promise, which a suspended mount made too late.
    let mut lost = growing();
    arrive(&mut lost, 200);
    assert!(lost.promise(Some(hold(1))));
    lost.hold_lost(&fresh);
    assert_eq!((lost.length(), lost.is_quiet()), (200, false));
    assert_eq!(lost.commit(Lengths::Committed).unwrap().0.extend_to_bytes, Some(200));
    // Everything was promised, and others have cut the file since.
    fresh.file = Some(file_attributes());
    let mut lost = growing();
    arrive(&mut lost, 200);
    assert!(lost.promise(Some(hold(1))));
    lost.hold_lost(&fresh);
    assert_eq!((lost.length(), lost.is_quiet()), (4, true));
    // It was followed by a write that no fsync covered.
    let mut lost = growing();
    arrive(&mut lost, 9_000);
    assert!(lost.promise(Some(hold(1))));
    arrive(&mut lost, 150);
    lost.hold_lost(&fresh);
    assert_eq!(lost.commit(Lengths::Committed).unwrap().0.extend_to_bytes, Some(150));
}

#[test]
fn foreign_changes_void_the_kernels_cache_and_late_answers_are_ignored() {
    let mut inner = inner();
    let mut fresh = inner.attributes.clone();
    fresh.change = 6;
    inner.learn_own(&fresh);
    assert_eq!(inner.own_change, Some(6));
    fresh.change = 8;
    fresh.length_bytes = 300;
    inner.learn_own(&fresh);
    assert_eq!(inner.own_change, None);
    fresh.change = 7;
    fresh.length_bytes = 1;
    inner.learn(&fresh);
    assert_eq!(inner.attributes.length_bytes, 300);
}

#[test]
fn foreign_changes_void_what_was_read_ahead_however_they_are_learned_of() {
    let mut inner = inner();
    let mut fresh = inner.attributes.clone();
    let mut change_to = |change, own| {
        let before = (inner.generation, inner.foreign);
        fresh.change = change;
        if own {
            inner.learn_own(&fresh);
        } else {
            inner.learn(&fresh);
        }
        let voids = inner.generation > before.0;
        assert_eq!(voids, inner.foreign > before.1);
        voids
    };
    assert!(!change_to(5, false), "known already");
    assert!(!change_to(6, true), "this mount's own");
    assert!(change_to(7, false));
    assert!(!change_to(8, true));
    assert!(change_to(10, true), "9 was somebody else's");
    assert!(!change_to(9, false), "a late answer");
}

#[test]
fn writes_within_a_tick_have_one_time() {
    let mut inner = inner();
    let times = [
        (100, Streak::Begins),
        (TICK_NS, Streak::Continues),
        (TICK_NS + 99, Streak::Continues),
        (TICK_NS + 100, Streak::Continues),
        (TICK_NS + 200, Streak::Begins),
    ];
    let found = times.map(|(now, streak)| {
        inner.note_write(Timestamp::from_nanos(now), streak);
        inner.last_write.nanos
    });
    assert_eq!(found, [100, 100, 100, TICK_NS + 100, TICK_NS + 200]);
    inner.set_mtime(Timestamp::from_nanos(5));
    inner.note_write(Timestamp::from_nanos(TICK_NS + 201), Streak::Continues);
    assert_eq!(inner.last_write.nanos, TICK_NS + 201, "after utimes");
}
