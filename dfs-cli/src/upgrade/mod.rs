//! `dfs upgrade` (docs/guides/upgrading.md).

mod mounts;
mod status;

use std::time::Duration;

use dfs_common::wire::PROTOCOL_VERSION;
use dfs_common::wire::upgrade::{Finalize, Silent};

use crate::args::{ClusterArgs, UpgradeVerb};
use crate::failure::{Code, Failure, Outcome};
use crate::system::runtime::block_on;
use crate::{cluster, machine, output};

pub(crate) fn run(verb: &UpgradeVerb) -> Outcome {
    match verb {
        UpgradeVerb::Status(show) => block_on(status::show(show)),
        UpgradeVerb::Restart { directory, wait } => {
            // Mounts first: they need no turn, and servers may wait long for theirs.
            let mounts = mounts::replace_all(directory.as_deref());
            machine::restart_in_turn(directory.as_deref(), Duration::from_secs((*wait).into()))?;
            mounts
        }
        UpgradeVerb::Mount { mount_point, program } => mounts::replace_one(mount_point, program.as_deref()),
        UpgradeVerb::Finalize { force, cluster } => block_on(finalize(
            cluster,
            if *force { Silent::Ignored } else { Silent::Awaited },
        )),
    }
}

async fn finalize(cluster: &ClusterArgs, silent: Silent) -> Outcome {
    let (client, protocol) = (cluster::status::connect(cluster).await?, PROTOCOL_VERSION);
    let finalized = client.finalize_upgrade(Finalize { protocol, silent }).await;
    client.close().await;
    finalized.map_err(Failure::plain)?;
    output::line(&format!(
        "the cluster has protocol {protocol}, and refuses earlier programs"
    ));
    Ok(Code::Ok)
}
