//! What the key servers say at one moment, and the names of volumes.

use std::collections::BTreeMap;

use dfs_client::AdminClient;
use dfs_common::wire::keys::KeyServerStatus;
use dfs_common::{ErrorCode, MetaId, Result, VolumeId};

use crate::failure::{Failure, Outcome};

pub(super) struct Snapshot(pub(super) BTreeMap<MetaId, Result<KeyServerStatus>>);

impl Snapshot {
    pub(super) async fn take(client: &AdminClient) -> Outcome<Self> {
        let servers = client.key_servers().await.map_err(Failure::plain)?;
        let mut errors = servers.values().filter_map(|status| status.as_ref().err());
        match errors.find(|error| error.code == ErrorCode::Unauthorized) {
            Some(error) if servers.values().all(Result::is_err) => Err(Failure::plain(error.clone())),
            _ => Ok(Self(servers)),
        }
    }

    pub(super) fn answers(&self) -> impl Iterator<Item = (MetaId, &KeyServerStatus)> {
        self.0
            .iter()
            .filter_map(|(&id, status)| Some((id, status.as_ref().ok()?)))
    }

    /// The answer of the leader, or else the one with the latest master key.
    pub(super) fn newest(&self) -> Outcome<&KeyServerStatus> {
        let answers = self.answers().map(|(_, status)| status);
        let newest = answers.max_by_key(|status| (status.master.map(|master| master.id), status.leads));
        newest.ok_or_else(|| Failure {
            code: crate::failure::Code::Unreachable,
            ..Failure::new("no key server answers; start them: dfs keys --config nodes/keys-N/node.toml")
        })
    }
}

/// The path of each volume that exists.
pub(super) async fn volume_paths(client: &AdminClient) -> Outcome<BTreeMap<VolumeId, String>> {
    let volumes = client
        .volumes()
        .await?
        .into_iter()
        .map(|volume| (volume.id, volume.path));
    Ok(volumes.chain([(VolumeId::DEFAULT, "/".to_owned())]).collect())
}

/// A volume by its path or id. Only the id names one that was removed.
pub(super) async fn find_volume(client: &AdminClient, name: &str) -> Outcome<VolumeId> {
    let paths = volume_paths(client).await?;
    let is_named = |id: VolumeId| id.to_string() == name;
    if let Some((&id, _)) = paths.iter().find(|(id, path)| *path == name || is_named(**id)) {
        return Ok(id);
    }
    let snapshot = Snapshot::take(client).await?;
    let found = snapshot.newest()?.volumes.keys().copied().find(|&id| is_named(id));
    found.ok_or_else(|| Failure::usage(format!("there is no volume {name}; see: dfs volume list")))
}
