//! The leader's task that tells the metadata group how full the vault is, for `dfs health`.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::keys::{KeyServerRequest, VaultFill};
use dfs_common::{Role, UserId};
use tracing::debug;

use crate::backup::BACKUP_MAX_BYTES;
use crate::service::KeyService;
use crate::vault::Vault;
use crate::volume::Volume;

const EVERY: Duration = Duration::from_secs(10);

/// What a backup needs beside the sealed keys, for each version and each volume.
const VERSION_OVERHEAD_BYTES: usize = 12;
const VOLUME_OVERHEAD_BYTES: usize = 64;

/// Runs for as long as the server does.
pub(crate) async fn run(service: Arc<KeyService>) {
    let mut leadership = service.consensus.leadership();
    while leadership.wait_for(|now| now.is_self).await.is_ok() {
        let vault = service.known();
        // An older metadata server could not decode the request.
        if vault.is_finalized
            && let Ok(fill) = dfs_tasks::spawn_blocking(move || measure(&vault)).await
            && let Err(error) = service.metadata.ask(KeyServerRequest::Fill(fill)).await
        {
            debug!(%error, "the metadata leader has not heard how full the vault is");
        }
        tokio::time::sleep(EVERY).await;
    }
}

fn measure(vault: &Vault) -> VaultFill {
    let size = |volume: &Volume| {
        let version = volume.versions.values().next().map_or(0, Vec::len) + VERSION_OVERHEAD_BYTES;
        volume.key.len() + VOLUME_OVERHEAD_BYTES + volume.versions.len() * version
    };
    let members = vault.members.keys();
    let hosts = members.filter(|&&name| name.role == Role::Client && UserId::of(name).is_none());
    VaultFill {
        backup_bytes: vault.volumes.values().map(size).sum::<usize>() as u64,
        backup_max_bytes: BACKUP_MAX_BYTES,
        hosts: hosts.count() as u32,
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{NodeName, Timestamp, VolumeId, codec};
    use dfs_crypto::MasterKey;

    use super::*;
    use crate::vault::{Change, Member};

    #[test]
    fn the_estimate_is_a_little_above_the_encoded_keys_and_users_are_no_hosts() {
        let (mut vault, master, now) = (Vault::default(), MasterKey::generate().unwrap(), Timestamp::default());
        for id in (1..100).map(VolumeId) {
            let mut volume = vault.volume(id, &master, now).unwrap();
            (0..id.0).for_each(|_| volume.begin_version(id, &master, now).unwrap());
            vault.carry_out(Change::Volume(id, volume));
        }
        for (role, number) in [
            (Role::Client, 2),
            (Role::Client, 999),
            (Role::Client, 1_000),
            (Role::Admin, 2),
        ] {
            vault.carry_out(Change::Member(NodeName::new(role, number), Member::default()));
        }
        let encoded: usize = vault.as_changes().map(|it| codec::encode(&it).unwrap().len()).sum();
        let fill = measure(&vault);
        assert!(
            (encoded..encoded * 5 / 4).contains(&(fill.backup_bytes as usize)),
            "{fill:?} for {encoded}"
        );
        assert_eq!(fill.hosts, 2);
    }
}
