//! The row of an inline file is its whole content, until the file moves to its chain or is purged.

use dfs_common::inline::{INLINE_DEFAULT_BYTES, INLINE_MAX_BYTES, InlineContent, Placement, SealedBlock};
use dfs_common::units::SEAL_SIZE_BYTES;
use dfs_common::wire::namespace::{Attributes, NamespaceOp, NewData, SetAttributes};
use dfs_common::wire::snapshots::SnapshotChange;
use dfs_common::wire::transaction::{Action, Atomic, Content, Guard, Step};
use dfs_common::{
    Account, CutKind, ErrorCode, InodeId, KekVersion, Level, PolicyChange, VolumeChange, VolumeId, VolumeLimits,
};

use super::atomic::{atomic, commit, step};
use super::{TOP, access, clones, quotas, snapshots, volumes};
use crate::command::{CommandKind, KeyCommand};
use crate::store::keys;
use crate::testing::{Bench, key};

const REFUSED: Result<(), ErrorCode> = Err(ErrorCode::NotSupported);
const LENGTH: u32 = 10;

fn finalized(mut bench: Bench) -> Bench {
    bench.submit(CommandKind::Finalize(37));
    bench
}

fn sealed(length: u32) -> SealedBlock {
    SealedBlock(vec![length as u8; SEAL_SIZE_BYTES + length as usize])
}

fn content(bench: &Bench, length: u32) -> InlineContent {
    InlineContent {
        volume: VolumeId::DEFAULT,
        data: NewData::OfSession(bench.sequence + 1).id(bench.session, TOP),
        key: key().wrapped,
        block: sealed(length),
    }
}

fn put_step(path: &str, content: InlineContent, length: u32) -> Step {
    let action = Action::Put {
        content: Content::Inline(Box::new(content)),
        length_bytes: length.into(),
        mode: 0o644.into(),
    };
    step(path, action)
}

fn put_content(bench: &mut Bench, path: &str, content: InlineContent, length: u32) -> Result<(), ErrorCode> {
    commit(bench, atomic(vec![], vec![put_step(path, content, length)]))
}

fn put(bench: &mut Bench, path: &str, length: u32) -> Result<(), ErrorCode> {
    let mut content = content(bench, length);
    if path.starts_with("volume/") {
        content.volume = VolumeId::FIRST;
    }
    put_content(bench, path, content, length)
}

fn new_file(bench: &mut Bench, name: &str) -> InodeId {
    put(bench, name, LENGTH).unwrap();
    bench.lookup(TOP, name).unwrap().inode
}

fn place(bench: &mut Bench, inode: InodeId, placement: Placement) -> Result<Attributes, ErrorCode> {
    bench.entry(NamespaceOp::Place { inode, placement })
}

/// Takes all steps up to this one.
fn advance(bench: &mut Bench, inode: InodeId, to: Placement) {
    for placement in [Placement::Moving.min(to), to] {
        place(bench, inode, placement).unwrap();
    }
}

fn block(bench: &Bench, inode: InodeId) -> Result<Option<SealedBlock>, ErrorCode> {
    bench
        .state
        .inline_block(bench.session, inode)
        .unwrap()
        .map_err(|error| error.code)
}

fn count_rows(bench: &Bench, kinds: &[u8]) -> usize {
    bench.rows().iter().filter(|(key, _)| kinds.contains(&key[0])).count()
}

fn purge(bench: &mut Bench, inode: InodeId) {
    bench.submit(CommandKind::Purged { inodes: vec![inode] });
}

#[test]
fn a_new_file_has_its_block_and_the_predicted_stamp() {
    let mut bench = finalized(Bench::new());
    // The second one replaces the first.
    for length in [1, LENGTH] {
        let content = content(&bench, length);
        put_content(&mut bench, "file", content.clone(), length).unwrap();
        let found = bench.lookup(TOP, "file").unwrap();
        let file = found.file.unwrap();
        assert_eq!((file.data, file.versions.sum()), content.stamp());
        assert_eq!(
            (file.placement, found.length_bytes),
            (Placement::Inline, u64::from(length))
        );
        assert_eq!(block(&bench, found.inode), Ok(Some(content.block)));
    }
}

#[test]
fn protocol_36_has_no_inline_files() {
    let mut bench = Bench::new();
    assert_eq!(put(&mut bench, "file", LENGTH), REFUSED);
    assert_eq!(count_rows(&bench, b"Io"), 0);
    put(&mut finalized(bench), "file", LENGTH).unwrap();
}

