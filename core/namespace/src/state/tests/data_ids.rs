//! No data id is assigned twice, each leads back to its file, and keys fit their volumes.

use dfs_common::wire::namespace::{NewData, NewKey};
use dfs_common::{DataId, ErrorCode, InodeId, VolumeLimits};

use super::TOP;
use crate::command::CommandKind;
use crate::store::keys;
use crate::testing::{Bench, key};

fn create(bench: &mut Bench, text: &str, data: NewData) -> Result<(InodeId, DataId), ErrorCode> {
    let made = bench.create_with(TOP, text, NewKey { data, ..key() })?;
    Ok((made.inode, made.file.unwrap().data))
}

#[test]
fn numbers_arrive_in_any_order_and_are_never_used_again() {
    let mut bench = Bench::new();
    let (inode, data) = create(&mut bench, "a", NewData::OfSession(5)).unwrap();
    create(&mut bench, "b", NewData::OfSession(4)).unwrap();
    let again = |bench: &mut Bench| create(bench, "c", NewData::OfSession(5));
    assert_eq!(again(&mut bench), Err(ErrorCode::KeyMisbound));
    bench.unlink(TOP, "a").unwrap();
    assert_eq!(again(&mut bench), Err(ErrorCode::KeyMisbound));
    bench.submit(CommandKind::Purged { inodes: vec![inode] });
    assert_eq!(again(&mut bench), Err(ErrorCode::KeyMisbound));
    assert!(bench.rows().iter().all(|row| row.0 != keys::data_owner(data)));
    create(&mut bench, "d", NewData::OfSession(6)).unwrap();

    bench.submit(CommandKind::OpenSession { label: String::new() });
    bench.session = bench.session.next();
    assert_ne!(again(&mut bench).unwrap().1, data);
}

#[test]
fn data_leads_back_to_its_own_inode_only() {
    let mut bench = Bench::new();
    let (first, numbered) = create(&mut bench, "a", NewData::LikeInode).unwrap();
    let origin = bench.session;
    assert_eq!(
        bench.state.data_owners(&[DataId { origin, ..numbered }]).unwrap(),
        [None]
    );
    let (second, chosen) = create(&mut bench, "b", NewData::OfSession(first.0)).unwrap();
    let owners = bench.state.data_owners(&[numbered, chosen, DataId::numbered(second.0)]);
    assert_eq!(owners.unwrap(), [Some(first), Some(second), None]);
    assert_eq!(bench.state.data_of(&[first, TOP, second]).unwrap(), [numbered, chosen]);
}

#[test]
fn a_key_from_before_its_directory_became_a_volume_is_refused() {
    let mut bench = Bench::new();
    let directory = bench.mkdir(TOP, "v").unwrap().inode;
    let limits = VolumeLimits::default();
    bench.submit(CommandKind::SetVolume { directory, limits });
    assert_eq!(bench.create_with(directory, "f", key()), Err(ErrorCode::KeyMisbound));
    bench.create(directory, "f").unwrap();
}
