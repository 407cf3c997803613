//! Sends requests to the leader of the metadata group, until one is answered or the deadline has
//! passed.

mod quorum;
mod reason;
mod search;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::config::ClusterConfig;
use dfs_common::wire::lease::{RecallQuestion, Recalls};
use dfs_common::wire::meta::{ClusterStatus, MetaRequest, MetaResponse};
use dfs_common::{Error, ErrorCode, MetaId, Result, RetryClass, Role};
use dfs_lease::Renewal;
use dfs_net::BoxFuture;
use dfs_net::group::{HedgeWinner, hedge};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::network::ClientNetwork;
use reason::Reason;
pub(crate) use reason::{mismatch, unexpected};
pub(crate) use search::LeaderSearch;

/// How long one server may take before another is asked who leads. Longer than any healthy answer
/// takes, and shorter than a person's patience.
const ATTEMPT: Duration = Duration::from_millis(700);

/// After this long without an answer the other servers are asked too. The cause may be a cut cable,
/// and they know when there is a new leader.
const HEDGE_AFTER: Duration = Duration::from_millis(250);

/// The interval between such requests, and the time for each.
const HEDGE_EVERY: Duration = Duration::from_millis(60);
const HEDGE_TIME: Duration = Duration::from_millis(300);

/// A leader that has answered any request within this time is only busy, so the others are not
/// asked. With many mounts, those requests would take the processors that it needs.
const ONLY_BUSY: Duration = Duration::from_millis(400);

/// Each timeout doubles the time for the next attempt, up to this, in case the leader is slow.
const MAX_ATTEMPT: Duration = Duration::from_millis(5_600);

/// Finds the leader and remembers it.
pub(crate) struct Leader {
    pub(crate) network: ClientNetwork,
    search: Mutex<LeaderSearch>,
    /// The server that has answered as the leader last, and when.
    heard: Mutex<Option<(MetaId, Instant)>>,
    started: Instant,
    /// In Byzantine mode it gets every request.
    quorum: Option<Arc<quorum::Quorum>>,
}

/// An answer, and whether an earlier attempt may have taken effect without an answer.
pub(crate) struct Answer {
    pub(crate) response: MetaResponse,
    pub(crate) repeated: bool,
}

impl Leader {
    pub(crate) fn new(network: ClientNetwork, search: LeaderSearch) -> Self {
        Self {
            network,
            search: Mutex::new(search),
            heard: Mutex::default(),
            started: Instant::now(),
            quorum: None,
        }
    }

    /// Asks all servers if the configuration says so.
    pub(crate) fn in_mode_of(mut self, config: &ClusterConfig) -> Self {
        let group = self
            .network
            .group(Role::Meta, config.meta_addresses())
            .filter(|_| config.byzantine);
        self.quorum = group.map(|group| Arc::new(quorum::Quorum::new(group, self.network.clone())));
        self
    }

    pub(crate) const fn is_byzantine(&self) -> bool {
        self.quorum.is_some()
    }

    /// Asks for recalls, and returns since when the answer renews the mount's rights. `wait` is how
    /// long a server may keep a request that is not the first of a run.
    pub(crate) async fn recalls(
        &self,
        question: RecallQuestion,
        wait: Duration,
        deadline: Instant,
    ) -> Result<(Recalls, Renewal)> {
        if let Some(quorum) = &self.quorum {
            // There must be time left to go on without a server that is late.
            return quorum
                .recalls(&question, self.wait_within(wait * 5 / 6).as_millis() as u32, deadline)
                .await;
        }
        let sent_ms = Some(self.lease_now_ms());
        let what = || "renewal of the leases on cached attributes".to_owned();
        match self.ask(&MetaRequest::Recalls(question), deadline, wait, &what).await? {
            MetaResponse::Recalls(recalls) => Ok((
                recalls,
                Renewal {
                    leases_ms: sent_ms,
                    holds_ms: sent_ms,
                },
            )),
            _ => Err(unexpected("a request for recalls")),
        }
    }

    /// See [`ClientNetwork::lease_now_ms`].
    pub(crate) fn lease_now_ms(&self) -> u64 {
        self.network.lease_now_ms()
    }

    /// The addresses of the metadata servers in the configuration.
    pub(crate) fn configured(&self) -> BTreeMap<MetaId, SocketAddr> {
        self.search.lock().configured().clone()
    }