#[test]
fn each_volume_has_its_own_limit() {
    let (bench, top) = quotas::volume_with(&[]);
    let mut bench = finalized(bench);
    assert_eq!(bench.state.inline_limit(VolumeId::FIRST).unwrap(), INLINE_DEFAULT_BYTES);
    for limit in [0, 1, INLINE_MAX_BYTES] {
        quotas::change(&mut bench, top, VolumeChange::InlineBytes(limit)).unwrap();
        for (path, longest) in [("volume/file", limit), ("file", INLINE_DEFAULT_BYTES)] {
            assert_eq!(put(&mut bench, path, longest).is_ok(), longest > 0);
            assert_eq!(put(&mut bench, path, longest + 1), REFUSED);
        }
    }
    let too_long = VolumeChange::InlineBytes(INLINE_MAX_BYTES + 1);
    assert_eq!(
        quotas::change(&mut bench, top, too_long),
        Err(ErrorCode::InvalidArgument)
    );
    assert_eq!(bench.state.inline_limit(VolumeId::FIRST).unwrap(), INLINE_MAX_BYTES);
}

#[test]
fn a_limit_is_removed_with_its_volume() {
    let (bench, top) = quotas::volume_with(&[]);
    let mut bench = finalized(bench);
    quotas::change(&mut bench, top, VolumeChange::InlineBytes(0)).unwrap();
    assert_eq!(count_rows(&bench, b"V"), 1);
    bench.rmdir(TOP, "volume").unwrap();
    assert_eq!(count_rows(&bench, b"V"), 0);
}

#[test]
fn nothing_is_inline_at_level_all() {
    let mut bench = finalized(Bench::new());
    let (directory, file) = (
        bench.mkdir(TOP, "directory").unwrap().inode,
        new_file(&mut bench, "file"),
    );
    for (inode, path) in [(directory, "directory/new"), (file, "file")] {
        let change = PolicyChange {
            write: Some(Level::All),
            ..PolicyChange::default()
        };
        bench.change(NamespaceOp::SetPolicy { inode, change }).unwrap();
        assert_eq!(put(&mut bench, path, LENGTH), REFUSED);
    }
    for (floor, outcome) in [(Level::All, REFUSED), (Level::Quorum, Ok(()))] {
        bench.submit(CommandKind::SetWriteFloor(floor));
        assert_eq!(put(&mut bench, "other", LENGTH), outcome);
    }
}

#[test]
fn wrong_content_is_refused_and_leaves_nothing() {
    let mut bench = finalized(Bench::new());
    let good = content(&bench, LENGTH);
    let [mut foreign, mut misbound, mut unsealed] = [good.clone(), good.clone(), good.clone()];
    foreign.data.origin = bench.session.next();
    misbound.volume = VolumeId::FIRST;
    unsealed.block.0.truncate(1);
    for (wrong, length, code) in [
        (foreign, LENGTH, ErrorCode::KeyMisbound),
        (misbound, LENGTH, ErrorCode::KeyMisbound),
        (unsealed, 1, ErrorCode::BadMessage),
        (good.clone(), LENGTH - 1, ErrorCode::BadMessage),
        (good.clone(), LENGTH + 1, ErrorCode::BadMessage),
        (content(&bench, 0), 0, ErrorCode::BadMessage),
    ] {
        assert_eq!(put_content(&mut bench, "file", wrong, length), Err(code));
    }
    let twice = vec![
        put_step("file", good.clone(), LENGTH),
        put_step("other", good.clone(), LENGTH),
    ];
    assert_eq!(commit(&mut bench, atomic(vec![], twice)), Err(ErrorCode::KeyMisbound));
    assert_eq!(count_rows(&bench, b"Ido"), 0);
    put_content(&mut bench, "file", good, LENGTH).unwrap();
    let (volume, floor) = (VolumeId::DEFAULT, KekVersion(2));
    bench.submit(CommandKind::Keys(KeyCommand::SetFloor { volume, floor }));
    assert_eq!(put(&mut bench, "file", LENGTH), Err(ErrorCode::NoKey));
}

