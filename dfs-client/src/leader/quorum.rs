//! Takes the leader's place in Byzantine mode: asks all four servers, and keeps a run of leases
//! with each. The rules are in `dfs_bft::answers` and [`LeaseQuorum`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use dfs_common::wire::lease::{LeasedAnswer, LeasedRequest, RecallQuestion, Recalls, WriteGrant, WriteLeaseRequest};
use dfs_common::wire::meta::{MetaRequest, MetaResponse, UpdateId};
use dfs_common::{ErrorCode, Result};
use dfs_lease::{LeaseQuorum, Poll, Renewal, WriteAttempt};
use dfs_net::GroupLeader;
use dfs_net::quorum::{Call, QuorumAnswer, Reserve, ask_all};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

use crate::network::ClientNetwork;

/// For a request to one server that nobody waits for.
const ONE_SERVER: Duration = Duration::from_secs(2);
/// Between two checks whether a rival has the other half of a write lease.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// How often one server alone may ask for the whole list of open files.
const WHOLE_LIST_EVERY_MS: u64 = 3_000;

pub(super) struct Quorum {
    group: Arc<GroupLeader>,
    network: ClientNetwork,
    leases: Mutex<LeaseQuorum>,
    news: Notify,
    reserve: Reserve,
    lacks_opens: AtomicBool,
    whole_list_ms: AtomicU64,
}

/// Ends an attempt also when its caller gives up.
struct AttemptGuard<'a>(&'a Quorum, Option<Arc<WriteAttempt>>);

impl AttemptGuard<'_> {
    fn end(&mut self, grant: Option<&WriteGrant>) -> bool {
        self.1
            .take()
            .is_some_and(|attempt| self.0.with_leases(|leases| leases.end_write(&attempt, grant)))
    }
}

impl Drop for AttemptGuard<'_> {
    fn drop(&mut self) {
        self.end(None);
    }
}

const fn at_once(response: MetaResponse) -> QuorumAnswer {
    QuorumAnswer {
        response,
        repeated: false,
    }
}

impl Quorum {
    pub(super) fn new(group: GroupLeader, network: ClientNetwork) -> Self {
        Self {
            group: Arc::new(group),
            network,
            leases: Mutex::default(),
            news: Notify::new(),
            reserve: Reserve::new(UpdateId::fresh().0[0].into()),
            lacks_opens: AtomicBool::new(false),
            whole_list_ms: AtomicU64::new(0),
        }
    }

    fn call(&self, at: usize, request: MetaRequest, time: Duration) -> Call {
        self.group.call_copy(at, (Arc::new(request), UpdateId::fresh()), time)
    }

