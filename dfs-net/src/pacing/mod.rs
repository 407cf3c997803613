//! Delays the requests of heavy clients while light ones use a busy server
//! (docs/internals/processes.md).
//!
//! A fair order of requests is not enough. A request also waits in the socket, for a processor and
//! at other servers, and those queues stay short only if the server has time to spare. A delayed
//! request keeps its stream, so QUIC's flow control slows the client down.

mod load;
mod rule;
mod stopwatch;

use std::future::poll_fn;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::config::Pacing;
use dfs_common::{NodeName, Role, SessionId};
use dfs_metrics::Count;
use lru::LruCache;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use load::Gauge;
pub use rule::Class;
use rule::{CLASSES, Rule};

/// Estimated processor time for receiving and answering an empty request.
pub(crate) const REQUEST_COST: Duration = Duration::from_micros(25);

/// Estimated processor time for receiving or sending this many bytes: a second for a gigabyte.
pub const fn transfer_cost(bytes: usize) -> Duration {
    Duration::from_nanos(bytes as u64)
}

/// As many as clients may have connections.
const OWNERS_MAX: NonZeroUsize = NonZeroUsize::new(4_096).unwrap();

/// A certificate at an address.
pub(crate) type PeerKey = (NodeName, IpAddr);

/// The accounts of one server's clients.
pub(crate) struct Pacer {
    pacing: Pacing,
    state: Mutex<(Rule<PeerKey>, Gauge)>,
    /// The peers that have named these sessions in their requests.
    owners: Mutex<LruCache<SessionId, PeerKey>>,
}

impl Pacer {
    /// Must be called on the runtime that serves the requests.
    pub(crate) fn new(pacing: Pacing) -> Self {
        let gauge = Gauge::new(tokio::runtime::Handle::current().metrics());
        let state = Mutex::new((Rule::new(Instant::now(), gauge.threads()), gauge));
        let owners = Mutex::new(LruCache::new(OWNERS_MAX));
        Self { pacing, state, owners }
    }

    fn with_rule<T>(&self, work: impl FnOnce(&mut Rule<PeerKey>, Instant) -> T) -> T {
        let (rule, gauge) = &mut *self.state.lock();
        let now = Instant::now();
        rule.advance(now, || gauge.read(now));
        work(rule, now)
    }
}

/// The queues of one peer. Its connections bound their lengths.
pub(crate) struct Queues {
    pacer: Arc<Pacer>,
    peer: PeerKey,
    /// The request at the head of each queue has the permit.
    heads: [Semaphore; CLASSES],
}

impl Queues {
    pub(crate) fn new(pacer: Arc<Pacer>, peer: PeerKey) -> Self {
        let heads = std::array::from_fn(|_| Semaphore::new(1));
        Self { pacer, peer, heads }
    }

    fn is_paced(&self) -> bool {
        self.pacer.pacing == Pacing::On && self.peer.0.role == Role::Client
    }

    /// Waits until a request may begin, and charges its estimated cost. Servers never wait.
    pub(crate) async fn admit(&self, class: Class, session: Option<SessionId>, cost: Duration) {
        if !self.is_paced() {
            return self.note_server(class, session, cost);
        }
        if let Some(session) = session {
            self.pacer.owners.lock().put(session, self.peer);
        }
        let _head = self.heads[class as usize].acquire().await;
        while let Err(wait) = self
            .pacer
            .with_rule(|rule, now| rule.admit(now, (self.peer, class), cost))
        {
            Count::PacingPauses.add(1);
            tokio::time::sleep(wait).await;
        }
    }

    /// Clients also wait for followers and for later members of chains, to which they send nothing.
    /// There, the server that passes their work on stands for them.
    fn note_server(&self, class: Class, session: Option<SessionId>, cost: Duration) {
        if class == Class::Upkeep {
            return;
        }
        // A client must not be delayed for the sake of its own writes. The head has charged them,
        // so here they only show that the client is active.
        let owner = session.and_then(|session| self.pacer.owners.lock().get(&session).copied());
        let (client, cost) = owner.map_or((self.peer, cost), |owner| (owner, Duration::from_nanos(1)));
        self.pacer
            .with_rule(|rule, now| rule.charge(now, (client, class), cost));
    }

    /// Runs `work`, and charges the processor time that it takes. A client that is alone is not
    /// measured.
    pub(crate) async fn measure<F: Future>(&self, class: Class, mut work: Pin<&mut F>) -> F::Output {
        let is_measured = self.is_paced() && self.pacer.state.lock().0.is_contended();
        poll_fn(|context| {
            if !is_measured {
                return work.as_mut().poll(context);
            }
            let (polled, time) = stopwatch::timed(|| work.as_mut().poll(context));
            self.charge(class, time);
            polled
        })
        .await
    }

    pub(crate) fn charge(&self, class: Class, cost: Duration) {
        if self.is_paced() {
            self.pacer
                .with_rule(|rule, now| rule.charge(now, (self.peer, class), cost));
        }
    }
}