#[test]
fn the_content_changes_only_after_the_move() {
    let mut bench = finalized(Bench::new());
    let (inode, source) = (new_file(&mut bench, "file"), bench.create(TOP, "source").unwrap().inode);
    volumes::write(&mut bench, source, 8_192).unwrap();
    let base = clones::keep(&mut bench, source, inode).unwrap();
    let cut = |kind| NamespaceOp::BeginCut {
        inode,
        kind,
        mtime: None,
        only_in: None,
    };
    for placement in [Placement::Inline, Placement::Moving] {
        advance(&mut bench, inode, placement);
        let before = bench.stat(inode);
        for op in [
            cut(CutKind::Truncation { length_bytes: 0 }),
            cut(CutKind::Hole { start: 0, end: 5 }),
            cut(CutKind::Garbage),
            NamespaceOp::SetLength {
                inode,
                length_bytes: 99,
                mtime: None,
                cut: None,
            },
            NamespaceOp::SetAttributes {
                inode,
                set: SetAttributes::default(),
                commit: Some(volumes::commit(99)),
            },
        ] {
            assert_eq!(bench.change(op.clone()).map(drop), REFUSED, "{op:?}");
        }
        assert_eq!(volumes::write(&mut bench, inode, 99), REFUSED);
        assert_eq!(clones::share(&mut bench, inode, base, 4_096..8_192), REFUSED);
        assert_eq!(bench.stat(inode), before);
    }
    advance(&mut bench, inode, Placement::Chains);
    volumes::write(&mut bench, inode, 99).unwrap();
    clones::share(&mut bench, inode, base, 4_096..8_192).unwrap();
}

#[test]
fn a_move_skips_no_step_and_never_goes_back() {
    let mut bench = finalized(Bench::new());
    let inode = new_file(&mut bench, "file");
    let first = bench.stat(inode).unwrap();
    assert_eq!(place(&mut bench, inode, Placement::Chains).map(drop), REFUSED);
    assert_eq!(
        place(&mut bench, TOP, Placement::Moving),
        Err(ErrorCode::InvalidArgument)
    );
    let mut change = first.change;
    for placement in [Placement::Moving, Placement::Chains] {
        let now = place(&mut bench, inode, placement).unwrap();
        for repeated in [Placement::Inline, Placement::Moving, placement] {
            assert_eq!(place(&mut bench, inode, repeated).unwrap(), now);
        }
        assert!(now.change > change);
        change = now.change;
        assert_eq!(
            (now.length_bytes, now.mtime, now.ctime),
            (first.length_bytes, first.mtime, first.ctime)
        );
        let file = now.file.unwrap();
        assert_eq!((file.placement, file.versions.sum()), (placement, 1));
        assert_eq!(block(&bench, inode).unwrap().is_some(), placement.is_in_metadata());
    }
}

#[test]
fn inline_files_count_for_limits_and_quotas() {
    let limits = VolumeLimits {
        bytes: Some(100),
        inodes: None,
    };
    for change in [
        VolumeChange::Limits(limits),
        VolumeChange::Quota(Account::User(crate::testing::USER.uid), limits),
    ] {
        let (bench, top) = quotas::volume_with(&[]);
        let mut bench = finalized(bench);
        access::attributes(&mut bench, top, access::owned(0o777)).unwrap();
        quotas::change(&mut bench, top, change).unwrap();
        bench.caller = crate::testing::USER;
        put(&mut bench, "volume/first", 60).unwrap();
        assert_eq!(put(&mut bench, "volume/second", 41), Err(ErrorCode::QuotaExceeded));
        assert_eq!(count_rows(&bench, b"I"), 1);
        put(&mut bench, "volume/second", 40).unwrap();
        let [first, second] = ["first", "second"].map(|name| bench.lookup(top, name).unwrap().inode);
        advance(&mut bench, second, Placement::Chains);
        bench.unlink(top, "first").unwrap();
        purge(&mut bench, first);
        let usage = bench.state.volumes().unwrap()[0].usage;
        assert_eq!((usage.bytes, usage.inodes), (40, 2));
    }
}

#[test]
fn the_trash_keeps_the_block() {
    let mut bench = finalized(Bench::with_trash());
    new_file(&mut bench, "file");
    bench.unlink(TOP, "file").unwrap();
    let id = bench.trash()[0].id;
    let inode = bench.restore(id, TOP, "back").unwrap().inode;
    assert_eq!(block(&bench, inode), Ok(Some(sealed(LENGTH))));
    bench.unlink(TOP, "back").unwrap();
    let id = bench.trash()[0].id;
    bench.empty(vec![id]);
    purge(&mut bench, inode);
    assert_eq!(count_rows(&bench, b"I"), 0);
}

