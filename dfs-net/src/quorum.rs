//! Asks all four metadata servers of a group in Byzantine mode, until three agree.
//!
//! All copies of a request carry one id as their payload. It tells a server that the others are
//! asked too. Calls go on for a while after the verdict, because the fourth server must follow
//! leases and sessions like the others. Only reads can do without it: see [`Reserve`].

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use dfs_bft::answers::{agree, is_transient, tally};
use dfs_common::wire::byzantine::MEMBERS;
use dfs_common::wire::meta::{MetaRequest, MetaResponse, UpdateId};
use dfs_common::{Error, ErrorCode, MetaId, NodeName, Result, Role};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until, timeout_at};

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

/// How long a read waits for three servers before the fourth is asked.
const RESERVE_AFTER: Duration = Duration::from_millis(20);

/// The server that gets a read only if the other three do not settle it.
#[derive(Debug)]
pub struct Reserve(AtomicUsize);

impl Reserve {
    /// Callers should differ in this number, so that all servers share the work.
    #[must_use]
    pub const fn new(number: usize) -> Self {
        Self(AtomicUsize::new(number % MEMBERS))
    }
}

/// One call to one server.
pub type Call = BoxFuture<'static, MetaResponse>;

#[derive(Debug, thiserror::Error)]
#[error("no three of the four metadata servers gave the same answer in time ({0})")]
struct NoQuorum(String);

dfs_common::error_code!(NoQuorum => Timeout);

/// What three servers have answered. It may be a refusal.
#[derive(Debug)]
pub struct QuorumAnswer {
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

    /// The answer of the three servers that are asked, if the fourth could add nothing to it.
    async fn of_three(&mut self, until: Instant) -> Option<MetaResponse> {
        let all = async {
            while !self.is_idle() && self.heard().len() == self.answers.iter().flatten().count() {
                self.next().await;
            }
        };
        timeout_at(until, all).await.ok()?;
        let verdict = tally(&self.heard()).filter(|verdict| verdict.patience_ms == 0)?;
        Some(verdict.response)
    }

    /// A server that has not helped to reach this answer.
    fn odd_one(&self, response: &MetaResponse) -> Option<usize> {
        self.answers
            .iter()
            .position(|answer| answer.as_ref().is_none_or(|answer| !agree(answer, response)))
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
            dfs_tasks::spawn(tokio::time::timeout(AFTERWARDS, async move {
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
pub async fn ask_all(
    deadline: Instant,
    reserve: Option<&Reserve>,
    call: &(dyn Fn(usize, Duration) -> Call + Sync),
) -> Result<QuorumAnswer> {
    let start = |at| {
        Some(call(
            at,
            ATTEMPT.min(deadline.saturating_duration_since(Instant::now())),
        ))
    };
    let left_out = reserve.map(|reserve| reserve.0.load(Ordering::Relaxed));
    let mut calls = Calls {
        running: std::array::from_fn(|at| if Some(at) == left_out { None } else { start(at) }),
        ..Calls::default()
    };
    if let Some(at) = left_out {
        if let Some(response) = calls.of_three(deadline.min(Instant::now() + RESERVE_AFTER)).await {
            return Ok(QuorumAnswer {
                response,
                repeated: false,
            });
        }
        calls.running[at] = start(at);
    }
    // The fourth server may be silent, and the others' answers must be looked at even so.
    let (mut round, mut repeat_at, mut verdict_at) = (0, left_out.map(|_| Instant::now() + PAUSE_MIN), None);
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
                if let Some((reserve, odd)) = reserve.zip(calls.odd_one(&verdict.response)) {
                    reserve.0.store(odd, Ordering::Relaxed);
                }
                calls.finish();
                return Ok(QuorumAnswer {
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
            dfs_tasks::spawn(async move {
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
        let call = |at, time| self.call_copy(at, (Arc::clone(&request), id), time);
        match ask_all(deadline, None, &call).await?.response {
            MetaResponse::Failed(error) => Err(error),
            response => Ok(response),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Server 2 gives this answer, or none. Returns who was asked, and how long that took in ms.
    async fn read(reserve: &Reserve, odd: Option<MetaResponse>) -> (Vec<usize>, u128) {
        let (asked, start) = (Mutex::new(Vec::new()), Instant::now());
        let call = |at, _| -> Call {
            asked.lock().push(at);
            match (at, odd.clone()) {
                (2, None) => Box::pin(std::future::pending()),
                (2, Some(odd)) => Box::pin(async { odd }),
                _ => Box::pin(async { MetaResponse::Allowed(1) }),
            }
        };
        let agreed = ask_all(start + ATTEMPT, Some(reserve), &call).await.unwrap();
        assert_eq!(agreed.response, MetaResponse::Allowed(1));
        (asked.into_inner(), start.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_needs_the_fourth_server_only_until_the_bad_one_is_left_out() {
        assert_eq!(
            read(&Reserve::new(0), Some(MetaResponse::Allowed(1))).await,
            (vec![1, 2, 3], 0)
        );
        let away = MetaResponse::Failed(ErrorCode::Unreachable.into());
        for (odd, ms) in [(Some(MetaResponse::Allowed(2)), 0), (Some(away), 0), (None, 20)] {
            let reserve = Reserve::new(0);
            assert_eq!(read(&reserve, odd.clone()).await, (vec![1, 2, 3, 0], ms));
            assert_eq!(read(&reserve, odd).await, (vec![0, 1, 3], 0));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn servers_that_differ_are_asked_again_while_the_fourth_is_silent() {
        let (count, start) = (AtomicUsize::new(0), Instant::now());
        let call = |at, _| -> Call {
            let lags = count.fetch_add(1, Ordering::Relaxed) == 0;
            match at {
                0 => Box::pin(std::future::pending()),
                _ => Box::pin(async move { MetaResponse::Allowed(lags.into()) }),
            }
        };
        let agreed = ask_all(start + ATTEMPT, Some(&Reserve::new(0)), &call).await.unwrap();
        assert!(agreed.response == MetaResponse::Allowed(0) && start.elapsed() < RESERVE_AFTER);
    }
}
