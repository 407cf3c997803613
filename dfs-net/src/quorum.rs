//! Asks all four metadata servers of a group in Byzantine mode, until three agree.
//!
//! All copies of a request carry one id as their payload. It tells a server that the others are
//! asked too. Calls go on for a while after the verdict, because the fourth server must follow
//! leases and sessions like the others.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use dfs_bft::answers::{agree, is_transient, tally};
use dfs_common::wire::byzantine::MEMBERS;
use dfs_common::wire::meta::{MetaRequest, MetaResponse, UpdateId};
use dfs_common::{Error, ErrorCode, MetaId, NodeName, Reason, Result, Role};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::boxed::BoxFuture;
use crate::leader::GroupLeader;

/// For one call. A lost request is repeated after this time.
const ATTEMPT: Duration = Duration::from_secs(8);
/// How long calls go on after the verdict.
const AFTERWARDS: Duration = Duration::from_secs(2);
/// The first pause before servers that disagree are asked again, and the longest.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Between two searches for a server that does not answer.
const SEARCH_EVERY: Duration = Duration::from_secs(2);

/// One call to one server.
pub type Call = BoxFuture<'static, MetaResponse>;

#[derive(Debug, thiserror::Error)]
#[error("no three of the four metadata servers gave the same answer in time ({0})")]
struct NoQuorum(String);

impl Reason for NoQuorum {
    fn code(&self) -> ErrorCode {
        ErrorCode::Timeout
    }
}

/// What three servers have answered. It may be a refusal.
#[derive(Debug)]
pub struct Agreed {
    pub response: MetaResponse,
    /// Some server was asked more than once.
    pub repeated: bool,
}

#[derive(Default)]
struct Calls {
    running: [Option<Call>; MEMBERS],
    answers: [Option<MetaResponse>; MEMBERS],
}

impl Calls {
    /// Waits for the next answer.
    async fn next(&mut self) {
        poll_fn(|context| {
            for (running, answer) in self.running.iter_mut().zip(&mut self.answers) {
                if let Some(Poll::Ready(response)) = running.as_mut().map(|call| call.as_mut().poll(context)) {
                    (*running, *answer) = (None, Some(response));
                    return Poll::Ready(());
                }
            }
            Poll::Pending
        })
        .await;
    }

    fn is_idle(&self) -> bool {
        self.running.iter().all(Option::is_none)
    }

    fn heard(&self) -> Vec<&MetaResponse> {
        self.answers
            .iter()
            .flatten()
            .filter(|answer| !is_transient(answer))
            .collect()
    }

    /// The servers to ask again. A command needs three that have the request at the same time, so
    /// every other round includes those that agree.
    fn to_repeat(&self, round: u32) -> Vec<usize> {
        let heard = self.heard();
        let support = |answer: &MetaResponse| heard.iter().filter(|other| agree(answer, other)).count();
        let is_away = |answer: &MetaResponse| matches!(answer, MetaResponse::Failed(error) if matches!(error.code, ErrorCode::Unreachable | ErrorCode::Timeout));
        let present = self.answers.iter().flatten().filter(|answer| !is_away(answer)).count();
        let most = heard.iter().map(|answer| support(answer)).max().unwrap_or(0);
        let is_wanted = |answer: &MetaResponse| {
            is_transient(answer) || (most < present && (round % 2 == 1 || support(answer) < most))
        };
        (0..MEMBERS)
            .filter(|&at| self.running[at].is_none() && self.answers[at].as_ref().is_some_and(is_wanted))
            .collect()
    }

    fn finish(mut self) {
        if !self.is_idle() {
            self.answers = Default::default();
            tokio::spawn(tokio::time::timeout(AFTERWARDS, async move {
                while !self.is_idle() {
                    self.next().await;
                }
            }));
        }
    }

    fn failure(&self) -> Error {
        let describe = |answer: &Option<MetaResponse>| match answer {
            None => "no answer".to_owned(),
            Some(MetaResponse::Failed(error)) => error.detail.clone(),
            Some(MetaResponse::NotLeader { .. }) => "it is catching up".to_owned(),
            Some(_) => "answered".to_owned(),
        };
        NoQuorum(self.answers.iter().map(describe).collect::<Vec<_>>().join("; ")).into()
    }
}

