//! Calls about findings.

use dfs_common::wire::health::HealthRequest;
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::{HealthCode, HealthEvent, Result};

use super::{AdminClient, mismatch};

impl AdminClient {
    /// When findings were raised and cleared in the last `within_seconds`, oldest first.
    pub async fn health_events(&self, within_seconds: u32) -> Result<Vec<HealthEvent>> {
        let (mut events, mut next) = (Vec::new(), Some(0));
        while let Some(from) = next {
            let request = MetaRequest::Health(HealthRequest::Events { from, within_seconds });
            match self.ask(&request, "the history of findings").await? {
                MetaResponse::HealthEvents(page) => {
                    events.extend(page.events);
                    next = page.next.filter(|&next| next > from);
                }
                _ => return Err(mismatch("metadata server")),
            }
        }
        Ok(events)
    }

    /// Mutes findings with this code for so many seconds. 0 unmutes them.
    pub async fn mute(&self, code: HealthCode, seconds: u32) -> Result<()> {
        let update = Update::Mute { code, seconds };
        self.have_done(update, &format!("muting of {code}")).await
    }
}
