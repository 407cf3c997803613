//! Keeps a configuration with `follow_moves` up to date, so that its process finds the cluster
//! after all servers of the first day have gone.

use std::time::Duration;

use dfs_client::members::{self, Membership, RollCall};
use dfs_common::{Error, NodeName, Role};
use itertools::Itertools;
use tokio_util::sync::CancellationToken;

use crate::config::{self, ClusterFile};

const EVERY: Duration = Duration::from_mins(1);

/// The pause after a failure, and while machines are expected to join.
const SOON: Duration = Duration::from_secs(2);

/// Writes the present addresses of the servers into the file. `Err`: the cluster has not answered.
pub async fn follow_once(loaded: &mut ClusterFile) -> Result<Membership, Error> {
    let credentials = dfs_crypto::Credentials::load(&loaded.config.credentials)?;
    let moved = match members::membership(&loaded.config, &credentials).await? {
        Membership::Current(moved) => moved,
        ended @ Membership::Ended(_) => return Ok(ended),
    };
    for (&server, to) in moved.iter().filter(|(server, _)| **server != credentials.name()) {
        match config::move_server(&loaded.path, server, to) {
            Ok(true) => tracing::info!("{} has the new address of {server}, {to}", loaded.path.display()),
            Ok(false) => {}
            Err(error) => tracing::debug!("the new address of {server} is not saved: {error:#}"),
        }
        loaded.config.set_address(server, to.clone());
    }
    Ok(Membership::Current(moved))
}

/// Whether two servers of a group share an address, as stand-ins do with the first.
fn awaits_machines(loaded: &ClusterFile) -> bool {
    let mut places = loaded.config.servers().map(|(name, at)| (name.role, at.address.ip()));
    !places.all_unique()
}

/// Greets the other metadata servers in a configuration, with its credentials.
pub async fn greet_group(loaded: &ClusterFile) -> Result<RollCall, Error> {
    let credentials = dfs_crypto::Credentials::load(&loaded.config.credentials)?;
    let group = loaded.config.meta_addresses().map(|(id, at)| (NodeName::from(id), at));
    let others = group.filter(|(name, _)| *name != credentials.name()).collect();
    members::call_roll(&loaded.config, &credentials, others).await
}

/// Follows moves until the cluster refuses this member for good, and returns its reason.
async fn follow(mut loaded: ClusterFile, role: Role) -> String {
    loop {
        if role == Role::Meta && greet_group(&loaded).await.is_ok_and(|it| it.is_expelled) {
            return "another machine has taken its place".to_owned();
        }
        let pause = match follow_once(&mut loaded).await {
            Ok(Membership::Ended(refusal)) => return refusal.detail,
            Ok(Membership::Current(_)) if !awaits_machines(&loaded) => EVERY,
            _ => SOON,
        };
        tokio::time::sleep(pause).await;
    }
}

/// Follows moves in the background. When the member's place has ended, that cancels `ended`.
pub fn begin(loaded: &ClusterFile, name: NodeName, ended: CancellationToken) {
    if !loaded.config.follow_moves {
        return;
    }
    let loaded = loaded.clone();
    // Making an endpoint can take a while, and must not delay the requests of a server.
    let work = move || -> std::io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let refusal = runtime.block_on(follow(loaded, name.role));
        tracing::warn!("{name} has no place in the cluster any more: {refusal}");
        ended.cancel();
        Ok(())
    };
    if let Err(error) = std::thread::Builder::new().name("moves".into()).spawn(work) {
        tracing::warn!(%error, "the configuration does not follow the moves of servers");
    }
}
