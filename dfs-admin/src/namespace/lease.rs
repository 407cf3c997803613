//! Lists the mounts that may use a file or directory without asking.

use std::collections::BTreeMap;

use dfs_command::Outcome;
use dfs_common::SessionId;
use dfs_common::wire::lease::LeaseKind;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::PathRequest;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;

#[derive(Debug, Serialize, JsonSchema)]
pub struct LeaseView {
    pub session: u64,
    /// Host and mount point.
    pub mount: String,
    pub lease: &'static str,
}

pub(crate) async fn list(admin: &Admin, request: &PathRequest) -> Outcome<Vec<LeaseView>> {
    let target = Target::new(admin, &request.path, Place::unseen)?;
    let client = target.connect(Use::Read).await?.client;
    let leases = client.leases(target.bytes()).await?;
    let sessions = client.sessions().await?.into_iter();
    let mounts: BTreeMap<SessionId, String> = sessions.map(|found| (found.session, found.label)).collect();
    let view = |(session, kind): (SessionId, LeaseKind)| LeaseView {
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
