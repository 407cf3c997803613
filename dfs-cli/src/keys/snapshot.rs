//! What the key servers say at one moment, and the names of volumes.

use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use dfs_client::AdminClient;
use dfs_common::wire::keys::KeyServerStatus;
use dfs_common::{ErrorCode, MetaId, Result, VolumeId};
use dfs_fuse::mounts::MountEntry;

use crate::args::ClusterArgs;
use crate::config;
use crate::failure::{Failure, Outcome};
use crate::place::{cluster_of, on_a_mount};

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

/// Connects to the cluster of a volume, and finds it: by its directory on a mount, by its path in
/// the cluster, or by its id. Only the id names one that was removed.
pub(super) async fn find_volume(name: &str, cluster: &ClusterArgs) -> Outcome<(AdminClient, VolumeId)> {
    let is_id = name.bytes().all(|byte| byte.is_ascii_digit());
    let mounted = on_a_mount(Path::new(name)).ok().filter(|_| !is_id);
    let loaded = match &mounted {
        Some((_, mount)) => cluster_of(cluster, mount)?,
        None => config::find(cluster)?,
    };
    let client = loaded.connect_admin().await?;
    let paths = volume_paths(&client).await?;
    let is_named = |id: VolumeId| id.to_string() == name;
    let named = paths
        .iter()
        .find(|(id, path)| Path::new(path) == Path::new(name) || is_named(**id));
    let found = match (named, mounted) {
        // A path in the cluster comes first, because it means the same on every machine.
        (Some((&id, _)), _) => Some(id),
        (None, Some((path, mount))) => Some(mounted_volume(&client, &path, &mount, &paths).await?),
        (None, None) => {
            let snapshot = Snapshot::take(&client).await?;
            snapshot.newest()?.volumes.keys().copied().find(|&id| is_named(id))
        }
    };
    let found = found.ok_or_else(|| Failure::usage(format!("there is no volume {name}; see: dfs volume list")))?;
    Ok((client, found))
}

/// The volume whose directory a mount shows at `path`.
async fn mounted_volume(
    client: &AdminClient,
    path: &Path,
    mount: &MountEntry,
    paths: &BTreeMap<VolumeId, String>,
) -> Outcome<VolumeId> {
    let refused = |why: &str| Failure::usage(format!("{} {why}; see: dfs volume list", path.display()));
    // `--cluster` may name another cluster than the mount's, with the same paths and inodes.
    let shown = config::read(Path::new(&mount.source))?.config.cluster_id()?;
    if shown != client.status().await?.cluster {
        return Err(refused("is on a mount of another cluster"));
    }
    let within = Path::new("/").join(mount.within(path).unwrap_or_default());
    let found = paths.iter().find(|(_, path)| Path::new(path) == within);
    let (&id, _) = found.ok_or_else(|| refused("is not the directory of a volume"))?;
    // The mount of a token begins elsewhere than the cluster.
    let root = client.resolve(within.as_os_str().as_bytes()).await?;
    if std::fs::symlink_metadata(path)?.ino() != root.inode.get() {
        return Err(refused("is another directory at that path in the cluster"));
    }
    Ok(id)
}
