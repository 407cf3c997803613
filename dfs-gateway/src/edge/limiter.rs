//! One user's requests at this gateway. They are borrowed from the bucket that the leader keeps for
//! all gateways. Without a leader, each gateway allows its share of the rate.

use std::time::Duration;

use dfs_client::Client;
use dfs_common::UserId;
use dfs_common::wire::gateway::{GatewayAnswer, GatewayRequest, Loan, Rate};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// A loan ends after this time, so that a new limit counts and no gateway saves up a second burst.
const LOAN_LASTS: Duration = Duration::from_secs(1);
const LEADER_WAIT: Duration = Duration::from_millis(150);
/// How long the gateway keeps to its share before it asks for a leader again.
const ALONE: Duration = Duration::from_millis(500);

#[derive(Debug)]
struct State {
    loan: Loan,
    /// When the loan ends, or with an empty one, when the next may be asked for.
    until: Instant,
    is_refused: bool,
}

#[derive(Debug)]
pub(super) struct Limiter(Mutex<State>);

impl Limiter {
    pub(super) fn new() -> Self {
        let loan = Loan {
            rate: Rate::default(),
            requests: 0,
            retry_ms: 0,
            gateways: 1,
        };
        Self(Mutex::new(State {
            loan,
            until: Instant::now(),
            is_refused: false,
        }))
    }

    /// # Errors
    /// How long the user should wait.
    pub(super) async fn take(&self, host: &Client, user: UserId) -> Result<(), Duration> {
        let mut state = self.0.lock().await;
        if Instant::now() >= state.until || (state.loan.requests == 0 && !state.is_refused) {
            *state = match host.ask_as_gateway(GatewayRequest::Borrow(user), LEADER_WAIT).await {
                Ok(GatewayAnswer::Loan(loan)) => {
                    let is_refused = loan.requests == 0;
                    let lasts = if is_refused {
                        Duration::from_millis(loan.retry_ms.into()).min(LOAN_LASTS)
                    } else {
                        LOAN_LASTS
                    };
                    State {
                        loan,
                        until: Instant::now() + lasts,
                        is_refused,
                    }
                }
                _ => State {
                    loan: share(state.loan),
                    until: Instant::now() + ALONE,
                    is_refused: true,
                },
            };
        }
        state.loan.requests = state.loan.requests.checked_sub(1).ok_or(state.until - Instant::now())?;
        Ok(())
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