#[test]
fn a_purge_leaves_no_row_and_asks_chains_once_a_move_has_begun() {
    for placement in [Placement::Inline, Placement::Moving, Placement::Chains] {
        let mut bench = finalized(Bench::new());
        let inode = new_file(&mut bench, "file");
        advance(&mut bench, inode, placement);
        bench.unlink(TOP, "file").unwrap();
        assert_eq!(block(&bench, inode).unwrap().is_some(), placement.is_in_metadata());
        assert_eq!(
            bench.state.layouts_of(&[inode]).unwrap().is_empty(),
            placement == Placement::Inline
        );
        purge(&mut bench, inode);
        assert_eq!(block(&bench, inode), Err(ErrorCode::StaleInode));
        assert_eq!(count_rows(&bench, b"Io"), 0);
    }
}

#[test]
fn snapshots_keep_the_block_through_a_move_and_a_purge() {
    let all = [Placement::Inline, Placement::Moving, Placement::Chains];
    for steps in 1..=all.len() {
        let (mut bench, mut taken) = (finalized(Bench::new()), Vec::new());
        let inode = new_file(&mut bench, "file");
        for &placement in &all[..steps] {
            advance(&mut bench, inode, placement);
            taken.push((snapshots::take(&mut bench), placement));
        }
        bench.unlink(TOP, "file").unwrap();
        purge(&mut bench, inode);
        // The later ones go first, and hand their rows down.
        for (snapshot, placement) in taken.into_iter().rev() {
            let then = snapshot.inode(inode);
            assert_eq!(bench.stat(then).unwrap().file.unwrap().placement, placement);
            assert_eq!(
                block(&bench, then),
                Ok(placement.is_in_metadata().then(|| sealed(LENGTH)))
            );
            snapshots::change(&mut bench, SnapshotChange::Remove(snapshot.id)).unwrap();
            while bench.state.has_removed_snapshots() {
                bench.submit(CommandKind::CollectSnapshots);
            }
        }
        assert_eq!(count_rows(&bench, b"IZSU"), 0);
    }
}

#[test]
fn a_user_needs_rights_for_the_block_and_for_the_move() {
    let mut bench = finalized(Bench::new());
    let [public, secret] = ["public", "secret"].map(|name| new_file(&mut bench, name));
    let set = SetAttributes {
        mode: Some(0o600),
        ..SetAttributes::default()
    };
    access::attributes(&mut bench, secret, set).unwrap();
    let snapshot = snapshots::take(&mut bench);
    let user = access::add(&mut bench, access::user("alice", &[]));
    bench.session = access::open_session(&mut bench, user);
    bench.sequence = 0;
    for (inode, answer) in [
        (public, Ok(Some(sealed(LENGTH)))),
        (secret, Err(ErrorCode::AccessDenied)),
    ] {
        assert_eq!(block(&bench, inode), answer);
        assert_eq!(block(&bench, snapshot.inode(inode)), answer);
        assert_eq!(
            place(&mut bench, inode, Placement::Moving),
            Err(ErrorCode::AccessDenied)
        );
    }
}

#[test]
fn no_capability_allows_writes_before_the_move_begins() {
    let mut bench = finalized(Bench::new());
    let inode = new_file(&mut bench, "file");
    access::attributes(&mut bench, inode, access::owned(0o600)).unwrap();
    let user = access::add(&mut bench, access::user("alice", &[]));
    let session = access::open_session(&mut bench, user);
    for placement in [Placement::Inline, Placement::Moving, Placement::Chains] {
        advance(&mut bench, inode, placement);
        let capability = bench.state.capability(session, inode).unwrap().unwrap();
        assert_eq!(
            (capability.read, capability.write),
            (true, placement != Placement::Inline)
        );
    }
}

/// The flags are the last byte of the inode's row, and the block is stored without a header.
#[test]
fn golden_bytes_of_each_placement() {
    let mut bench = finalized(Bench::new());
    let inode = new_file(&mut bench, "file");
    let row = |bench: &Bench, key: &[u8]| bench.rows().into_iter().find(|it| it.0 == key).unwrap().1;
    let block_key = [&b"I"[..], &inode.0.to_be_bytes()[..]].concat();
    assert_eq!(row(&bench, &block_key), sealed(LENGTH).0);
    let length = row(&bench, &keys::inode(inode)).len();
    for (placement, flags) in [
        (Placement::Inline, 4_u8),
        (Placement::Moving, 8),
        (Placement::Chains, 0),
    ] {
        advance(&mut bench, inode, placement);
        assert_eq!(row(&bench, &keys::inode(inode))[length - 1..], [flags], "{placement:?}");
    }
}

