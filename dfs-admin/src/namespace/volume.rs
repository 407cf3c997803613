//! Volumes: directories with limits of their own.

use std::path::{Path, PathBuf};

use clap::{ArgAction, Args};
use dfs_client::AdminClient;
use dfs_command::{Failure, Outcome, output};
use dfs_common::wire::listing::Query;
use dfs_common::wire::namespace::Attributes;
use dfs_common::{ErrorCode, VolumeChange, VolumeInfo, VolumeLimits};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::{PathRequest, Receipt};
use crate::names::{ClassChoice, NameOrId, find_user, user_names};
use crate::namespace::limits::{LimitArgs, inline_size};
use crate::namespace::policy::{Below, set_class};
use crate::paging::{PageRequest, viewed};
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;

#[derive(Debug, Serialize, JsonSchema)]
pub struct VolumeView {
    pub id: u32,
    pub path: String,
    pub used_bytes: u64,
    /// `None`: no limit.
    pub limit_bytes: Option<u64>,
    pub used_inodes: u64,
    pub limit_inodes: Option<u64>,
    pub records_opens: bool,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct VolumeDetail {
    #[serde(flatten)]
    pub view: VolumeView,
    /// The name of the user, or else the uid.
    pub owner: String,
    /// Of new files in its directory.
    pub read_level: String,
    pub write_level: String,
    /// The longest new file that is kept in the metadata. It is 0 while a metadata disk is low, and
    /// until the upgrade to protocol 37 is finalized.
    pub inline_bytes: u32,
    /// Of new files in its directory. `None`: any.
    pub class: Option<dfs_common::ClassName>,
}

#[derive(Debug, Args)]
pub struct VolumeRequest {
    /// The volume's directory; to create one, a new or empty directory
    pub path: PathBuf,
    #[command(flatten)]
    pub limits: LimitArgs,
    /// Give its directory to this user, by name or uid
    #[arg(long, value_name = "USER")]
    pub owner: Option<NameOrId>,
    /// Whether the audit trail records who opens its files for reading [default: false]
    #[arg(long, value_name = "BOOL", action = ArgAction::Set)]
    pub record_opens: Option<bool>,
    /// Transactions and gateways keep new files of up to this size in the metadata: from 0 (never)
    /// to 4K [default: 1K]
    #[arg(long, value_name = "SIZE", value_parser = inline_size)]
    pub inline: Option<u32>,
    /// The storage class of new files, such as ssd or hdd, or any (the default). Directories that
    /// name another class keep theirs
    #[arg(long, value_name = "CLASS", value_parser = dfs_command::args::plain::<ClassChoice>)]
    pub class: Option<ClassChoice>,
}

#[derive(Debug, Args)]
pub struct VolumeRemoval {
    /// The volume's directory
    pub path: PathBuf,
    /// Also remove everything in it
    #[arg(long)]
    pub with_files: bool,
}

pub(crate) async fn list(admin: &Admin, page: &PageRequest) -> Outcome<Vec<VolumeView>> {
    let client = admin.client().await?;
    let fetch = async |query: &Query<_, _>| Ok(viewed(client.volume_page(query).await?, |it| Some(view(it))));
    page.collect(admin, None, fetch).await
}

pub(crate) async fn show(admin: &Admin, request: &PathRequest) -> Outcome<VolumeDetail> {
    let (client, volume, _) = containing(admin, &request.path, Use::Read).await?;
    let client = client.below(volume.root, None);
    let root = client.resolve(b"").await?;
    let (mut names, _) = user_names(&client, vec![root.uid]).await?;
    let inline_bytes = client.inline_limit(volume.id).await?;
    Ok(VolumeDetail {
        view: view(volume),
        owner: names.remove(&root.uid).unwrap_or_else(|| root.uid.to_string()),
        read_level: root.policy.read.to_string(),
        write_level: root.policy.write.to_string(),
        inline_bytes,
        class: root.policy.class,
    })
}

/// Makes the directory and those above it, and removes them again if it cannot become a volume.
pub(crate) async fn create(admin: &Admin, request: &VolumeRequest) -> Outcome<Receipt> {
    /// Of two callers of one server, the second must find the volume of the first.
    static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

    admin.check_role().await?;
    let (target, _turn) = (Target::new(admin, &request.path, Place::planned)?, TURN.lock().await);
    let missing = target.missing().await?;
    let made = async {
        target.make_directories(0o700).await?;
        change(admin, request, IfPlain::Convert).await
    };
    let made = made.await;
    if made.as_ref().is_err_and(|it| it.cause != Some(ErrorCode::Exists)) {
        for directory in &missing {
            let _ = directory.remove().await;
        }
    }
    made
}

pub(crate) async fn set(admin: &Admin, request: &VolumeRequest) -> Outcome<Receipt> {
    change(admin, request, IfPlain::Refuse).await
}

pub(crate) async fn remove(admin: &Admin, VolumeRemoval { path, with_files }: &VolumeRemoval) -> Outcome<Receipt> {
    let (client, volume, found) = containing(admin, path, Use::Destroy).await?;
    let snapshots = client.snapshots().await?;
    if found.inode != volume.root {
        return Err(Failure::usage(format!(
            "{} is in the volume {}, but is not its directory",
            path.display(),
            volume.path
        )));
    }
    if snapshots.iter().any(|it| it.volume == volume.id) {
        return Err(Failure::new(format!(
            "{} has snapshots; remove them first: dfs snapshot list",
            volume.path
        )));
    }

    let target = Target::new(admin, path, Place::of_directory)?;
    if *with_files {
        let path = if target.mount.is_some() {
            target.path
        } else {
            path.components().collect()
        };
        return admin
            .removal_start(&super::removal::RemovalStart { path, wait: true })
            .await;
    }
    target.check_removable()?;
    match target.remove().await {
        Err(failure) if failure.cause == Some(ErrorCode::NotEmpty) => Err(Failure::new(format!(
            "{} is not empty; to remove its files too: --with-files. To destroy their keys first: dfs shred --volume",
            target.path.display()
        ))
        .because(ErrorCode::NotEmpty)),
        removed => removed.map(|()| Receipt::default()),
    }
}

/// A connection to the cluster of a path, the path's volume, and its attributes.
pub(crate) async fn containing(
    admin: &Admin,
    path: &Path,
    wanted: Use,
) -> Outcome<(AdminClient, VolumeInfo, Attributes)> {
    let place = Target::new(admin, path, Place::of_directory)?;
    let cluster = place.connect(wanted).await?;
    let (found, client) = (place.attributes(&cluster).await?, cluster.client);
    let volume = client.volume(found.volume).await?;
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
async fn change(admin: &Admin, arguments: &VolumeRequest, if_plain: IfPlain) -> Outcome<Receipt> {
    let place = Target::new(admin, &arguments.path, Place::of_directory)?;
    let cluster = place.connect(Use::Change).await?;
    let (found, client, path) = (place.attributes(&cluster).await?, cluster.client, &place.path);
    let directory = found.inode;
    let known = client
        .volume(found.volume)
        .await?
        .filter(|volume| volume.root == directory);
    if known.is_none() && if_plain == IfPlain::Refuse {
        return Err(Failure::usage(format!(
            "{} is not the directory of a volume; see: dfs volume list",
            path.display()
        )));
    }
    // Scripts repeat the command. A provisioning system must not give one tenant another's files.
    if known.is_some() && if_plain == IfPlain::Convert && !admin.is_command() {
        return Err(
            Failure::new(format!("{} is a volume already; nothing is changed", path.display()))
                .because(ErrorCode::Exists),
        );
    }
    if arguments.inline.is_some() && client.upgrade_status().await?.protocol < 37 {
        return Err(Failure::new(
            "nothing is changed; --inline works only after: dfs upgrade finalize",
        ));
    }
    let owner = match &arguments.owner {
        Some(NameOrId::Name(name)) => {
            let user = find_user(&client, name).await?.user;
            Some((user.uid, Some(user.gid)))
        }
        Some(NameOrId::Number(uid)) => Some((*uid, None)),
        None => None,
    };
    let limits = arguments
        .limits
        .applied_to(known.as_ref().map_or_default(|volume| volume.limits));
    let inline = match arguments.inline {
        None => String::new(),
        Some(0) => ", no new inline files".to_owned(),
        Some(bytes) => format!(", inline files of up to {bytes} bytes"),
    };
    let class = arguments
        .class
        .map_or_default(|it| format!(", class {}", dfs_common::ClassName::text_of(it.0)));
    let said = format!("{}: {}{inline}{class}", path.display(), describe(limits));
    if let Some(class) = arguments.class {
        set_class(&place, class, Some(Below::Alike)).await?;
    }
    if known.is_none() || !arguments.limits.is_empty() {
        client.set_volume(directory, VolumeChange::Limits(limits)).await?;
    }
    if let Some(record) = arguments.record_opens {
        client.set_volume(directory, VolumeChange::RecordOpens(record)).await?;
    }
    if let Some(bytes) = arguments.inline {
        client.set_volume(directory, VolumeChange::InlineBytes(bytes)).await?;
    }
    if let Some((uid, gid)) = owner {
        place.set_owner(uid, gid).await?;
    }
    Ok(Receipt::new(said))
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

fn view(info: VolumeInfo) -> VolumeView {
    VolumeView {
        id: info.id.0,
        path: info.path,
        used_bytes: info.usage.bytes,
        limit_bytes: info.limits.bytes,
        used_inodes: info.usage.inodes,
        limit_inodes: info.limits.inodes,
        records_opens: info.records_opens,
    }
}
