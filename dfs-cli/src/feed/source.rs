//! Reads pages of events for as long as the process runs, through outages of the cluster.

use std::time::Duration;

use dfs_client::AdminClient;
use dfs_command::{ClusterFile, Failure, Outcome, output};
use dfs_common::wire::feed::{EventPage, EventQuery, EventStart};
use dfs_common::{Error, ErrorCode, InodeId, RetryClass};

/// How long one request waits at the leader for a new record.
const WAIT: Duration = Duration::from_secs(1);

/// Lets events gather on a busy cluster, where a request never has to wait.
const GATHER: Duration = Duration::from_millis(10);

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// Something that fails for a while. It is reported when it begins, changes and ends.
#[derive(Debug, Default)]
pub(super) struct Outage {
    reported: Option<String>,
    pause: Duration,
}

impl Outage {
    pub(super) async fn pause(&mut self, reason: String) {
        if self.reported.as_ref() != Some(&reason) {
            output::complain(&format!("{reason}; trying again"));
            self.reported = Some(reason);
        }
        self.pause = (2 * self.pause).clamp(FIRST_PAUSE, LONGEST_PAUSE);
        tokio::time::sleep(self.pause).await;
    }

    pub(super) fn end(self, what: &str) {
        if self.reported.is_some() {
            output::complain(&format!("{what} works again"));
        }
    }
}

pub(super) fn is_transient(error: &Error) -> bool {
    error.retry_class() != RetryClass::Fatal || matches!(error.code, ErrorCode::Timeout | ErrorCode::Unreachable)
}

#[derive(Debug)]
pub(super) struct Source {
    /// What errors call it.
    name: String,
    pub(super) client: AdminClient,
    loaded: ClusterFile,
    token: Option<String>,
    query: EventQuery,
    is_at_end: bool,
}

impl Source {
    pub(super) fn new(
        name: String,
        (client, loaded, token): (AdminClient, ClusterFile, Option<String>),
        query: EventQuery,
    ) -> Self {
        Self {
            name,
            client,
            loaded,
            token,
            query,
            is_at_end: false,
        }
    }

    /// The first page, at once. Any error ends the command.
    pub(super) async fn first(&mut self) -> Outcome<EventPage> {
        self.read(Duration::ZERO).await.map_err(Failure::plain)
    }

    pub(super) async fn next(&mut self) -> Outcome<EventPage> {
        if self.is_at_end {
            tokio::time::sleep(GATHER).await;
        }
        let (mut outage, mut was_refused) = (Outage::default(), false);
        loop {
            let error = match self.read(WAIT).await {
                Ok(page) => {
                    outage.end("reading events");
                    return Ok(page);
                }
                Err(error) => error,
            };
            if is_transient(&error) {
                outage.pause(error.detail).await;
            } else if std::mem::replace(&mut was_refused, true) {
                return Err(Failure::plain(error));
            }
            // The certificate may have been renewed since this connection was made.
            if let Ok(client) = self.loaded.connect_admin().await {
                let old = std::mem::replace(&mut self.client, client.below(InodeId::ROOT, self.token.clone()));
                old.close().await;
            }
        }
    }

    async fn read(&mut self, wait: Duration) -> dfs_common::Result<EventPage> {
        let page = self
            .client
            .file_events(self.query, wait)
            .await
            .map_err(|error| error.context(&self.name))?;
        (self.query.start, self.is_at_end) = (EventStart::At(page.next), !page.has_more);
        Ok(page)
    }
}
