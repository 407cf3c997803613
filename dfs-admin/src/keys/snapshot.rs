//! What the key servers say at one moment, and the names of volumes.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;

use dfs_client::AdminClient;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::keys::KeyServerStatus;
use dfs_common::wire::listing::Query;
use dfs_common::{ErrorCode, InodeId, MetaId, Result, VolumeId, VolumeInfo};

use crate::admin::Admin;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;

#[derive(Debug)]
pub struct Snapshot(pub BTreeMap<MetaId, Result<KeyServerStatus>>);

impl Snapshot {
    /// Without volumes.
    pub async fn take(client: &AdminClient) -> Outcome<Self> {
        Self::of_volumes(client, VolumeId::DEFAULT, 0).await
    }

    /// With at most `limit` volumes, from `first` on.
    pub(crate) async fn of_volumes(client: &AdminClient, first: VolumeId, limit: usize) -> Outcome<Self> {
        let servers = client.key_servers_from(first, limit).await.map_err(Failure::plain)?;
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

/// The path of each volume in this range that exists.
pub(crate) async fn volume_paths(
    client: &AdminClient,
    ids: RangeInclusive<VolumeId>,
) -> Outcome<BTreeMap<VolumeId, String>> {
    let (mut paths, mut query) = (BTreeMap::from([(VolumeId::DEFAULT, "/".to_owned())]), Query::of(None));
    query.after = ids.start().0.checked_sub(1).map(VolumeId);
    loop {
        let page = client.volume_page(&query).await?;
        paths.extend(page.entries.into_iter().map(|volume| (volume.id, volume.path)));
        query.after = page.next.filter(|last| last < ids.end());
        if query.after.is_none() {
            return Ok(paths);
        }
    }
}

/// The volume with this path in the cluster.
async fn at_path(client: &AdminClient, path: &Path) -> Outcome<Option<VolumeInfo>> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if name.is_empty() || !path.is_absolute() {
        return Ok(None);
    }
    let similar = client.search_volumes(&name).await?;
    Ok(similar.into_iter().find(|volume| Path::new(&volume.path) == path))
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
        let found = place.attributes(&cluster).await?;
        let refused = |why: &str| Failure::usage(format!("{name} {why}; name the volume's id, from: dfs keys list"));
        if place.mount.is_some()
            && at_path(&cluster.client, &path)
                .await?
                .is_some_and(|it| it.root != found.inode)
        {
            return Err(refused(
                "is a directory on a mount here, and another one in the cluster",
            ));
        }
        if found.inode != InodeId::ROOT
            && cluster
                .client
                .volume(found.volume)
                .await?
                .is_none_or(|it| it.root != found.inode)
        {
            return Err(refused("is not the directory of a volume"));
        }
        return Ok((cluster.client, found.volume));
    }
    let client = admin.client().await?;
    let found = match name.parse().ok().filter(|_| is_id).map(VolumeId) {
        Some(id) if id == VolumeId::DEFAULT || client.volume(id).await?.is_some() => Some(id),
        Some(id) => {
            let has_keys = Snapshot::of_volumes(&client, id, 1)
                .await?
                .newest()?
                .volumes
                .contains_key(&id);
            has_keys.then_some(id)
        }
        None if path == Path::new("/") => Some(VolumeId::DEFAULT),
        None => at_path(&client, &path).await?.map(|volume| volume.id),
    };
    let found = found.ok_or_else(|| Failure::unknown(format!("there is no volume {name}; see: dfs volume list")))?;
    Ok((client, found))
}
