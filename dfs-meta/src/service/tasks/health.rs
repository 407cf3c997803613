//! Records when findings are raised and cleared.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::Result;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::Task;
use crate::service::chore::Chore;
use crate::service::cluster::status;
use crate::service::shared::Shared;
use dfs_namespace::command::{CommandKind, HealthCommand};

/// Pause between two checks. Findings that last a shorter time may be missed.
const EVERY: Duration = Duration::from_secs(2);

const PROPOSE_DEADLINE: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(in crate::service) struct WatchHealth;

impl Task for WatchHealth {
    const NAME: &'static str = "health";

    async fn run(self, shared: Arc<Shared>, shutdown: CancellationToken) {
        let work = async {
            let mut known_term = None;
            loop {
                tokio::time::sleep(EVERY).await;
                let leadership = *shared.consensus.leadership().borrow();
                let term = leadership.is_self.then_some(leadership.term);
                // A new leader has not heard from everybody yet.
                if term.is_some()
                    && term == known_term
                    && let Err(e) = once(&shared).await
                {
                    warn!(error = %e, "the history of findings has a gap");
                }
                known_term = term;
            }
        };
        shutdown.run_until_cancelled(work).await;
    }
}

async fn once(shared: &Arc<Shared>) -> Result<()> {
    let problems = problems(shared).await?;
    if shared.state.health()?.differs_from(&problems) {
        shared.suggest(|| Chore::Findings(problems.clone()));
        let command = CommandKind::Health(HealthCommand::Observed(problems));
        shared.propose(command, PROPOSE_DEADLINE).await?;
    }
    Ok(())
}

pub(super) async fn problems(shared: &Arc<Shared>) -> Result<Vec<dfs_common::Problem>> {
    Ok(dfs_health::problems(&dfs_health::findings(
        &status::of_cluster(shared).await?,
    )))
}