#[test]
fn a_rehearsal_names_exactly_the_inodes_that_the_commit_changes() {
    for paths in [
        &["new"][..],
        &["old"],
        &["old", "old"],
        &["new", "new"],
        &["in/old", "in/new", "old"],
        &["made/new"],
    ] {
        let mut bench = finalized(Bench::new());
        bench.mkdir(TOP, "in").unwrap();
        for path in ["old", "in/old"] {
            put(&mut bench, path, LENGTH).unwrap();
        }
        let mut steps = Vec::new();
        for path in paths {
            let (mode, name) = (0o755.into(), b"user.mark".to_vec());
            let mkdir = Action::MkdirIfMissing {
                mode,
                mark: name.clone(),
            };
            steps.extend(path.split_once('/').map(|(above, _)| step(above, mkdir)));
            bench.sequence += 1;
            steps.push(put_step(path, content(&bench, LENGTH), LENGTH));
            steps.push(step(
                path,
                Action::SetXattr {
                    name,
                    value: Some(vec![1]),
                },
            ));
        }
        let mut whole = atomic(vec![], steps);
        whole.claimed = rehearse(&mut bench, &whole).unwrap();
        for left_out in 0..whole.claimed.len() {
            let mut partial = whole.clone();
            partial.claimed.remove(left_out);
            assert_eq!(commit(&mut bench, partial), Err(ErrorCode::Overloaded), "{paths:?}");
        }
        assert_eq!(commit(&mut bench, whole), Ok(()), "{paths:?}");
    }
}

fn rehearse(bench: &mut Bench, atomic: &Atomic) -> Option<Vec<InodeId>> {
    let request = bench.request(NamespaceOp::Atomic(atomic.clone().into()));
    bench.state.rehearse((&request, None), atomic, bench.now()).unwrap()
}

#[test]
fn a_rehearsal_recalls_nothing_for_a_user_without_the_rights_or_with_a_failed_guard() {
    let mut bench = finalized(Bench::new());
    let [own, closed] = ["own", "closed"].map(|name| bench.mkdir(TOP, name).unwrap().inode);
    let hidden = bench.create(closed, "file").unwrap();
    access::attributes(&mut bench, own, access::owned(0o700)).unwrap();
    access::attributes(&mut bench, closed, access::owned(0)).unwrap();
    let user = access::add(&mut bench, access::user("alice", &[]));
    (bench.session, bench.sequence) = (access::open_session(&mut bench, user), 0);
    for (guards, path, claimed) in [
        (vec![], "own/new", Some(vec![own])),
        (vec![], "closed/file", None),
        (
            vec![Guard::Name {
                parent: TOP,
                name: crate::testing::name("own"),
                inode: None,
            }],
            "own/new",
            None,
        ),
        (vec![Guard::Unchanged((&hidden).into())], "own/new", None),
    ] {
        let steps = vec![put_step(path, content(&bench, LENGTH), LENGTH)];
        assert_eq!(rehearse(&mut bench, &atomic(guards, steps)), claimed);
    }
}

#[test]
fn inline_content_takes_over_a_name_as_staged_content_does() {
    let [inline, staged] = [true, false].map(|is_inline| {
        let mut bench = finalized(Bench::new());
        let old = bench.create(TOP, "old").unwrap().inode;
        access::attributes(&mut bench, old, access::owned(0o4751)).unwrap();
        [("old", 100), ("new", 101)].map(|(path, number)| {
            let mut put = if is_inline {
                put_step(path, content(&bench, 7), 7)
            } else {
                super::atomic::put(&mut bench, path, number)
            };
            if let Action::Put { mode, .. } = &mut put.action {
                *mode = 0o2660.into();
            }
            commit(&mut bench, atomic(vec![], vec![put])).unwrap();
            let (file, top) = (bench.lookup(TOP, path).unwrap(), bench.stat(TOP).unwrap());
            (
                (file.mode, file.uid, file.gid, file.nlink, file.length_bytes),
                top.change,
                bench.state.counts(),
                count_rows(&bench, b"dio"),
            )
        })
    });
    assert_eq!(inline, staged);
}
