//! `dfs lease`: lists the mounts that may use a file or directory without asking.

use std::collections::BTreeMap;

use std::path::Path;

use dfs_common::SessionId;
use dfs_common::wire::lease::LeaseKind;
use serde::Serialize;

use crate::args::{ClusterArgs, LeaseVerb};
use crate::failure::Outcome;
use crate::output::{self, Table};
use crate::place::{Place, Use};
use crate::runtime::block_on;

#[derive(Debug, Serialize)]
struct View {
    session: u64,
    /// Host and mount point.
    mount: String,
    lease: &'static str,
}

pub(crate) fn run(verb: &LeaseVerb) -> Outcome {
    let LeaseVerb::List(arguments) = verb;
    let views = block_on(find(&arguments.path, &arguments.show.cluster))?;
    output::print(arguments.show.output, &views, || print(&views))
}

async fn find(path: &Path, cluster: &ClusterArgs) -> Outcome<Vec<View>> {
    let place = Place::unseen(path)?;
    let client = place.connect(cluster, Use::Read).await?.client;
    let leases = client.leases(place.bytes()).await?;
    let sessions = client.sessions().await?.into_iter();
    let mounts: BTreeMap<SessionId, String> = sessions.map(|found| (found.session, found.label)).collect();
    client.close().await;
    let view = |(session, kind): (SessionId, LeaseKind)| View {
        session: session.0,
        mount: mounts.get(&session).cloned().unwrap_or_default(),
        lease: match kind {
            LeaseKind::Cache => "cache",
            LeaseKind::Write => "write",
            LeaseKind::Hold => "hold",
            LeaseKind::Program => "program",
        },
    };
    Ok(leases.into_iter().map(view).collect())
}

fn print(views: &[View]) {
    if views.is_empty() {
        output::line("no mount has a lease on it");
        return;
    }
    let mut table = Table::new(&["SESSION", "MOUNT", "LEASE"]);
    for view in views {
        table.row([view.session.to_string(), view.mount.clone(), view.lease.to_owned()]);
    }
    table.print();
}
