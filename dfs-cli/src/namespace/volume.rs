//! `dfs volume`: directories with limits of their own.

use std::path::Path;

use dfs_client::AdminClient;
use dfs_common::wire::namespace::Attributes;
use dfs_common::{VolumeChange, VolumeInfo, VolumeLimits};
use serde::Serialize;

use crate::args::{ClusterArgs, Named, VolumeArgs, VolumeVerb, WhereArgs};
use crate::failure::{Code, Failure, Outcome};
use crate::names::{find_user, user_name};
use crate::namespace::place::{Place, Use};
use crate::output::{self, Table};
use crate::system::runtime::block_on;
use crate::{config, files};

#[derive(Debug, Serialize)]
struct View {
    id: u32,
    path: String,
    used_bytes: u64,
    /// `None`: no limit.
    limit_bytes: Option<u64>,
    used_inodes: u64,
    limit_inodes: Option<u64>,
    records_opens: bool,
}

#[derive(Debug, Serialize)]
struct Detail {
    #[serde(flatten)]
    view: View,
    /// The name of the user, or else the uid.
    owner: String,
    /// Of new files in its directory.
    read_level: String,
    write_level: String,
}

pub(crate) fn run(verb: &VolumeVerb) -> Outcome {
    match verb {
        VolumeVerb::Create(arguments) => create(arguments),
        VolumeVerb::Set(arguments) => block_on(set(arguments, IfPlain::Refuse)),
        VolumeVerb::Show(arguments) => block_on(show(arguments)),
        VolumeVerb::Remove {
            path,
            with_files,
            cluster,
        } => {
            let (volume, found) = block_on(async {
                let (client, volume, found) = containing(path, cluster, Use::Destroy).await?;
                let snapshots = client.snapshots().await?;
                client.close().await;
                if found.inode == volume.root && snapshots.iter().any(|it| it.volume == volume.id) {
                    return Err(Failure::new(format!(
                        "{} has snapshots; remove them first: dfs snapshot list",
                        volume.path
                    )));
                }
                Outcome::Ok((volume, found))
            })?;
            if found.inode != volume.root {
                return Err(Failure::usage(format!(
                    "{} is in the volume {}, but is not its directory",
                    path.display(),
                    volume.path
                )));
            }
            let place = Place::of_directory(path)?;
            if let Some(other) = place
                .mounts_below()?
                .first()
                .or((place.path == place.mount.mount_point).then_some(&place.path))
            {
                return Err(Failure::new(format!(
                    "{} is a mount point; nothing is removed",
                    other.display()
                )));
            }
            let path = place.path;
            match if *with_files {
                std::fs::remove_dir_all(&path)
            } else {
                std::fs::remove_dir(&path)
            } {
                Ok(()) => Ok(Code::Ok),
                Err(error) if error.kind() == std::io::ErrorKind::DirectoryNotEmpty && !with_files => {
                    Err(Failure::new(format!(
                        "{} is not empty; to remove its files too: --with-files. To destroy their keys first: dfs shred --volume",
                        path.display()
                    )))
                }
                Err(error) => Err(failed(&path, &error)),
            }
        }
        VolumeVerb::List(show) => {
            let volumes = block_on(async {
                let client = config::find(&show.cluster)?.connect_admin().await?;
                let volumes = client.volumes().await?;
                client.close().await;
                Outcome::Ok(volumes)
            })?;
            let views: Vec<_> = volumes.into_iter().map(view).collect();
            output::print(show.output, &views, || print(&views))
        }
    }
}

/// Makes the directory and those above it, and removes them again if it cannot become a volume.
fn create(arguments: &VolumeArgs) -> Outcome {
    let path = Place::planned(&arguments.path)?.path;
    let missing = files::missing_directories(&path);
    let make = || {
        files::make_public_directories(path.parent().unwrap_or(&path))?;
        files::make_directory(&path)?;
        block_on(set(arguments, IfPlain::Convert))
    };
    make().inspect_err(|_| {
        for directory in &missing {
            let _ = std::fs::remove_dir(directory);
        }
    })
}

fn failed(path: &Path, error: &std::io::Error) -> Failure {
    Failure::new(format!("{}: {error}", path.display()))
}

/// A connection to the cluster of a path on a mount, the path's volume, and its attributes.
pub(crate) async fn containing(
    path: &Path,
    cluster: &ClusterArgs,
    wanted: Use,
) -> Outcome<(AdminClient, VolumeInfo, Attributes)> {
    let place = Place::of_directory(path)?;
    let cluster = place.connect(cluster, wanted).await?;
    let (found, client) = (cluster.attributes(&place).await?, cluster.client);
    let volume = client
        .volumes()
        .await?
        .into_iter()
        .find(|volume| volume.id == found.volume);
    let volume =
        volume.ok_or_else(|| Failure::usage(format!("{} is in no volume; see: dfs volume list", path.display())))?;
    Ok((client, volume, found))
}

