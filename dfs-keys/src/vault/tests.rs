use dfs_common::wire::keys::Progress;
use dfs_common::{Role, codec};
use dfs_consensus::MAX_COMMAND_SIZE_BYTES;

use super::*;
use crate::volume::{Fate, VERSION_S};

const ADMIN: NodeName = NodeName::new(Role::Admin, 1);
const NOW: Timestamp = Timestamp::from_nanos(0);
const A: VolumeId = VolumeId(0);
const B: VolumeId = VolumeId(1);

fn master(generation: u64) -> (Master, MasterKey) {
    let key = MasterKey::generate().unwrap();
    let (id, custodians) = (key.id(generation), None);
    (Master { id, custodians }, key)
}

/// Returns the last command. `between` runs after each earlier one.
fn rekey(
    vault: &mut Vault,
    (old, new): (Option<&MasterKey>, (Master, &MasterKey)),
    changed: &BTreeMap<VolumeId, Volume>,
    mut between: impl FnMut(&mut Vault),
) -> Command {
    loop {
        let step = vault.rekey(old, new, changed).unwrap();
        let (RekeyStep::Stage(command) | RekeyStep::Switch(command)) = &step;
        assert!(codec::encode(command).unwrap().len() < MAX_COMMAND_SIZE_BYTES);
        assert!(vault.apply(command.clone()));
        match step {
            RekeyStep::Stage(_) => between(vault),
            RekeyStep::Switch(command) => return command,
        }
    }
}

fn add(vault: &mut Vault, key: &MasterKey, ids: std::ops::Range<u32>) {
    for id in ids.map(VolumeId) {
        assert!(vault.apply(vault.put(id, vault.volume(id, key, NOW).unwrap())));
    }
}

fn vault_with(volumes: u32) -> (Vault, MasterKey) {
    let (mut vault, (first, key)) = (Vault::default(), master(1));
    rekey(&mut vault, (None, (first, &key)), &BTreeMap::new(), |_| {});
    add(&mut vault, &key, 0..volumes);
    (vault, key)
}

/// As a server that starts from a Raft snapshot has it.
fn restored(vault: &Vault) -> Vault {
    let mut copy = Vault::default();
    vault
        .as_changes()
        .chain(vault.passing_changes())
        .for_each(|change| copy.carry_out(change));
    (copy.revision, copy.master) = (vault.revision, vault.master);
    copy
}

#[test]
fn nothing_that_remains_opens_a_destroyed_version() {
    let (mut vault, old) = vault_with(2);
    let before = vault.clone();
    let mut volume = vault.volumes[&A].clone();
    let all = volume.versions();
    volume.retire((A, &old), (&all, Fate::Erase), (ADMIN, NOW)).unwrap();
    volume.retire((A, &old), (&all, Fate::Rewrap), (ADMIN, NOW)).unwrap();
    assert_eq!(volume.retiring, [(KekVersion(2), Fate::Erase)].into());
    let (second, new) = master(2);
    let volume = volume
        .without_retiring((A, &old), (second, &new), (&Progress::default(), NOW))
        .unwrap();
    let command = rekey(&mut vault, (Some(&old), (second, &new)), &[(A, volume)].into(), |_| {});
    assert!(!vault.apply(command), "it was made for another revision");

    assert_eq!(vault.volumes[&A].versions(), [KekVersion(3)].into());
    assert!(vault.volumes[&A].open(A, &new).is_ok() && vault.volumes[&B].open(B, &new).is_ok());
    assert!(before.volumes[&A].open(A, &new).is_err());
    let key = new.open(A, &vault.volumes[&A].key).unwrap();
    assert!(
        key.open(KekVersion(2), &before.volumes[&A].versions[&KekVersion(2)])
            .is_err()
    );
    assert_eq!((vault.last_destruction(), vault.unfinished.size()), (2, 1));
}

