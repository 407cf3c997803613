//! Policies, which are extended attributes, and the lowest level of writes.

use std::path::PathBuf;

use clap::Args;
use dfs_command::args::plain;
use dfs_command::{Failure, Outcome};
use dfs_common::policy::ATTRIBUTE_PREFIX;
use dfs_common::wire::namespace::FileKind;
use dfs_common::wire::tiering::TierChange;
use dfs_common::{ClassName, ConflictPolicy, Level, Policy, Profile, Tier, TrashTime};
use rustix::io::Errno;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::PathRequest;
use crate::names::ClassChoice;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;

#[derive(Debug, Serialize, JsonSchema)]
pub struct PolicyView {
    pub path: String,
    pub read: Level,
    pub write: Level,
    pub profile: Option<&'static str>,
    pub conflict: String,
    pub trash: String,
    /// Of a directory: that of its new files. `None`: any.
    pub class: Option<ClassName>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct FloorView {
    pub write: Level,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("what").args(["read", "write", "profile", "conflict", "trash", "class"]).required(true).multiple(true))]
pub struct PolicyRequest {
    /// A file or directory
    pub path: PathBuf,
    /// What a read must see: ONE (one replica), QUORUM (everything written at QUORUM or ALL),
    /// ALL
    #[arg(long, value_name = "LEVEL")]
    pub read: Option<Level>,
    /// How many replicas must have a write before it is acknowledged: ONE, QUORUM, ALL
    #[arg(long, value_name = "LEVEL")]
    pub write: Option<Level>,
    /// Set both levels: billing (QUORUM, QUORUM), call-records (read ONE, write QUORUM),
    /// analytics (ONE, ONE)
    #[arg(long, value_name = "NAME", conflicts_with_all = ["read", "write"])]
    pub profile: Option<Profile>,
    /// What to do with two versions that were written independently: lww (the last write wins),
    /// keep-both, app (a program merges them)
    #[arg(long, value_name = "POLICY")]
    pub conflict: Option<ConflictPolicy>,
    /// How long removed files and directories can be restored: a time such as 30m, 12h or 7d,
    /// or off (the default). New directories in it inherit this
    #[arg(long, value_name = "TIME")]
    pub trash: Option<TrashTime>,
    /// The storage class of a directory's new files, such as ssd or hdd, or any (the default). New
    /// directories in it inherit this. To move existing files: dfs tier move
    #[arg(long, value_name = "CLASS", value_parser = plain::<ClassChoice>)]
    pub class: Option<ClassChoice>,
    /// Also change everything below the directory
    #[arg(long, short = 'R')]
    pub recursive: bool,
}

#[derive(Debug, Args)]
pub struct FloorRequest {
    /// ONE (no floor), QUORUM, ALL (nothing can be written while a replica is away)
    #[arg(long, value_name = "LEVEL")]
    pub write: Option<Level>,
}

pub(crate) async fn get(admin: &Admin, request: &PathRequest) -> Outcome<PolicyView> {
    view(&Target::new(admin, &request.path, Place::of)?).await
}

/// `None`: the caller may write to the file, but not read its policy.
pub(crate) async fn set(admin: &Admin, request: &PolicyRequest) -> Outcome<Option<PolicyView>> {
    let target = Target::new(admin, &request.path, Place::of)?;
    let attributes = attributes(request);
    if let Some(class) = request.class {
        set_class(&target, class, request.recursive.then_some(Below::All)).await?;
    }
    apply(&target, &attributes).await?;
    if request.recursive && !attributes.is_empty() {
        target.walk(async |entry, _| apply(entry, &attributes).await).await?;
    }
    Ok(view(&target).await.ok())
}

/// The directories below another that get its new class.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Below {
    All,
    /// Those that had its old class.
    Alike,
}

pub(crate) async fn set_class(top: &Target<'_>, class: ClassChoice, below: Option<Below>) -> Outcome<()> {
    if !top.is_directory().await? {
        return Err(Failure::usage(
            "only a directory names a class; to move a file: dfs tier move",
        ));
    }
    // A mount could only say "Invalid argument".
    let cluster = top.connect(Use::Change).await?;
    cluster
        .client
        .change_tiering(TierChange::Use(Tier::replicas(class.0)))
        .await?;
    let (before, attributes) = (
        read::<ClassChoice>(top, "class").await?,
        [("class", ClassName::text_of(class.0))],
    );
    apply(top, &attributes).await?;
    let Some(below) = below else { return Ok(()) };
    top.walk(async |entry, kind| {
        if kind == FileKind::Directory && (below == Below::All || read::<ClassChoice>(entry, "class").await? == before)
        {
            apply(entry, &attributes).await?;
        }
        Ok(())
    })
    .await
}

pub(crate) async fn floor(admin: &Admin, request: &FloorRequest) -> Outcome<FloorView> {
    let client = admin.client().await?;
    if let Some(level) = request.write {
        client.set_write_floor(level).await?;
    }
    let write = client.status().await?.routing.write_floor.unwrap_or(Level::One);
    Ok(FloorView { write })
}

async fn read<T: std::str::FromStr<Err = dfs_common::Error>>(target: &Target<'_>, name: &str) -> Outcome<T> {
    let value = target.xattr(&format!("{ATTRIBUTE_PREFIX}{name}")).await?;
    String::from_utf8_lossy(&value).parse().map_err(target.refused())
}

async fn apply(target: &Target<'_>, attributes: &[(&str, String)]) -> Outcome<()> {
    // Linux allows extended attributes of users only on files and directories.
    let why = "only regular files and directories have a policy, and only who may write to them changes it";
    let explain = |errno| (errno == Errno::PERM).then_some(why);
    for (name, value) in attributes {
        target
            .set_xattr(&format!("{ATTRIBUTE_PREFIX}{name}"), value.as_bytes(), &explain)
            .await?;
    }
    Ok(())
}

async fn view(target: &Target<'_>) -> Outcome<PolicyView> {
    let policy = Policy {
        read: read(target, "read_level").await?,
        write: read(target, "write_level").await?,
        conflict: read(target, "conflict").await?,
        trash: read(target, "trash").await?,
        // A mount of the release before does not know it.
        class: read::<ClassChoice>(target, "class").await.ok().and_then(|it| it.0),
    };
    Ok(PolicyView {
        path: target.path.display().to_string(),
        read: policy.read,
        write: policy.write,
        profile: policy.profile().map(Profile::name),
        conflict: policy.conflict.to_string(),
        trash: policy.trash.to_string(),
        class: policy.class,
    })
}

fn attributes(request: &PolicyRequest) -> Vec<(&'static str, String)> {
    [
        ("read_level", request.read.map(|level| level.to_string())),
        ("write_level", request.write.map(|level| level.to_string())),
        ("profile", request.profile.map(|profile| profile.name().to_owned())),
        ("conflict", request.conflict.map(|conflict| conflict.to_string())),
        ("trash", request.trash.map(|time| time.to_string())),
    ]
    .into_iter()
    .filter_map(|(name, value)| Some((name, value?)))
    .collect()
}
