//! `dfs quota`: limits of users and groups in a volume.

use std::path::Path;

use dfs_common::{Account, Principals, Quota, VolumeChange};
use serde::Serialize;

use crate::args::{ClusterArgs, LimitArgs, QuotaVerb, WhereArgs};
use crate::failure::{Code, Failure, Outcome};
use crate::names::{gid_of, group_name, uid_of, user_name};
use crate::namespace::place::Use;
use crate::namespace::volume::{containing, describe, usage_cells};
use crate::output::{self, Table};
use crate::system::runtime::block_on;

#[derive(Debug, Serialize)]
struct View {
    /// `user` or `group`.
    kind: &'static str,
    id: u32,
    /// `None`: the cluster knows no name for it.
    name: Option<String>,
    used_bytes: u64,
    /// `None`: no limit.
    limit_bytes: Option<u64>,
    used_inodes: u64,
    limit_inodes: Option<u64>,
}

pub(crate) fn run(verb: &QuotaVerb) -> Outcome {
    match verb {
        QuotaVerb::List(arguments) => block_on(list(arguments)),
        QuotaVerb::Set { limits, .. } if limits.is_empty() => Err(Failure::usage("name a limit: --bytes or --inodes")),
        QuotaVerb::Set {
            path,
            user,
            group,
            limits,
            cluster,
        } => block_on(set(path, *limits, cluster, |known| match (user, group) {
            (Some(user), _) => uid_of(known, user).map(Account::User),
            (_, Some(group)) => gid_of(known, group).map(Account::Group),
            _ => Err(Failure::usage("name --user or --group")),
        })),
    }
}

async fn set(
    path: &Path,
    limits: LimitArgs,
    cluster: &ClusterArgs,
    whose: impl FnOnce(&Principals) -> Outcome<Account>,
) -> Outcome {
    let (client, volume, _) = containing(path, cluster, Use::Change).await?;
    let account = whose(&client.principals().await?)?;
    let before = client.quotas(volume.id).await?.remove(&account).unwrap_or_default();
    let limits = limits.applied_to(before.limits);
    let change = VolumeChange::Quota(account, limits);
    client.set_volume(volume.root, change).await.map_err(Failure::plain)?;
    client.close().await;
    output::line(&format!("{account} in volume {}: {}", volume.path, describe(limits)));
    Ok(Code::Ok)
}

async fn list(WhereArgs { path, show }: &WhereArgs) -> Outcome {
    let (client, volume, _) = containing(path, &show.cluster, Use::Read).await?;
    let (known, quotas) = (client.principals().await?, client.quotas(volume.id).await?);
    client.close().await;
    let views: Vec<_> = quotas
        .into_iter()
        .map(|(account, quota)| view(&known, account, quota))
        .collect();
    output::print(show.output, &views, || {
        let mut table = Table::new(&["KIND", "ID", "NAME", "USED", "LIMIT", "INODES", "LIMIT"]);
        for it in &views {
            let who = [
                it.kind.to_owned(),
                it.id.to_string(),
                it.name.clone().unwrap_or_else(|| "-".to_owned()),
            ];
            table.row(who.into_iter().chain(usage_cells(
                (it.used_bytes, it.limit_bytes),
                (it.used_inodes, it.limit_inodes),
            )));
        }
        table.print();
    })
}

fn view(known: &Principals, account: Account, Quota { limits, usage }: Quota) -> View {
    let (kind, id, name) = match account {
        Account::User(uid) => ("user", uid, user_name(known, uid)),
        Account::Group(gid) => ("group", gid, group_name(known, gid)),
    };
    View {
        kind,
        id,
        name,
        used_bytes: usage.bytes,
        limit_bytes: limits.bytes,
        used_inodes: usage.inodes,
        limit_inodes: limits.inodes,
    }
}