/// What happens to a directory that is not a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum IfPlain {
    Convert,
    Refuse,
}

/// Changes what the arguments name. The rest stays as it is.
async fn set(arguments: &VolumeArgs, if_plain: IfPlain) -> Outcome {
    let place = Place::of_directory(&arguments.path)?;
    let cluster = place.connect(&arguments.cluster, Use::Change).await?;
    let (directory, client, path) = (cluster.attributes(&place).await?.inode, cluster.client, place.path);
    let known = client
        .volumes()
        .await?
        .into_iter()
        .find(|volume| volume.root == directory);
    if known.is_none() && if_plain == IfPlain::Refuse {
        return Err(Failure::usage(format!(
            "{} is not the directory of a volume; see: dfs volume list",
            path.display()
        )));
    }
    let owner = match &arguments.owner {
        Some(Named::Name(name)) => {
            let user = find_user(&client.principals().await?, name)?.user.clone();
            Some((user.uid, Some(user.gid)))
        }
        Some(Named::Number(uid)) => Some((*uid, None)),
        None => None,
    };
    let limits = arguments
        .limits
        .applied_to(known.as_ref().map(|volume| volume.limits).unwrap_or_default());
    let said = format!("{}: {}", path.display(), describe(limits));
    let limits = (known.is_none() || !arguments.limits.is_empty()).then_some(VolumeChange::Limits(limits));
    for change in limits
        .into_iter()
        .chain(arguments.record_opens.map(VolumeChange::RecordOpens))
    {
        client.set_volume(directory, change).await?;
    }
    client.close().await;
    if let Some((uid, gid)) = owner {
        std::os::unix::fs::chown(&path, Some(uid), gid).map_err(|error| failed(&path, &error))?;
    }
    output::line(&said);
    Ok(Code::Ok)
}

/// The limits as they were understood.
pub(crate) fn describe(VolumeLimits { bytes, inodes }: VolumeLimits) -> String {
    let bytes = bytes.map_or_else(
        || "no limit of bytes".to_owned(),
        |bytes| format!("at most {} ({bytes} bytes)", output::bytes(bytes)),
    );
    let inodes = inodes.map_or_else(
        || "no limit of inodes".to_owned(),
        |count| format!("at most {count} inodes"),
    );
    format!("{bytes}, {inodes}")
}

async fn show(WhereArgs { path, show }: &WhereArgs) -> Outcome {
    let (client, volume, _) = containing(path, &show.cluster, Use::Read).await?;
    let client = client.below(volume.root, None);
    let (known, root) = (client.principals().await?, client.resolve(b"").await?);
    client.close().await;
    let detail = Detail {
        view: view(volume),
        owner: user_name(&known, root.uid).unwrap_or_else(|| root.uid.to_string()),
        read_level: root.policy.read.to_string(),
        write_level: root.policy.write.to_string(),
    };
    output::print(show.output, &detail, || {
        let it = &detail.view;
        let [used, limit, inodes, most] =
            usage_cells((it.used_bytes, it.limit_bytes), (it.used_inodes, it.limit_inodes));
        output::fields([
            ("path", it.path.clone()),
            ("number", it.id.to_string()),
            ("owner", detail.owner.clone()),
            ("bytes", format!("{used}, limit {limit}")),
            ("inodes", format!("{inodes}, limit {most}")),
            (
                "levels",
                format!("read {}, write {}", detail.read_level, detail.write_level),
            ),
            (
                "opens",
                if it.records_opens { "recorded" } else { "not recorded" }.to_owned(),
            ),
        ]);
    })
}

/// The cells for what is used and its limit: of bytes, then of inodes.
pub(crate) fn usage_cells(bytes: (u64, Option<u64>), inodes: (u64, Option<u64>)) -> [String; 4] {
    let none = || "none".to_owned();
    [
        output::bytes(bytes.0),
        bytes.1.map_or_else(none, output::bytes),
        inodes.0.to_string(),
        inodes.1.map_or_else(none, |count| count.to_string()),
    ]
}

fn view(info: VolumeInfo) -> View {
    View {
        id: info.id.0,
        path: info.path,
        used_bytes: info.usage.bytes,
        limit_bytes: info.limits.bytes,
        used_inodes: info.usage.inodes,
        limit_inodes: info.limits.inodes,
        records_opens: info.records_opens,
    }
}

fn print(views: &[View]) {
    if views.is_empty() {
        output::line("no volumes; see: dfs volume create --help");
        return;
    }
    let mut table = Table::new(&["PATH", "USED", "LIMIT", "INODES", "LIMIT"]);
    for view in views {
        let cells = usage_cells(
            (view.used_bytes, view.limit_bytes),
            (view.used_inodes, view.limit_inodes),
        );
        table.row([view.path.clone()].into_iter().chain(cells));
    }
    table.print();
}