    /// For how long a request that renews a lease may wait at the leader. The lease counts from the
    /// request, and must last until the next answer, so the wait gives way to the round trips.
    pub(crate) fn wait_within(&self, usual: Duration) -> Duration {
        let server = self.search.lock().current();
        usual.saturating_sub(server.map_or(Duration::ZERO, |server| self.network.distance(server)))
    }

    fn now_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    /// Sends a request until the leader answers it. `patience` is added to every attempt, for
    /// requests that wait at the server.
    pub(crate) fn ask<'a>(
        &'a self,
        request: &'a MetaRequest,
        deadline: Instant,
        patience: Duration,
        what: &'a (dyn Fn() -> String + Sync),
    ) -> BoxFuture<'a, Result<MetaResponse>> {
        Box::pin(async move {
            match self
                .ask_noting_repeats(request, deadline, patience, what)
                .await?
                .response
            {
                MetaResponse::Failed(error) => Err(error),
                response => Ok(response),
            }
        })
    }

    pub(crate) fn status(&self, deadline: Instant) -> BoxFuture<'_, Result<ClusterStatus>> {
        Box::pin(async move {
            let what = || "status of the cluster".to_owned();
            match self.ask(&MetaRequest::Status, deadline, Duration::ZERO, &what).await? {
                MetaResponse::Status(status) => Ok(*status),
                _ => Err(mismatch()),
            }
        })
    }

    /// Like [`Leader::ask`], but tells whether an earlier attempt went unanswered. A final refusal
    /// is an answer too (`Failed`), so that this is known for it as well.
    pub(crate) fn ask_noting_repeats<'a>(
        &'a self,
        request: &'a MetaRequest,
        deadline: Instant,
        patience: Duration,
        what: &'a (dyn Fn() -> String + Sync),
    ) -> BoxFuture<'a, Result<Answer>> {
        let Some(quorum) = &self.quorum else {
            return self.ask_leader(request, deadline, patience, what);
        };
        Box::pin(async move {
            let agreed = quorum
                .ask(request, deadline)
                .await
                .map_err(|error| error.context(what()));
            let agreed = agreed.inspect_err(|error| tracing::warn!("{error}"))?;
            Ok(Answer {
                response: agreed.response,
                repeated: agreed.repeated,
            })
        })
    }

    fn ask_leader<'a>(
        &'a self,
        request: &'a MetaRequest,
        deadline: Instant,
        patience: Duration,
        what: &'a (dyn Fn() -> String + Sync),
    ) -> BoxFuture<'a, Result<Answer>> {
        Box::pin(async move {
            let mut attempt_time = ATTEMPT;
            let (mut repeated, mut was_refused) = (false, false);
            let mut last: Option<(MetaId, Error)> = None;
            loop {
                let remaining = deadline.saturating_duration_since(Instant::now());
                if remaining.is_zero() {
                    return Err(give_up(what, last));
                }
                let Some(server) = self.search.lock().current() else {
                    return Err(Reason::NoServer.into());
                };
                let time = (attempt_time + patience).min(remaining);
                let answer = match self.ask_with_hedge(server, request, time, patience).await {
                    AskOutcome::First(answer) => {
                        if matches!(&answer, Ok(response) if !matches!(response, MetaResponse::NotLeader { .. })) {
                            *self.heard.lock() = Some((server.0, Instant::now()));
                        }
                        answer
                    }
                    AskOutcome::Other(by, answer) => {
                        // The fate of the first attempt is unknown.
                        repeated = true;
                        self.search.lock().leads(by);
                        answer
                    }
                    AskOutcome::Leads(leader, address) => {
                        repeated = true;
                        let (now_ms, mut search) = (self.now_ms(), self.search.lock());
                        search.failed(server.0, now_ms);
                        search.learn(leader, address, now_ms);
                        search.leads(leader);
                        continue;
                    }
                };
                let pause_ms = match answer {
                    Ok(MetaResponse::NotLeader { leader }) => {
                        last = Some((server.0, Reason::NotLeader(name(server.0)).into()));
                        let now_ms = self.now_ms();
                        self.search.lock().not_leader(server.0, leader, now_ms)
                    }
                    Ok(response) => {
                        if let Some(table) = response.routing() {
                            self.search.lock().hear(&table.meta);
                            self.network.hear_names(table);
                        }
                        return Ok(Answer { response, repeated });
                    }
                    // One refused handshake may be that server's fault: its machine was replaced.
                    Err(error) if error.code.is_lockout() && !was_refused && !self.network.is_connected(server) => {
                        (last, was_refused, repeated) = (Some((server.0, error)), true, true);
                        self.search.lock().failed(server.0, self.now_ms())
                    }
                    Err(error) if error.retry_class() == RetryClass::Fatal => {
                        let response = MetaResponse::Failed(error);
                        return Ok(Answer { response, repeated });
                    }
                    Err(error) => {
                        repeated = true;
                        if error.code == ErrorCode::Timeout {
                            attempt_time = (attempt_time * 2).min(MAX_ATTEMPT);
                        }
                        let overloaded = error.code == ErrorCode::Overloaded;
                        last = Some((server.0, error));
                        let now_ms = self.now_ms();
                        if overloaded {
                            50
                        } else {
                            self.search.lock().failed(server.0, now_ms)
                        }
                    }
                };
                if pause_ms > 0 {
                    tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                }
            }
        })
    }
}

