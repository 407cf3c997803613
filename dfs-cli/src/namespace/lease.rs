//! `dfs lease`: lists the mounts that may use a file or directory without asking.

use std::path::Path;
use std::time::Duration;

use dfs_admin::namespace::lease::LeaseView;
use dfs_admin::{Admin, CLUSTER_PREFIX, PathRequest, Place};
use dfs_command::{Failure, Outcome, output};
use dfs_daemon::running;

use crate::args::LeaseVerb;
use crate::calling;
use crate::columns::Columns;

/// A mount that hangs is the usual reason to look for leases.
const PATIENCE: Duration = Duration::from_secs(1);

pub(crate) fn run(LeaseVerb::List(arguments): &LeaseVerb) -> Outcome {
    let (mut path, mut cluster) = (arguments.request.path.clone(), arguments.show.cluster.clone());
    if !path.starts_with(CLUSTER_PREFIX)
        && let place = Place::unseen(&path)?
        && !place.answers_within(PATIENCE)
    {
        // Only the mount itself knows where a token makes it begin.
        let from_root = running::serving(&place.mount)?.filter(|process| !process.has_token);
        let within = from_root.and_then(|_| place.mount.within(&place.path)).ok_or_else(|| {
            let mount = place.mount.mount_point.display();
            Failure::new(format!("{mount} does not answer; name the same file on another mount"))
        })?;
        path = Path::new(CLUSTER_PREFIX).join(within.strip_prefix("/").unwrap_or(&within));
        cluster = place.cluster_arguments(&cluster)?;
    }
    let views = calling::call(&cluster, Admin::lease_list, &PathRequest { path })?;
    output::print(arguments.show.output, &views, || print(&views))
}

fn print(views: &[LeaseView]) {
    Columns::of(views)
        .if_empty("no mount has a lease on it")
        .column("SESSION", |it| it.session)
        .column("MOUNT", |it| &it.mount)
        .column("LEASE", |it| it.lease)
        .print();
}