#[test]
fn a_version_lasts_a_day_and_the_largest_change_fits_a_command() {
    let (mut vault, key) = vault_with(VOLUMES_TOGETHER as u32);
    assert!(vault.volume(VolumeId(u32::MAX), &key, NOW).is_err());
    let mut volume = vault.volumes[&A].clone();
    let at = |seconds: i64| Timestamp::from_nanos(seconds * 1_000_000_000);
    let left = [-5, 0, VERSION_S - 1, VERSION_S + 5].map(|now| volume.current_for_s(at(now)));
    assert_eq!(left, [86_400, 86_400, 1, 0]);
    while volume.current_for_s(at(VERSION_S)) == 0 {
        volume.begin_version(A, &key, NOW).unwrap();
    }
    while volume
        .retire((A, &key), (&volume.versions(), Fate::Rewrap), (ADMIN, NOW))
        .is_ok()
    {}
    let (second, new) = master(2);
    let unfinalized = |_: &mut Vault| panic!("protocol 36 knows no staged keys");
    rekey(
        &mut vault,
        (Some(&key), (second, &new)),
        &[(A, volume)].into(),
        unfinalized,
    );
}

#[test]
fn any_number_of_volumes_gets_a_new_master_key_while_volumes_come_and_go() {
    let (mut vault, old) = vault_with(10);
    vault.carry_out(Change::Finalized);
    add(&mut vault, &old, 10..10_000);
    // An earlier leader has not finished.
    let (lost, other) = master(2);
    let RekeyStep::Stage(command) = vault.rekey(Some(&old), (lost, &other), &BTreeMap::new()).unwrap() else {
        panic!("one command cannot have all keys")
    };
    assert!(vault.apply(command));

    let ((second, new), mut next) = (master(2), 10_000);
    rekey(&mut vault, (Some(&old), (second, &new)), &BTreeMap::new(), |vault| {
        add(vault, &old, next..next + 100);
        vault.carry_out(Change::Ended(vec![(VolumeId(next - 9_000), VolumeId(next - 8_990))]));
        next += 100;
        assert_eq!(restored(vault), *vault);
    });
    assert!(next > 10_000 && vault.staged.is_none());
    assert!(vault.volumes.iter().all(|(&id, volume)| volume.open(id, &new).is_ok()));
}

#[test]
fn ended_volumes_leave_only_runs_of_numbers_and_get_no_keys_again() {
    let (mut vault, key) = vault_with(64);
    vault.carry_out(Change::Finalized);
    for role in [Role::Meta, Role::Storage, Role::Client, Role::Admin, Role::Keys] {
        (0..64).for_each(|id| vault.carry_out(vault.fetch(NodeName::new(role, 0), VolumeId(id))));
    }
    let mut model = BTreeSet::new();
    // 37 and 64 have no common factor, so this visits every number.
    for id in (0..64).map(|step| VolumeId(step * 37 % 64)) {
        vault.carry_out(Change::Ended(vec![(id, id)]));
        model.insert(id);
        assert!(
            (0..66)
                .map(VolumeId)
                .all(|id| vault.has_ended(id) == model.contains(&id))
        );
        assert!(vault.volume(id, &key, NOW).is_err() && restored(&vault) == vault);
        assert_eq!(vault.fetched_by(NodeName::new(Role::Client, 0)).len(), 64 - model.len());
    }
    assert_eq!(
        (vault.ended.size(), vault.volumes.size(), vault.holders.size()),
        (1, 0, 0)
    );
}

#[test]
fn the_record_of_a_backup_fits_into_commands_however_much_it_covers() {
    let record = BackupRecord {
        place: "here".to_owned(),
        at: NOW,
        covers: (0..200_000).map(|id| (VolumeId(id), KekVersion(2))).collect(),
    };
    let mut vault = Vault::default();
    for change in Change::of_backup(record.clone()) {
        assert!(codec::encode(&change).unwrap().len() < MAX_COMMAND_SIZE_BYTES / 2);
        vault.carry_out(change);
    }
    assert_eq!(vault.backups["here"], record);
}

#[test]
fn messages_of_releases_keep_their_bytes() {
    dfs_fuzz::golden::<Command>("key-command");
}
