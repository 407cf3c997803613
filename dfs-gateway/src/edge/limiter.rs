//! One user's requests at this gateway. They are borrowed from the bucket that the leader keeps for
//! all gateways. Without a leader, each gateway allows its share of the rate.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use dfs_client::Client;
use dfs_common::UserId;
use dfs_common::wire::gateway::{GatewayAnswer, GatewayRequest, Loan, Rate};
use dfs_metrics::Count;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// A loan ends after this time, so that a new limit counts and no gateway saves up a second burst.
const LOAN_LASTS: Duration = Duration::from_secs(1);
/// How long a request waits for its turn. SDKs give up after a few refusals, but wait far longer
/// for an answer.
const WAIT_MAX_SECONDS: u32 = 10;
const LEADER_WAIT: Duration = Duration::from_millis(150);
/// How long the gateway keeps to its share before it asks for a leader again.
const ALONE: Duration = Duration::from_millis(500);

#[derive(Debug)]
struct State {
    loan: Loan,
    /// When the loan ends, or with an empty one, when the next may be asked for.
    until: Instant,
    is_refused: bool,
    /// When the queue has last waited for the rate.
    empty_at: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct Limiter {
    /// Requests wait for this lock in the order of their arrival.
    state: Mutex<State>,
    /// Each request in that queue has a clone.
    queue: std::sync::Arc<()>,
    /// How many of them the last known rate can serve in time.
    queue_max: AtomicU32,
}

impl Limiter {
    pub(super) fn new() -> Self {
        let loan = Loan {
            rate: Rate::default(),
            requests: 0,
            retry_ms: 0,
            gateways: 1,
        };
        Self {
            state: Mutex::new(State {
                loan,
                until: Instant::now(),
                is_refused: false,
                empty_at: None,
            }),
            queue: std::sync::Arc::default(),
            queue_max: u32::MAX.into(),
        }
    }

    /// Takes a loan that came with the user's identity, unless one is at hand or under way.
    pub(super) fn offer(&self, loan: Loan) {
        if let Ok(mut state) = self.state.try_lock()
            && state.needs_loan()
        {
            state.accept(loan);
        }
    }

    /// Waits for the turn of one request. `false`: it would not come in time.
    pub(super) async fn wait(&self, host: &Client, user: UserId) -> bool {
        let (began, place) = (Instant::now(), std::sync::Arc::clone(&self.queue));
        if std::sync::Arc::strong_count(&place) > self.queue_max.load(Ordering::Relaxed) as usize {
            return false;
        }
        // All before it have earlier deadlines, so this wait is bounded too.
        let mut state = self.state.lock().await;
        while !state.take(host, user).await {
            if state.until > began + Duration::from_secs(WAIT_MAX_SECONDS.into()) {
                return false;
            }
            tokio::time::sleep_until(state.until).await;
            state.empty_at = Some(Instant::now());
        }
        let most = match state.loan.rate {
            Rate::Limited { per_second, burst } => per_second.saturating_mul(WAIT_MAX_SECONDS).saturating_add(burst),
            Rate::Unlimited => u32::MAX,
        };
        self.queue_max.store(most, Ordering::Relaxed);
        Count::GatewayDelayed.add((state.empty_at > Some(began)).into());
        true
    }
}

impl State {
    fn needs_loan(&self) -> bool {
        Instant::now() >= self.until || (self.loan.requests == 0 && !self.is_refused)
    }

    fn accept(&mut self, loan: Loan) {
        (self.loan, self.is_refused) = (loan, loan.requests == 0);
        let lasts = if self.is_refused {
            Duration::from_millis(loan.retry_ms.into()).min(LOAN_LASTS)
        } else {
            LOAN_LASTS
        };
        self.until = Instant::now() + lasts;
    }

    /// `false`: there is none before `until`.
    async fn take(&mut self, host: &Client, user: UserId) -> bool {
        if self.needs_loan() {
            let answer = host.ask_as_gateway(GatewayRequest::Borrow(user), LEADER_WAIT).await;
            if let Ok(GatewayAnswer::Loan(loan)) = answer {
                self.accept(loan);
            } else {
                (self.loan, self.until, self.is_refused) = (share(self.loan), Instant::now() + ALONE, true);
            }
        }
        let has_one = self.loan.requests > 0;
        self.loan.requests -= u32::from(has_one);
        has_one
    }
}

/// The requests that this gateway may allow until its next attempt to borrow has failed too.
fn share(last: Loan) -> Loan {
    let requests = match last.rate {
        Rate::Limited { per_second, .. } => {
            let of_all = u128::from(per_second) * (ALONE + LEADER_WAIT).as_millis() / 1_000;
            (of_all as u32 / last.gateways.max(1)).max(1)
        }
        Rate::Unlimited => u32::MAX,
    };
    Loan { requests, ..last }
}
