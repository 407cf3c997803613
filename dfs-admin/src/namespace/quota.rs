//! Limits of users and groups in a volume.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use dfs_command::{Failure, Outcome};
use dfs_common::volume::QUOTAS_TOGETHER;
use dfs_common::wire::listing::{Page, Query};
use dfs_common::{Account, Quota, Roster, VolumeChange};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::Receipt;
use crate::names::{NameOrId, gid_of, group_name, uid_of, user_names};
use crate::namespace::limits::LimitArgs;
use crate::namespace::volume::{containing, describe};
use crate::paging::PageRequest;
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
pub struct QuotaFilter {
    /// Any path in the volume
    pub path: PathBuf,
    #[command(flatten)]
    pub page: PageRequest,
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
    let account = match (&request.user, &request.group) {
        (Some(user), _) => Account::User(uid_of(&client, user).await?),
        (_, Some(group)) => Account::Group(gid_of(&client.roster().await?, group)?),
        _ => return Err(Failure::usage("name --user or --group")),
    };
    let page = client.quota_page(volume.id, predecessor(account)).await?;
    let before = page
        .first()
        .filter(|(first, _)| *first == account)
        .map_or_default(|&(_, quota)| quota);
    let limits = request.limits.applied_to(before.limits);
    let change = VolumeChange::Quota(account, limits);
    client.set_volume(volume.root, change).await.map_err(Failure::plain)?;
    Ok(Receipt::new(format!(
        "{account} in volume {}: {}",
        volume.path,
        describe(limits)
    )))
}

fn predecessor(account: Account) -> Option<Account> {
    match account {
        Account::User(uid) => uid.checked_sub(1).map(Account::User),
        Account::Group(gid) => Some(gid.checked_sub(1).map_or(Account::User(u32::MAX), Account::Group)),
    }
}

pub(crate) async fn list(admin: &Admin, QuotaFilter { path, page }: &QuotaFilter) -> Outcome<Vec<QuotaView>> {
    let (client, volume, _) = containing(admin, path, Use::Read).await?;
    let fetch = async |query: &Query<(), Account>| {
        let mut quotas = client.quota_page(volume.id, query.after).await?;
        let has_more = quotas.len() >= QUOTAS_TOGETHER || quotas.len() > query.limit as usize;
        quotas.truncate(query.limit as usize);
        let uids = quotas.iter().filter_map(|(account, _)| match account {
            Account::User(uid) => Some(*uid),
            Account::Group(_) => None,
        });
        let names = user_names(&client, uids.collect()).await?;
        let views = quotas.iter().map(|&(account, quota)| view(&names, account, quota));
        let is_found = |it: &QuotaView| query.finds(&[it.name.as_deref().unwrap_or_default(), &it.id.to_string()]);
        Ok(Page {
            entries: views.filter(is_found).collect(),
            next: quotas.last().filter(|_| has_more).map(|&(account, _)| account),
        })
    };
    page.collect(admin, (), fetch).await
}

fn view(
    (users, roster): &(BTreeMap<u32, String>, Roster),
    account: Account,
    Quota { limits, usage }: Quota,
) -> QuotaView {
    let (kind, id, name) = match account {
        Account::User(uid) => ("user", uid, users.get(&uid).cloned()),
        Account::Group(gid) => ("group", gid, group_name(roster, gid)),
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
