//! Keeps the engine's bans and those in the replicated state the same.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::Result;
use dfs_namespace::command::CommandKind;
use tracing::warn;

use crate::service::chore::Chore;
use crate::service::shared::Shared;

const EVERY: Duration = Duration::from_millis(100);
const PROPOSE_DEADLINE: Duration = Duration::from_secs(2);

pub(in crate::service) async fn run(shared: Arc<Shared>) {
    loop {
        // A server that imports a snapshot says that it does not lead.
        if let Err(error) = once(&shared).await
            && error.code != dfs_common::ErrorCode::NotLeader
        {
            warn!(%error, "the ban of a server is not recorded yet");
        }
        tokio::time::sleep(EVERY).await;
    }
}

async fn once(shared: &Shared) -> Result<()> {
    let Some(byzantine) = &shared.byzantine else {
        return Ok(());
    };
    let recorded = shared.state.bans()?;
    for ban in &recorded {
        byzantine.engine.ban(ban);
    }
    for ban in byzantine.engine.bans() {
        let is_replaced = shared
            .routing
            .borrow()
            .moved
            .get(&ban.server)
            .is_some_and(|place| place.issue > ban.issue);
        if shared.leads()
            && ban.server != shared.me
            && !is_replaced
            && recorded.iter().all(|it| it.server != ban.server)
        {
            shared.suggest(|| Chore::Ban(ban.clone()));
            shared.propose(CommandKind::Ban(ban), PROPOSE_DEADLINE).await?;
        }
    }
    Ok(())
}
