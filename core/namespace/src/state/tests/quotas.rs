//! Users and groups keep their quotas in a volume.

use std::collections::BTreeMap;

use dfs_common::wire::meta::AllowanceRequest;
use dfs_common::wire::namespace::{Caller, NamespaceOp, SetAttributes};
use dfs_common::{Account, ErrorCode, InodeId, Owner, SessionId, VolumeChange, VolumeId, VolumeLimits, VolumeUsage};
use proptest::prelude::*;

use super::access::attributes;
use super::volumes::write;
use crate::command::{CommandKind, Outcome};
use crate::rows::InodeRow;
use crate::store::{self, Rows, keys};
use crate::testing::{Bench, ROOT};

const FULL: ErrorCode = ErrorCode::QuotaExceeded;

pub(super) fn change(bench: &mut Bench, directory: InodeId, change: VolumeChange) -> Result<(), ErrorCode> {
    match bench.submit(CommandKind::ChangeVolume { directory, change }) {
        Outcome::Administered(done) => done.map_err(|error| error.code),
        other => panic!("{other:?}"),
    }
}

pub(super) fn volume_with(quotas: &[(Account, Option<u64>, Option<u64>)]) -> (Bench, InodeId) {
    let mut bench = Bench::new();
    let top = bench.mkdir(InodeId::ROOT, "volume").unwrap().inode;
    change(&mut bench, top, VolumeChange::Limits(VolumeLimits::default())).unwrap();
    for &(account, bytes, inodes) in quotas {
        change(
            &mut bench,
            top,
            VolumeChange::Quota(account, VolumeLimits { bytes, inodes }),
        )
        .unwrap();
    }
    (bench, top)
}

fn allow(
    bench: &mut Bench,
    session: SessionId,
    (uid, gid): (u32, u32),
    file: InodeId,
    needed: u64,
) -> Result<u64, ErrorCode> {
    let request = AllowanceRequest {
        session,
        volume: VolumeId::FIRST,
        owner: Owner { uid, gid },
        file: Some(file),
        needed,
        wanted: needed,
    };
    match bench.submit(CommandKind::AllowOwner(request)) {
        Outcome::Allowed(allowed) => allowed.map_err(|error| error.code),
        other => panic!("{other:?}"),
    }
}

fn create_as(bench: &mut Bench, (uid, gid): (u32, u32), top: InodeId, name: &str) -> Result<InodeId, ErrorCode> {
    bench.caller = Caller { uid, gid };
    bench.create(top, name).map(|made| made.inode)
}

#[test]
fn allowances_of_all_sessions_keep_within_the_quotas_of_user_and_group() {
    let (mut bench, top) = volume_with(&[
        (Account::User(1), Some(100), None),
        (Account::Group(7), Some(150), None),
    ]);
    let Outcome::SessionOpened(other) = bench.submit(CommandKind::OpenSession { label: String::new() }) else {
        panic!("no session");
    };
    let (own, one, two) = (bench.session, (1, 7), (2, 7));
    let [a, b] = [(one, "a"), (two, "b")].map(|(owner, name)| create_as(&mut bench, owner, top, name).unwrap());
    assert_eq!(allow(&mut bench, own, one, a, 60), Ok(60));
    assert_eq!(allow(&mut bench, other, one, a, 41), Err(FULL));
    assert_eq!(allow(&mut bench, other, one, a, 40), Ok(40));
    assert_eq!(allow(&mut bench, own, two, b, 51), Err(FULL), "the group has 50 left");
    assert_eq!(
        allow(&mut bench, own, (3, 3), a, 9),
        Ok(0),
        "that is not the file's owner"
    );
    write(&mut bench, a, 60).unwrap();
    assert_eq!(
        allow(&mut bench, own, one, a, 1),
        Err(FULL),
        "the report has used up the allowance"
    );
    bench.submit(CommandKind::EndSessions { sessions: vec![other] });
    assert_eq!(allow(&mut bench, own, two, b, 90), Ok(90));
}

#[test]
fn only_root_gives_files_to_an_account_that_is_full() {
    let (mut bench, top) = volume_with(&[(Account::User(1), None, Some(1)), (Account::Group(8), Some(10), None)]);
    let file = create_as(&mut bench, (1, 7), top, "a").unwrap();
    assert_eq!(create_as(&mut bench, (1, 7), top, "b"), Err(FULL));
    write(&mut bench, file, 11).unwrap();
    let set = SetAttributes {
        gid: Some(8),
        ..Default::default()
    };
    assert_eq!(attributes(&mut bench, file, set), Err(FULL));
    bench.caller = ROOT;
    assert_eq!(attributes(&mut bench, file, set), Ok(()));
}

