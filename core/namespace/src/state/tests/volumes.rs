//! Volumes count what they contain, keep their limits, and have a border.

use dfs_common::units::GROWTH_BYTES;
use dfs_common::wire::namespace::{
    NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, RenameMode, StatFs, WriteCommit,
};
use dfs_common::{CutEpoch, ErrorCode, Hold, InodeId, SessionId, VolumeId, VolumeLimits, VolumeUsage};

use crate::command::{CommandKind, Outcome};
use crate::obstacle::{Growing, Obstacle};
use crate::testing::{Bench, create_op, name};

const FIRST: VolumeId = VolumeId::FIRST;

fn set(bench: &mut Bench, directory: InodeId, bytes: Option<u64>, inodes: Option<u64>) -> Result<(), ErrorCode> {
    let limits = VolumeLimits { bytes, inodes };
    match bench.submit(CommandKind::SetVolume { directory, limits }) {
        Outcome::Administered(done) => done.map_err(|error| error.code),
        other => panic!("{other:?}"),
    }
}

/// A new volume at the top, and its directory.
pub(super) fn add_volume(bench: &mut Bench, name: &str) -> (VolumeId, InodeId) {
    let directory = bench.mkdir(InodeId::ROOT, name).unwrap().inode;
    set(bench, directory, None, None).unwrap();
    (bench.stat(directory).unwrap().volume, directory)
}

fn allow(
    bench: &mut Bench,
    (session, file): (SessionId, Option<InodeId>),
    needed: u64,
    wanted: u64,
) -> Result<u64, ErrorCode> {
    let volume = FIRST;
    match bench.submit(CommandKind::Allow {
        session,
        volume,
        file,
        needed,
        wanted,
    }) {
        Outcome::Allowed(allowed) => allowed.map_err(|error| error.code),
        other => panic!("{other:?}"),
    }
}

fn usage(bench: &Bench) -> (u64, u64) {
    let VolumeUsage { bytes, inodes } = bench.state.volumes().unwrap()[0].usage;
    (bytes, inodes)
}

pub(super) fn write(bench: &mut Bench, inode: InodeId, length: u64) -> Result<(), ErrorCode> {
    let commit = commit(length);
    bench.change(NamespaceOp::CommitWrite { inode, commit }).map(|_| ())
}

pub(super) const fn commit(length: u64) -> WriteCommit {
    WriteCommit {
        extend_to_bytes: Some(length),
        mtime: None,
        clear_suid: false,
        growing: false,
        cut: CutEpoch::NONE,
        sparse: false,
        closes: false,
    }
}

fn rename(bench: &mut Bench, from: (InodeId, &str), to: (InodeId, &str)) -> Result<(), ErrorCode> {
    let op = NamespaceOp::Rename {
        parent: from.0,
        name: name(from.1),
        new_parent: to.0,
        new_name: name(to.1),
        mode: RenameMode::Replace,
    };
    bench.change(op).map(|_| ())
}

#[test]
fn what_a_volume_contains_is_counted_and_limited() {
    let mut bench = Bench::new();
    let volume = bench.mkdir(InodeId::ROOT, "volume").unwrap().inode;
    set(&mut bench, volume, Some(1_000), Some(4)).unwrap();
    assert_eq!(usage(&bench), (0, 1));
    let below = bench.mkdir(volume, "below").unwrap().inode;
    let file = bench.create(below, "f").unwrap();
    assert_eq!(file.volume, FIRST);
    bench.symlink(volume, "link", "x").unwrap();
    assert_eq!(
        bench.create(volume, "too many").map(|_| ()),
        Err(ErrorCode::QuotaExceeded)
    );
    assert_eq!(usage(&bench), (0, 4), "the refused one left nothing");
    let session = (bench.session, Some(file.inode));
    assert_eq!(
        allow(&mut bench, session, 100, 500),
        Ok(325),
        "a quarter of the rest in advance"
    );
    write(&mut bench, file.inode, 150).unwrap();
    assert_eq!(usage(&bench), (150, 4));
    assert_eq!(allow(&mut bench, session, 851, 900), Err(ErrorCode::QuotaExceeded));
    assert_eq!(allow(&mut bench, session, 850, 900), Ok(850));
    assert_eq!(
        allow(&mut bench, (SessionId(77), session.1), 1, 1),
        Err(ErrorCode::SessionExpired)
    );
    // What was written is recorded, whatever it exceeds.
    write(&mut bench, file.inode, 1_100).unwrap();
    assert_eq!(usage(&bench), (1_100, 4));
    let space = bench.read(NamespaceRead::StatFs { inode: below }).unwrap();
    let NamespaceAnswer::StatFs(space) = space else {
        panic!()
    };
    assert_eq!(
        (space.total_bytes, space.free_bytes, space.free_inodes),
        (1_000, 0, Some(0))
    );
    bench.unlink(below, "f").unwrap();
    assert_eq!(usage(&bench), (1_100, 4), "its chunks still exist");
    let inodes = vec![file.inode];
    bench.submit(CommandKind::Purged { inodes });
    assert_eq!(usage(&bench), (0, 3));
    set(&mut bench, volume, None, None).unwrap();
    let other = bench.create(volume, "g").unwrap().inode;
    assert_eq!(
        allow(&mut bench, (session.0, Some(other)), 1 << 40, 1 << 41),
        Ok(1 << 41)
    );
}

