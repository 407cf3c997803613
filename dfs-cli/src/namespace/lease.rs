//! `dfs lease`: lists the mounts that may use a file or directory without asking.

use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dfs_client::AdminClient;
use dfs_common::SessionId;
use dfs_common::wire::lease::LeaseKind;
use serde::Serialize;

use crate::args::{ClusterArgs, LeaseVerb};
use crate::config;
use crate::failure::{Failure, Outcome};
use crate::namespace::place::{Place, Use};
use crate::output::{self, Table};
use crate::system::running;
use crate::system::runtime::block_on;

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

/// A mount that hangs is the usual reason to look for leases.
const PATIENCE: Duration = Duration::from_secs(1);

/// A connection, and the path for it.
async fn connect(place: &Place, cluster: &ClusterArgs) -> Outcome<(AdminClient, PathBuf)> {
    if place.answers_within(PATIENCE) {
        return Ok((
            place.connect(cluster, Use::Read).await?.client,
            place.relative().to_owned(),
        ));
    }
    // Only the mount itself knows where a token makes it begin.
    let from_root = running::serving(&place.mount)?.filter(|process| !process.has_token);
    let path = from_root.and_then(|_| place.mount.within(&place.path)).ok_or_else(|| {
        let mount = place.mount.mount_point.display();
        Failure::new(format!("{mount} does not answer; name the same file on another mount"))
    })?;
    Ok((
        config::find(&place.cluster_arguments(cluster)?)?
            .connect_admin()
            .await?,
        path,
    ))
}

async fn find(path: &Path, cluster: &ClusterArgs) -> Outcome<Vec<View>> {
    let (client, path) = connect(&Place::unseen(path)?, cluster).await?;
    let leases = client.leases(path.as_os_str().as_bytes()).await?;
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