/// `call` asks the server at this position of the group, which has this much time.
pub async fn ask_all(deadline: Instant, call: &(dyn Fn(usize, Duration) -> Call + Sync)) -> Result<Agreed> {
    let start = |at| {
        Some(call(
            at,
            ATTEMPT.min(deadline.saturating_duration_since(Instant::now())),
        ))
    };
    let mut calls = Calls {
        running: std::array::from_fn(start),
        ..Calls::default()
    };
    let (mut round, mut repeat_at, mut verdict_at) = (0, None, None);
    loop {
        let wake = [repeat_at, verdict_at]
            .into_iter()
            .flatten()
            .fold(deadline, Instant::min);
        tokio::select! {
            biased;
            () = calls.next() => {}
            () = sleep_until(wake) => {}
        }
        let now = Instant::now();
        if let Some(verdict) = tally(&calls.heard()) {
            let at = *verdict_at.get_or_insert(now + Duration::from_millis(verdict.patience_ms));
            if verdict.patience_ms == 0 || calls.is_idle() || now >= at.min(deadline) {
                calls.finish();
                return Ok(Agreed {
                    response: verdict.response,
                    repeated: round > 0,
                });
            }
            repeat_at = None;
            continue;
        }
        verdict_at = None;
        if now >= deadline {
            return Err(calls.failure());
        }

        if repeat_at.take_if(|at| now >= *at).is_some() {
            for at in calls.to_repeat(round) {
                // A server that has refused a change may endorse it this time.
                calls.answers[at].take_if(|answer| matches!(answer, MetaResponse::Failed(_)) && !is_transient(answer));
                calls.running[at] = start(at);
            }
            round += 1;
        }
        if repeat_at.is_none() && !calls.to_repeat(1).is_empty() {
            // An answer that is on its way usually settles it.
            let pause = if calls.is_idle() { PAUSE_MIN } else { 5 * PAUSE_MIN };
            repeat_at = Some(now + (pause * (round + 1)).min(PAUSE_MAX));
        }
    }
}

impl GroupLeader {
    /// Sends one copy of a request to the server at this position of the group.
    pub fn call_copy(self: &Arc<Self>, at: usize, (request, id): (Arc<MetaRequest>, UpdateId), time: Duration) -> Call {
        let this = Arc::clone(self);
        Box::pin(async move {
            let answer = this
                .call_at(at, &*request, &[Bytes::copy_from_slice(&id.0)], time)
                .await;
            if answer.is_err() {
                this.search_moved();
            }
            answer.unwrap_or_else(MetaResponse::Failed)
        })
    }

    /// Learns the addresses that two servers name. With one server down and another at a new
    /// address, no three could give this process a routing table.
    fn search_moved(self: &Arc<Self>) {
        let mut asked = self.asked_for_moves.lock();
        if asked.is_some_and(|at| at.elapsed() < SEARCH_EVERY) {
            return;
        }
        *asked = Some(Instant::now());
        let heard: Arc<Mutex<Vec<(NodeName, SocketAddr)>>> = Arc::default();
        for at in 0..MEMBERS {
            let (this, heard) = (Arc::clone(self), Arc::clone(&heard));
            tokio::spawn(async move {
                let id = [Bytes::copy_from_slice(&UpdateId::fresh().0)];
                let Ok(MetaResponse::MovedServers(moved)) =
                    this.call_at(at, &MetaRequest::MovedServers, &id, SEARCH_EVERY).await
                else {
                    return;
                };
                let mut heard = heard.lock();
                for (name, at) in moved.into_iter().filter(|(name, _)| name.role == Role::Meta) {
                    if heard.contains(&(name, at.address)) {
                        this.hear(&[(MetaId(name.number), at.address)].into());
                    }
                    heard.push((name, at.address));
                }
            });
        }
    }

    /// Like [`GroupLeader::ask`], for a group in Byzantine mode.
    pub async fn ask_quorum(self: &Arc<Self>, request: &MetaRequest, deadline: Instant) -> Result<MetaResponse> {
        let (request, id) = (Arc::new(request.clone()), UpdateId::fresh());
        match ask_all(deadline, &|at, time| {
            self.call_copy(at, (Arc::clone(&request), id), time)
        })
        .await?
        .response
        {
            MetaResponse::Failed(error) => Err(error),
            response => Ok(response),
        }
    }
}