    /// Changes the leases, and sends what single servers have to hear of that.
    fn with_leases<T>(&self, work: impl FnOnce(&mut LeaseQuorum) -> T) -> T {
        let mut leases = self.leases.lock();
        let (result, notices) = (work(&mut leases), leases.take_notices());
        drop(leases);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            for (at, request) in notices {
                runtime.spawn(self.call(at, request, ONE_SERVER));
            }
        }
        self.news.notify_one();
        result
    }

    /// For what any server may keep.
    pub(super) async fn tell_one(&self, request: &MetaRequest, time: Duration) -> MetaResponse {
        let at = self.leases.lock().any_member().unwrap_or(0);
        self.call(at, request.clone(), time).await
    }

    pub(super) async fn ask(self: &Arc<Self>, request: &MetaRequest, deadline: Instant) -> Result<QuorumAnswer> {
        match request {
            MetaRequest::WriteLease(request) => return self.write_lease(request, deadline).await,
            MetaRequest::Paused(paused) => self.with_leases(|leases| leases.paused(*paused)),
            MetaRequest::CallbackDone(done) => {
                let answer = self.leases.lock().callback_done(*done);
                if let Some((at, request)) = answer {
                    self.call(at, request, ONE_SERVER).await;
                }
            }
            _ => return self.ask_alike(request, deadline).await,
        }
        Ok(at_once(MetaResponse::Administered))
    }

    async fn ask_alike(self: &Arc<Self>, request: &MetaRequest, deadline: Instant) -> Result<QuorumAnswer> {
        let (request, id) = (Arc::new(request.clone()), UpdateId::fresh());
        let call = |at: usize, time| -> Call {
            let call = self.group.call_copy(at, (Arc::clone(&request), id), time);
            let this = Arc::clone(self);
            Box::pin(async move {
                let mut answer = call.await;
                match &mut answer {
                    MetaResponse::Leased(LeasedAnswer::Read { grant, .. } | LeasedAnswer::Change { grant, .. }) => {
                        *grant = grant.take().and_then(|grant| this.leases.lock().translate(at, grant));
                    }
                    MetaResponse::KeepAlive(answer) if answer.send_all => {
                        this.lacks_opens.store(true, Ordering::Relaxed);
                    }
                    _ => {}
                }
                answer
            })
        };
        let is_read = matches!(
            *request,
            MetaRequest::Read { .. } | MetaRequest::Inline(..) | MetaRequest::Leased(LeasedRequest::Read { .. })
        );
        let mut agreed = ask_all(deadline, is_read.then_some(&self.reserve), &call).await?;
        if let Some(table) = agreed.response.routing() {
            self.group.hear(&table.meta);
            self.network.hear_names(table);
        }
        if let MetaResponse::KeepAlive(answer) = &mut agreed.response {
            let now_ms = self.network.lease_now_ms();
            if answer.send_all || now_ms >= self.whole_list_ms.load(Ordering::Relaxed) {
                answer.send_all |= self.lacks_opens.swap(false, Ordering::Relaxed);
            }
            if answer.send_all {
                self.whole_list_ms
                    .store(now_ms + WHOLE_LIST_EVERY_MS, Ordering::Relaxed);
            }
        }
        Ok(agreed)
    }

    async fn write_lease(self: &Arc<Self>, request: &WriteLeaseRequest, deadline: Instant) -> Result<QuorumAnswer> {
        let refused = at_once(MetaResponse::WriteLease(None));
        let Some(attempt) = self.with_leases(|leases| leases.begin_write(request)).map(Arc::new) else {
            return Ok(refused);
        };
        let mut attempting = AttemptGuard(self, Some(Arc::clone(&attempt)));
        let call = |at: usize, time| -> Call {
            let own = self.leases.lock().write_request(at, attempt.wanted.clone(), Vec::new());
            let (run, this, attempt) = (own.run, Arc::clone(self), Arc::clone(&attempt));
            let call = self.call(at, MetaRequest::WriteLease(own), time);
            Box::pin(async move {
                match call.await {
                    MetaResponse::WriteLease(Some(grant)) => {
                        MetaResponse::WriteLease(this.with_leases(|leases| leases.granted((at, run), &attempt, grant)))
                    }
                    other => other,
                }
            })
        };
        let contested = async {
            while !self.leases.lock().is_contested(self.network.lease_now_ms(), &attempt) {
                sleep(LOOK_EVERY).await;
            }
        };
        let agreed = tokio::select! {
            biased;
            agreed = ask_all(deadline, None, &call) => agreed?,
            () = contested => return Ok(refused),
        };
        let MetaResponse::WriteLease(Some(grant)) = &agreed.response else {
            return Ok(agreed);
        };
        Ok(if attempting.end(Some(grant)) { agreed } else { refused })
    }

    /// Waits for recalls or a renewal. Each server may keep a request for `wait_ms`.
    pub(super) async fn recalls(
        self: &Arc<Self>,
        question: &RecallQuestion,
        wait_ms: u32,
        deadline: Instant,
    ) -> Result<(Recalls, Renewal)> {
        self.leases.lock().ask(question);
        loop {
            let now_ms = self.network.lease_now_ms();
            let (polls, answer, next_ms) = {
                let mut leases = self.leases.lock();
                (
                    leases.polls(now_ms, wait_ms),
                    leases.answer(now_ms),
                    leases.next_ms(now_ms),
                )
            };
            for poll in polls {
                dfs_tasks::spawn(Arc::clone(self).poll(poll));
            }
            if let Some(answer) = answer {
                self.with_leases(|_| ());
                return Ok(answer);
            }
            let now = Instant::now();
            if now >= deadline {
                return Err(ErrorCode::Timeout.into());
            }
            let _ = timeout_at(
                deadline.min(now + Duration::from_millis(next_ms - now_ms)),
                self.news.notified(),
            )
            .await;
        }
    }

    async fn poll(self: Arc<Self>, poll: Poll) {
        let recalls = match self
            .call(poll.server, MetaRequest::Recalls(poll.question.clone()), ONE_SERVER)
            .await
        {
            MetaResponse::Recalls(recalls) => Some(recalls),
            _ => None,
        };
        self.with_leases(|leases| leases.hear(self.network.lease_now_ms(), &poll, recalls));
    }
}
