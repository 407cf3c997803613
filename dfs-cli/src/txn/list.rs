//! `dfs txn list`.

use std::collections::{BTreeMap, BTreeSet};

use dfs_command::{Outcome, ShowArgs, Table, block_on, config, output};
use dfs_common::wire::transaction::LockName;
use serde::Serialize;

/// Locks of one transaction in a table. JSON has all.
const SHOWN: usize = 3;

#[derive(Debug, Serialize)]
struct View {
    id: String,
    session: u64,
    label: String,
    age_ms: u64,
    holds: Vec<String>,
    waits_for: Option<String>,
    /// The transaction that has that lock.
    held_by: Option<String>,
}

pub(super) fn run(show: &ShowArgs) -> Outcome {
    let (all, paths) = block_on(async {
        let loaded = config::find(&show.cluster)?;
        if dfs_common::UserId::of(loaded.strongest_credentials()?.name()).is_some() {
            return Err(dfs_command::failure::Failure::new(
                "only hosts and administrators may list transactions",
            ));
        }
        let client = loaded.connect_admin().await?;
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
        client.close().await;
        Ok((all, directories.into_iter().zip(paths).collect::<BTreeMap<_, _>>()))
    })?;
    let path = |lock: &LockName| {
        let name = lock
            .name
            .as_ref()
            .map(|name| String::from_utf8_lossy(name.as_bytes()))
            .unwrap_or_default();
        match paths.get(&lock.directory).and_then(Option::as_ref) {
            Some(above) => format!(
                "/{}",
                format!("{}/{name}", String::from_utf8_lossy(above)).trim_matches('/')
            ),
            None if lock.directory == dfs_common::InodeId::ROOT => format!("/{name}"),
            None => format!("(inode {})/{name}", lock.directory),
        }
    };
    let views: Vec<_> = all
        .into_iter()
        .map(|it| View {
            id: it.id.to_string(),
            session: it.id.session.0,
            label: it.label,
            age_ms: it.age_ms,
            holds: it.holds.iter().map(path).collect(),
            waits_for: it.waits_for.as_ref().map(|(lock, _)| path(lock)),
            held_by: it.waits_for.map(|(_, holder)| holder.to_string()),
        })
        .collect();
    output::print(show.output, &views, || print(&views))
}

fn print(views: &[View]) {
    if views.is_empty() {
        return output::line("no transaction is running");
    }
    let mut table = Table::new(&["ID", "AGE", "LABEL", "HOLDS", "WAITS FOR"]);
    for view in views {
        let mut holds: Vec<_> = view.holds.iter().take(SHOWN).cloned().collect();
        holds.extend((view.holds.len() > SHOWN).then(|| format!("{} more", view.holds.len() - SHOWN)));
        let waits = view
            .waits_for
            .as_ref()
            .zip(view.held_by.as_ref())
            .map(|(lock, holder)| format!("{lock}, held by {holder}"));
        table.row([
            view.id.clone(),
            output::duration(view.age_ms as f64 * 1e3),
            view.label.clone(),
            output::or_dash(&holds),
            output::or_dash(waits.as_slice()),
        ]);
    }
    table.print();
}