#[test]
fn a_volume_takes_its_rows_along_and_an_old_one_has_no_quotas() {
    let (mut bench, top) = volume_with(&[(Account::User(1), Some(5), None)]);
    change(&mut bench, top, VolumeChange::RecordOpens(true)).unwrap();
    bench.rmdir(InodeId::ROOT, "volume").unwrap();
    assert!(!bench.rows().iter().any(|(key, _)| b"qzvw".contains(&key[0])));
    assert!(bench.state.notices().unwrap().recorded.is_empty());

    let (directory, limits) = (
        bench.mkdir(InodeId::ROOT, "old").unwrap().inode,
        VolumeLimits::default(),
    );
    let quota = VolumeChange::Quota(Account::User(1), limits);
    assert_eq!(change(&mut bench, directory, quota), Err(ErrorCode::InvalidArgument));
    bench.submit(CommandKind::SetVolume { directory, limits });
    change(&mut bench, directory, VolumeChange::Limits(limits)).unwrap();
    assert_eq!(change(&mut bench, directory, quota), Err(ErrorCode::NotSupported));
}

proptest! {
    #[test]
    fn usage_is_what_the_inodes_of_each_owner_add_up_to(
        steps in prop::collection::vec((0..5_u8, 0..4_u8, 0..3_u32, 0..3_u32, 0..500_u64), 1..60),
    ) {
        let (mut bench, top) = volume_with(&[(Account::User(1), Some(700), Some(2))]);
        for (kind, name, uid, gid, length) in steps {
            let name = name.to_string();
            bench.caller = Caller { uid, gid };
            let found = bench.lookup(top, &name).map(|found| found.inode);
            let set = SetAttributes { uid: Some(gid), gid: Some(uid), ..Default::default() };
            let _ = match kind {
                0 => bench.create(top, &name).map(drop),
                1 => found.and_then(|file| write(&mut bench, file, length)),
                2 => found.and_then(|file| attributes(&mut bench, file, set)),
                3 => bench.unlink(top, &name).map(drop),
                _ => {
                    let orphans = bench.state.orphans(None, 99).unwrap();
                    bench.submit(CommandKind::Purged { inodes: orphans.iter().map(|it| it.inode).collect() });
                    Ok(())
                }
            };
        }
        let mut expected: BTreeMap<Account, VolumeUsage> = BTreeMap::from([(Account::User(1), VolumeUsage::default())]);
        for (key, value) in bench.state.store().scan(&keys::inode(top), b"j", usize::MAX).unwrap() {
            let row: InodeRow = store::decode(&key, &value).unwrap();
            for account in (Owner { uid: row.uid, gid: row.gid }).accounts() {
                let usage = expected.entry(account).or_default();
                usage.inodes += 1;
                usage.bytes += if row.is_directory() { 0 } else { row.attributes(top).length_bytes };
            }
        }
        let counted = bench.state.quotas(VolumeId::FIRST, None).unwrap().into_iter();
        prop_assert_eq!(counted.map(|(account, quota)| (account, quota.usage)).collect::<BTreeMap<_, _>>(), expected);
    }
}

#[test]
fn a_write_that_comes_with_a_new_group_keeps_its_allowance_and_that_groups_quota() {
    let (mut bench, top) = volume_with(&[(Account::User(1), Some(100), None), (Account::Group(8), Some(10), None)]);
    let (inode, session) = (create_as(&mut bench, (1, 7), top, "a").unwrap(), bench.session);
    assert_eq!(allow(&mut bench, session, (1, 7), inode, 100), Ok(100));
    let commit = Some(super::volumes::commit(100));
    for (gid, outcome) in [(8, Err(FULL)), (9, Ok(()))] {
        let set = SetAttributes {
            gid: Some(gid),
            ..Default::default()
        };
        assert_eq!(
            bench
                .change(NamespaceOp::SetAttributes { inode, set, commit })
                .map(drop),
            outcome
        );
    }
    assert_eq!(allow(&mut bench, session, (1, 7), inode, 0), Ok(0));
}