#[test]
fn an_allowance_ends_with_its_session_and_counts_for_the_others() {
    let mut bench = Bench::new();
    let volume = bench.mkdir(InodeId::ROOT, "volume").unwrap().inode;
    set(&mut bench, volume, Some(1_000), None).unwrap();
    let file = Some(bench.create(volume, "f").unwrap().inode);
    let one = (bench.session, file);
    let Outcome::SessionOpened(other) = bench.submit(CommandKind::OpenSession { label: "other".into() }) else {
        panic!()
    };
    let other = (other, file);
    assert_eq!(allow(&mut bench, (one.0, None), 800, 800), Ok(0), "for which file?");
    assert_eq!(allow(&mut bench, one, 800, 800), Ok(800));
    assert_eq!(allow(&mut bench, other, 300, 300), Err(ErrorCode::QuotaExceeded));
    assert_eq!(allow(&mut bench, one, 700, 700), Ok(700), "it returns some");
    assert_eq!(allow(&mut bench, other, 300, 300), Ok(300));
    bench.submit(CommandKind::EndSessions { sessions: vec![one.0] });
    assert_eq!(allow(&mut bench, other, 1_000, 1_000), Ok(1_000));
}

#[test]
fn a_volume_has_a_border() {
    let mut bench = Bench::new();
    let volume = bench.mkdir(InodeId::ROOT, "volume").unwrap().inode;
    let full = bench.mkdir(InodeId::ROOT, "full").unwrap().inode;
    let file = bench.create(full, "f").unwrap().inode;
    set(&mut bench, volume, None, None).unwrap();
    assert_eq!(set(&mut bench, full, None, None), Err(ErrorCode::NotEmpty));
    assert_eq!(set(&mut bench, InodeId::ROOT, None, None), Err(ErrorCode::NotEmpty));
    let inside = bench.mkdir(volume, "inside").unwrap().inode;
    assert_eq!(
        set(&mut bench, inside, None, None),
        Err(ErrorCode::InvalidArgument),
        "not nested"
    );
    assert_eq!(
        rename(&mut bench, (full, "f"), (volume, "f")),
        Err(ErrorCode::OtherVolume)
    );
    assert_eq!(
        rename(&mut bench, (volume, "inside"), (full, "x")),
        Err(ErrorCode::OtherVolume)
    );
    assert_eq!(bench.link(file, volume, "f").map(|_| ()), Err(ErrorCode::OtherVolume));
    rename(&mut bench, (InodeId::ROOT, "volume"), (full, "volume")).unwrap();
    assert_eq!(bench.state.volumes().unwrap()[0].path, "/full/volume");
    bench.rmdir(volume, "inside").unwrap();
    bench.rmdir(full, "volume").unwrap();
    assert!(bench.state.volumes().unwrap().is_empty(), "it ends with its directory");
}

#[test]
fn a_growing_file_counts_in_advance_and_is_found_no_longer_than_that() {
    for (found, expected) in [(5_000, 5_000), (u64::MAX, 100 + GROWTH_BYTES)] {
        let mut bench = Bench::new();
        let volume = bench.mkdir(InodeId::ROOT, "volume").unwrap().inode;
        set(&mut bench, volume, Some(10 * GROWTH_BYTES), None).unwrap();
        let reserved = bench.reserve(InodeId(0));
        let (session, epoch, inode) = (bench.session, reserved.epoch, reserved.first);
        let mut create = create_op(volume, "log");
        create.new_key().unwrap().1.volume = FIRST;
        let create = bench.told(create, epoch, Some(inode));
        let created = bench.submit(CommandKind::CheckedChange(create));
        assert!(matches!(
            created,
            Outcome::Change(Ok(NamespaceChange::Entry { held: true, .. }))
        ));
        for (growing, counted) in [(true, 100 + GROWTH_BYTES), (false, 100), (true, 100 + GROWTH_BYTES)] {
            let commit = WriteCommit { growing, ..commit(100) };
            let request = bench.told(NamespaceOp::CommitWrite { inode, commit }, epoch, None);
            bench.send(request).unwrap();
            assert_eq!(usage(&bench).0, counted);
        }
        bench.submit(CommandKind::Release(Hold { session, epoch }));
        let read = [NamespaceRead::GetAttributes { inode }];
        let Err(Obstacle::Growing(left)) = bench.state.read(session, &read, StatFs::default()) else {
            panic!("its length is not in doubt");
        };
        bench.submit(CommandKind::FoundLength(Growing {
            length_bytes: found,
            ..left
        }));
        assert_eq!(
            (bench.stat(inode).unwrap().length_bytes, usage(&bench).0),
            (expected, expected)
        );
    }
}
