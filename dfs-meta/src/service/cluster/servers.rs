//! Carries out the commands that move or replace a metadata server or a key server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::members::Addresses;
use dfs_common::wire::meta::MetaResponse;
use dfs_common::{CertificateIssue, MetaId, MetaPlace, NodeName, Result, Role};
use tokio::time::Instant;
use tracing::info;

use super::status::is_in_touch;
use crate::service::requester::Requester;
use crate::service::shared::Shared;
use dfs_namespace::command::CommandKind;

/// How often the leader checks the reports of the other servers.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// What becomes of a replacement if the old machine still answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfRunning {
    /// The successor is not ready, so the group would lose a member for nothing.
    Refuse,
    Replace,
}

/// Why a server is not moved.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("{0} is none of the metadata or key servers; see: dfs status")]
    Unknown(NodeName),
    #[error(
        "{late} has not confirmed yet that it refuses the old machine of {name}: make sure that it runs \
         and has room on its disk, and run this again"
    )]
    Unconfirmed { late: NodeName, name: NodeName },
    #[error("{0} runs and answers: stop it first, or only give it another address (dfs {role} move)", role = .0.role)]
    Runs(NodeName),
}

dfs_common::error_code!(Refusal {
    Unknown => NotFound,
    Unconfirmed => Unreachable,
    Runs => Busy,
});

/// Moves a server to another address or, with a higher certificate issue, to another
/// machine. A replaced machine and its successor must never both vote. So a replacement succeeds
/// only when the rest of its group refuses the old machine, and will still do so after a restart.
///
/// # Errors
/// `NotFound` for a server that is not in the group, `InvalidArgument` for an unusable address,
/// `Busy` for the replacement of a server that still answers, `Unreachable` if another server has
/// not confirmed in time that it refuses the old machine.
pub(crate) async fn move_server(
    shared: &Shared,
    by: Requester,
    (name, place): (NodeName, MetaPlace),
    if_running: IfRunning,
    time: Duration,
) -> Result<MetaResponse> {
    info!(peer = %by.name, server = %name, ?place, "an administrator moves a server");
    let until = Instant::now() + time;
    shared.consensus.read_barrier().await?;
    let (server, routing) = (MetaId(name.number), Arc::clone(&shared.routing.borrow()));
    let key_servers = shared.key_addresses()?;
    let (group, issue, command) = match name.role {
        Role::Meta => (
            &routing.meta,
            routing.moved.get(&server).map(|it| it.issue),
            CommandKind::MoveMeta { server, place },
        ),
        Role::Keys => (
            &key_servers,
            shared.state.revoked()?.get(&name).copied(),
            CommandKind::MoveKeys { server, place },
        ),
        _ => return Err(Refusal::Unknown(name).into()),
    };
    if !group.contains_key(&server) {
        return Err(Refusal::Unknown(name).into());
    }
    if !shared.state.has_outcome(by.id)? {
        let taken = key_servers
            .iter()
            .map(|(id, &at)| (NodeName::new(Role::Keys, id.0), at));
        dfs_chain::check_place(&routing, name, place, taken)?;
        if place.issue > issue.unwrap_or_default() && if_running == IfRunning::Refuse && runs(shared, name) {
            return Err(Refusal::Runs(name).into());
        }
    }
    shared.administer(by.once(command), time).await?;
    // A repeated command finds its change already applied, and still has to wait.
    if place.issue == CertificateIssue::default() {
        return Ok(MetaResponse::Administered);
    }
    loop {
        let required = required_of(shared, name);
        let refuses = |id: &MetaId| {
            *id == server
                || required.get(id) >= Some(&place.issue)
                || is_out_of_touch(shared, NodeName::new(name.role, id.0))
        };
        match group.keys().find(|id| !refuses(id)) {
            None => return Ok(MetaResponse::Administered),
            Some(_) if Instant::now() < until => tokio::time::sleep(LOOK_EVERY).await,
            Some(id) => {
                let late = NodeName::new(name.role, id.0);
                return Err(Refusal::Unconfirmed { late, name }.into());
            }
        }
    }
}

/// The issue that each server of its group has durably come to require of this one.
fn required_of(shared: &Shared, name: NodeName) -> BTreeMap<MetaId, CertificateIssue> {
    let server = MetaId(name.number);
    if name.role == Role::Keys {
        return shared.key_reports.lock().required_of(server);
    }
    let reports = shared.consensus.status().self_reports.into_iter();
    reports
        .filter_map(|(id, report)| Some((id, *report.service.requires.get(&server)?)))
        .collect()
}

fn is_out_of_touch(shared: &Shared, name: NodeName) -> bool {
    let (term, now) = (shared.consensus.leadership().borrow().term, shared.clock.now());
    name.role == Role::Keys && shared.key_reports.lock().is_out_of_touch(term, now, name)
}

fn runs(shared: &Shared, name: NodeName) -> bool {
    let (server, engine) = (MetaId(name.number), shared.consensus.status());
    if name.role == Role::Keys {
        return shared
            .key_reports
            .lock()
            .may_run(engine.leadership.term, shared.clock.now(), name);
    }
    is_in_touch(shared, &engine, server)
}

impl Shared {
    pub(crate) fn key_addresses(&self) -> Result<Addresses> {
        let mut all = self.key_reports.lock().addresses();
        all.extend(self.state.moved_key_servers()?);
        Ok(all)
    }
}
