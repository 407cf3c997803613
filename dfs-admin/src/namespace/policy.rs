//! Policies, which are extended attributes, and the lowest level of writes.

use std::path::PathBuf;

use clap::Args;
use dfs_command::Outcome;
use dfs_common::policy::ATTRIBUTE_PREFIX;
use dfs_common::{ConflictPolicy, Level, Policy, Profile, TrashTime};
use rustix::io::Errno;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::PathRequest;
use crate::paths::place::Place;
use crate::paths::target::Target;

#[derive(Debug, Serialize, JsonSchema)]
pub struct PolicyView {
    pub path: String,
    pub read: Level,
    pub write: Level,
    pub profile: Option<&'static str>,
    pub conflict: String,
    pub trash: String,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct FloorView {
    pub write: Level,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("what").args(["read", "write", "profile", "conflict", "trash"]).required(true).multiple(true))]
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
    apply(&target, &attributes).await?;
    if request.recursive {
        target.walk(async |entry, _| apply(entry, &attributes).await).await?;
    }
    Ok(view(&target).await.ok())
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
    };
    Ok(PolicyView {
        path: target.path.display().to_string(),
        read: policy.read,
        write: policy.write,
        profile: policy.profile().map(Profile::name),
        conflict: policy.conflict.to_string(),
        trash: policy.trash.to_string(),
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
