//! Records when findings are raised and cleared.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::{HealthCode, Result};
use tracing::warn;

use crate::service::access::gateways;
use crate::service::chore::Chore;
use crate::service::cluster::{losses, status};
use crate::service::shared::Shared;
use dfs_namespace::command::{CommandKind, HealthCommand};

/// Pause between two checks. Findings that last a shorter time may be missed.
const EVERY: Duration = Duration::from_secs(2);

const PROPOSE_DEADLINE: Duration = Duration::from_secs(5);

pub(in crate::service) async fn run(shared: Arc<Shared>) {
    let mut known_term = None;
    loop {
        dfs_tasks::beat::pause(EVERY).await;
        let leadership = *shared.consensus.leadership().borrow();
        let term = leadership.is_self.then_some(leadership.term);
        // A new leader has not heard from everybody yet.
        if term != known_term {
            *shared.findings.lock() = None;
        } else if let Some(term) = term
            && status::has_majority(&shared)
            && let Err(e) = once(&shared, term).await
        {
            warn!(error = %e, "the history of findings has a gap");
        }
        known_term = term;
    }
}

async fn once(shared: &Arc<Shared>, term: u64) -> Result<()> {
    let problems = problems(shared).await?;
    if shared.state.health()?.differs_from(&problems) {
        shared.suggest(|| Chore::Findings(problems.clone()));
        let command = CommandKind::Health(HealthCommand::Observed(problems));
        shared.propose(command, PROPOSE_DEADLINE).await?;
    }
    gateways::record(shared, term).await
}

pub(super) async fn problems(shared: &Arc<Shared>) -> Result<Vec<dfs_common::Problem>> {
    let findings = dfs_health::findings(&status::of_cluster(shared).await?);
    let mut problems = dfs_health::problems(&findings);
    // A frozen group records nothing.
    problems.retain(|it| it.code != HealthCode::MetaFrozen && losses::check_known(shared, it.code).is_ok());
    *shared.findings.lock() = Some(findings);
    Ok(problems)
}
