//! Limits of users and groups in a volume.

use std::path::PathBuf;

use clap::Args;
use dfs_command::{Failure, Outcome};
use dfs_common::{Account, Principals, Quota, VolumeChange};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::{PathRequest, Receipt};
use crate::names::{NameOrId, gid_of, group_name, uid_of, user_name};
use crate::namespace::limits::LimitArgs;
use crate::namespace::volume::{containing, describe};
use crate::paths::place::Use;

#[derive(Debug, Serialize, JsonSchema)]
pub struct QuotaView {
    /// `user` or `group`.
    pub kind: &'static str,
    pub id: u32,
    /// `None`: the cluster knows no name for it.
    pub name: Option<String>,
    pub used_bytes: u64,
    /// `None`: no limit.
    pub limit_bytes: Option<u64>,
    pub used_inodes: u64,
    pub limit_inodes: Option<u64>,
}

#[derive(Debug, Args)]
pub struct QuotaRequest {
    /// Any path in the volume
    pub path: PathBuf,
    /// Name or uid
    #[arg(
        long,
        value_name = "USER",
        required_unless_present = "group",
        conflicts_with = "group"
    )]
    pub user: Option<NameOrId>,
    /// Name or gid
    #[arg(long, value_name = "GROUP")]
    pub group: Option<NameOrId>,
    #[command(flatten)]
    pub limits: LimitArgs,
}

pub(crate) async fn set(admin: &Admin, request: &QuotaRequest) -> Outcome<Receipt> {
    if request.limits.is_empty() {
        return Err(Failure::usage("name a limit: --bytes or --inodes"));
    }
    let (client, volume, _) = containing(admin, &request.path, Use::Change).await?;
    let known = client.principals().await?;
    let account = match (&request.user, &request.group) {
        (Some(user), _) => Account::User(uid_of(&known, user)?),
        (_, Some(group)) => Account::Group(gid_of(&known, group)?),
        _ => return Err(Failure::usage("name --user or --group")),
    };
    let before = client.quotas(volume.id).await?.remove(&account).unwrap_or_default();
    let limits = request.limits.applied_to(before.limits);
    let change = VolumeChange::Quota(account, limits);
    client.set_volume(volume.root, change).await.map_err(Failure::plain)?;
    Ok(Receipt::new(format!(
        "{account} in volume {}: {}",
        volume.path,
        describe(limits)
    )))
}

pub(crate) async fn list(admin: &Admin, PathRequest { path }: &PathRequest) -> Outcome<Vec<QuotaView>> {
    let (client, volume, _) = containing(admin, path, Use::Read).await?;
    let (known, quotas) = (client.principals().await?, client.quotas(volume.id).await?);
    let views = quotas.into_iter().map(|(account, quota)| view(&known, account, quota));
    Ok(views.collect())
}

fn view(known: &Principals, account: Account, Quota { limits, usage }: Quota) -> QuotaView {
    let (kind, id, name) = match account {
        Account::User(uid) => ("user", uid, user_name(known, uid)),
        Account::Group(gid) => ("group", gid, group_name(known, gid)),
    };
    QuotaView {
        kind,
        id,
        name,
        used_bytes: usage.bytes,
        limit_bytes: limits.bytes,
        used_inodes: usage.inodes,
        limit_inodes: limits.inodes,
    }
}
