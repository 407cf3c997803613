//! Mounts' reports of changes that they had acknowledged and then lost.

use dfs_common::wire::meta::MetaResponse;
use dfs_common::{HealthCode, NodeName, Problem, Result};
use tracing::warn;

use crate::service::shared::Shared;

/// Earlier programs cannot read the codes from `ChangesLost` on.
pub(crate) const FIRST_PROTOCOL: u32 = 37;

const SHOWN_MS: u64 = 60 * 60 * 1_000;
const CLIENTS_MAX: usize = 100;
const TEXT_MAX_CHARS: usize = 400;

#[derive(Debug, thiserror::Error)]
#[error("the cluster knows {0} only after: dfs upgrade finalize")]
struct TooEarly(HealthCode);

dfs_common::error_code!(TooEarly => NotSupported);

/// Checks that every server and program can read this code.
pub(crate) fn check_known(shared: &Shared, code: HealthCode) -> Result<()> {
    if code >= HealthCode::ChangesLost && shared.state.protocol()? < FIRST_PROTOCOL {
        return Err(TooEarly(code).into());
    }
    Ok(())
}

/// A mount repeats its report, so that each leader knows it. One certificate has one finding.
pub(crate) fn note(shared: &Shared, client: NodeName, ago_ms: u64, what: &str) -> MetaResponse {
    let what: String = what
        .chars()
        .filter(|it| !it.is_control())
        .take(TEXT_MAX_CHARS)
        .collect();
    let (now_ms, mut all) = (shared.now_ms(), shared.losses.lock());
    all.retain(|_, (until_ms, _)| now_ms < *until_ms);
    let until_ms = now_ms + SHOWN_MS.saturating_sub(ago_ms);
    match all.get(&client) {
        Some((known_ms, _)) if *known_ms > until_ms => return MetaResponse::Administered,
        None if all.len() >= CLIENTS_MAX => return MetaResponse::Administered,
        None => warn!(%client, what, "a mount has lost a change that it had acknowledged"),
        Some(_) => {}
    }
    all.insert(client, (until_ms, what));
    MetaResponse::Administered
}

/// Those of the last hour.
pub(crate) fn recent(shared: &Shared) -> Vec<Problem> {
    let (now_ms, all) = (shared.now_ms(), shared.losses.lock());
    let recent = all.iter().filter(|(_, (until_ms, _))| now_ms < *until_ms);
    let problems = recent.map(|(client, (_, what))| Problem {
        code: HealthCode::ChangesLost,
        subject: client.to_string(),
        detail: format!("{client} has lost a change that it had acknowledged: {what}"),
    });
    problems.collect()
}
