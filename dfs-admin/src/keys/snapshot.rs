//! What the key servers say at one moment, and the names of volumes.

use std::collections::BTreeMap;
use std::path::Path;

use dfs_client::AdminClient;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::keys::KeyServerStatus;
use dfs_common::{ErrorCode, InodeId, MetaId, Result, VolumeId};

use crate::admin::Admin;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;

#[derive(Debug)]
pub struct Snapshot(pub BTreeMap<MetaId, Result<KeyServerStatus>>);

impl Snapshot {
    pub async fn take(client: &AdminClient) -> Outcome<Self> {
        let servers = client.key_servers().await.map_err(Failure::plain)?;
        let mut errors = servers.values().filter_map(|status| status.as_ref().err());
        match errors.find(|error| error.code == ErrorCode::Unauthorized) {
            Some(error) if servers.values().all(Result::is_err) => Err(Failure::plain(error.clone())),
            _ => Ok(Self(servers)),
        }
    }

    pub fn answers(&self) -> impl Iterator<Item = (MetaId, &KeyServerStatus)> {
        self.0
            .iter()
            .filter_map(|(&id, status)| Some((id, status.as_ref().ok()?)))
    }

    /// The answer of the leader, or else the one with the latest master key.
    pub fn newest(&self) -> Outcome<&KeyServerStatus> {
        let answers = self.answers().map(|(_, status)| status);
        let newest = answers.max_by_key(|status| (status.master.map(|master| master.id), status.leads));
        newest.ok_or_else(|| Failure {
            code: dfs_command::failure::Code::Unreachable,
            ..Failure::new(
                "no key server answers; start them: dfs machine start, or dfs keys --config nodes/keys-N/node.toml",
            )
        })
    }
}

/// The path of each volume that exists.
pub(crate) async fn volume_paths(client: &AdminClient) -> Outcome<BTreeMap<VolumeId, String>> {
    let volumes = client
        .volumes()
        .await?
        .into_iter()
        .map(|volume| (volume.id, volume.path));
    Ok(volumes.chain([(VolumeId::DEFAULT, "/".to_owned())]).collect())
}

/// Connects to the cluster of a volume, and finds it: by its directory, by its path in
/// the cluster, or by its id. Only the id names one that was removed.
pub(crate) async fn find_volume(admin: &Admin, name: &str, wanted: Use) -> Outcome<(AdminClient, VolumeId)> {
    let is_id = name.bytes().all(|byte| byte.is_ascii_digit());
    let path = dfs_command::files::expand(name.into());
    if let Ok(place) = Target::new(admin, &path, Place::of_directory) {
        if is_id {
            return Err(Failure::usage(format!(
                "{name} is a directory here, and may be a volume's id; write ./{name}, or give the id from elsewhere"
            )));
        }
        let cluster = place.connect(wanted).await?;
        let (found, volumes) = (place.attributes(&cluster).await?, cluster.client.volumes().await?);
        let refused = |why: &str| Failure::usage(format!("{name} {why}; name the volume's id, from: dfs keys list"));
        if volumes
            .iter()
            .any(|volume| Path::new(&volume.path) == path && volume.root != found.inode)
        {
            return Err(refused(
                "is a directory on a mount here, and another one in the cluster",
            ));
        }
        if found.inode != InodeId::ROOT && volumes.iter().all(|volume| volume.root != found.inode) {
            return Err(refused("is not the directory of a volume"));
        }
        return Ok((cluster.client, found.volume));
    }
    let client = admin.client().await?;
    let is_named = |id: VolumeId| id.to_string() == name;
    let mut paths = volume_paths(&client).await?.into_iter();
    let found = match paths.find(|(id, at)| Path::new(at) == path || is_named(*id)) {
        Some((id, _)) => Some(id),
        None => Snapshot::take(&client)
            .await?
            .newest()?
            .volumes
            .keys()
            .copied()
            .find(|&id| is_named(id)),
    };
    let found = found.ok_or_else(|| Failure::unknown(format!("there is no volume {name}; see: dfs volume list")))?;
    Ok((client, found))
}
