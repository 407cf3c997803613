//! The transactions that have locks, or wait for one.

use std::collections::{BTreeMap, BTreeSet};

use dfs_command::failure::{Failure, Outcome};
use dfs_common::wire::transaction::LockName;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::Empty;

#[derive(Debug, Serialize, JsonSchema)]
pub struct TransactionView {
    pub id: String,
    pub session: u64,
    pub label: String,
    pub age_ms: u64,
    pub holds: Vec<String>,
    pub waits_for: Option<String>,
    /// The transaction that has that lock.
    pub held_by: Option<String>,
}

pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<TransactionView>> {
    if dfs_common::UserId::of(admin.loaded()?.strongest_credentials()?.name()).is_some() {
        let refusal = Failure::new("only hosts and administrators may list transactions");
        return Err(refusal.because(dfs_common::ErrorCode::Unauthorized));
    }
    let client = admin.client().await?;
    let all = client.transactions().await?;
    let locks = all
        .iter()
        .flat_map(|it| it.holds.iter().chain(it.waits_for.as_ref().map(|(lock, _)| lock)));
    let directories: BTreeSet<_> = locks.map(|lock| lock.directory).collect();
    // Users may not ask for every path.
    let paths = client
        .paths_of(directories.iter().copied().collect())
        .await
        .unwrap_or_default();
    let paths: BTreeMap<_, _> = directories.into_iter().zip(paths).collect();
    let path = |lock: &LockName| {
        let name = lock
            .name
            .as_ref()
            .map_or_default(|name| String::from_utf8_lossy(name.as_bytes()));
        match paths.get(&lock.directory).and_then(Option::as_ref) {
            Some(above) => format!(
                "/{}",
                format!("{}/{name}", String::from_utf8_lossy(above)).trim_matches('/')
            ),
            None if lock.directory == dfs_common::InodeId::ROOT => format!("/{name}"),
            None => format!("(inode {})/{name}", lock.directory),
        }
    };
    let views = all.into_iter().map(|it| TransactionView {
        id: it.id.to_string(),
        session: it.id.session.0,
        label: it.label,
        age_ms: it.age_ms,
        holds: it.holds.iter().map(path).collect(),
        waits_for: it.waits_for.as_ref().map(|(lock, _)| path(lock)),
        held_by: it.waits_for.map(|(_, holder)| holder.to_string()),
    });
    Ok(views.collect())
}