/// The result of asking one server, and the others while it was silent.
enum AskOutcome {
    First(Result<MetaResponse>),
    /// Another server answered as the leader.
    Other(MetaId, Result<MetaResponse>),
    /// Another server named this leader and its address.
    Leads(MetaId, SocketAddr),
}

impl Leader {
    /// One attempt, which neither changes the search for the leader nor logs. So work that can wait
    /// does not disturb that of programs.
    pub(crate) async fn tell(&self, request: &MetaRequest, deadline: Instant) -> Result<()> {
        let server = self.search.lock().current().ok_or(Reason::NoServer)?;
        let time = deadline.saturating_duration_since(Instant::now());
        let response = match &self.quorum {
            Some(quorum) => quorum.tell_one(request, time).await,
            None => self.network.meta(server, request, time).await?,
        };
        match response {
            MetaResponse::NotLeader { .. } => Err(Reason::NotLeader(name(server.0)).into()),
            MetaResponse::Failed(error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Sends a request to `first`, and while that is silent also to the others. A server that does
    /// not lead only names the leader. The leader makes a change only once, since each has a
    /// number. A request that waits at the server is silent on purpose, so it gets `patience`
    /// first.
    async fn ask_with_hedge(
        &self,
        first: (MetaId, SocketAddr),
        request: &MetaRequest,
        time: Duration,
        patience: Duration,
    ) -> AskOutcome {
        let preferred = self.network.meta(first, request, time);
        tokio::pin!(preferred);
        let others = self.search.lock().others(first.0);
        let mut pause = HEDGE_AFTER + patience + 2 * self.network.distance(first);
        for &other in others.iter().cycle() {
            let second = || async move {
                self.silence_of(first.0).await;
                self.network.meta(other, request, HEDGE_TIME + patience).await
            };
            let answer = match hedge(preferred.as_mut(), pause, second).await {
                HedgeWinner::First(answer) => return AskOutcome::First(answer),
                HedgeWinner::Second(answer) => answer,
            };
            pause = HEDGE_EVERY;
            match answer {
                Ok(MetaResponse::NotLeader { leader: Some((id, at)) }) if (id, at) != first => {
                    return AskOutcome::Leads(id, at);
                }
                // This server believes in the same leader, or knows none.
                Ok(MetaResponse::NotLeader { .. }) => {}
                Ok(response) => return AskOutcome::Other(other.0, Ok(response)),
                // A refusal by the leader. One that concerns only the server itself says nothing
                // about the first.
                Err(error)
                    if error.retry_class() == RetryClass::Fatal
                        && !matches!(error.code, ErrorCode::Unauthorized | ErrorCode::Incompatible) =>
                {
                    return AskOutcome::Other(other.0, Err(error));
                }
                Err(_) => {}
            }
        }
        AskOutcome::First(preferred.await)
    }

    /// Waits until this server has not answered anything for [`ONLY_BUSY`].
    async fn silence_of(&self, server: MetaId) {
        loop {
            let heard = *self.heard.lock();
            match heard {
                Some((id, at)) if id == server && at.elapsed() < ONLY_BUSY => {
                    tokio::time::sleep_until(at + ONLY_BUSY).await;
                }
                _ => return,
            }
        }
    }
}

fn name(id: MetaId) -> dfs_common::NodeName {
    id.into()
}

fn give_up(what: &(dyn Fn() -> String + Sync), last: Option<(MetaId, Error)>) -> Error {
    let cause = last.map_or_else(
        || "no metadata server was asked in time".to_owned(),
        |(server, error)| format!("{}: {error}", name(server)),
    );
    let reason = Reason::NoLeader { what: what(), cause };
    tracing::warn!("{reason}");
    reason.into()
}
