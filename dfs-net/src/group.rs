//! Reaching the leader of the metadata group: which server to ask, how to ask others while one is
//! silent, and how to learn of each new routing table at once.
//!
//! The callers choose when they doubt a server, and the pauses. A client persists until its
//! deadline and avoids servers that have just failed. A storage node gives up after two rounds,
//! because its next heartbeat follows anyway.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::pin::Pin;
use std::time::Duration;

use dfs_common::{MetaId, Whereabouts};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

/// How long the leader may keep a request until there is a newer routing table.
const ROUTING_WAIT_MS: u32 = 5_000;

/// A metadata server, and the caller's reasons to doubt it.
#[derive(Debug)]
pub struct Server<D> {
    pub id: MetaId,
    at: Whereabouts,
    pub doubt: D,
}

impl<D> Server<D> {
    /// Its id, and the address to try next.
    pub const fn target(&self) -> (MetaId, SocketAddr) {
        (self.id, self.at.address())
    }

    /// Records that it did not answer. Its other address, if it has one, is tried next.
    pub const fn failed(&mut self) {
        self.at.failed();
    }
}

/// The servers of the group, in the order in which they were given, and a guess which one leads.
#[derive(Debug)]
pub struct Servers<D> {
    all: Vec<Server<D>>,
    configured: BTreeMap<MetaId, SocketAddr>,
    guess: usize,
}

impl<D: Default> Servers<D> {
    pub fn new(configured: impl IntoIterator<Item = (MetaId, SocketAddr)>) -> Self {
        let server = |(id, address)| Server {
            id,
            at: Whereabouts::new(address),
            doubt: D::default(),
        };
        let all: Vec<_> = configured.into_iter().map(server).collect();
        let configured = all.iter().map(Server::target).collect();
        Self {
            all,
            configured,
            guess: 0,
        }
    }

    /// The configuration corrects itself, so nobody has to be told that it is out of date.
    pub fn forget_configured(&mut self) {
        self.configured.clear();
    }

    /// The addresses of the servers in the configuration.
    pub const fn configured(&self) -> &BTreeMap<MetaId, SocketAddr> {
        &self.configured
    }

    pub fn position(&self, id: MetaId) -> Option<usize> {
        self.all.iter().position(|server| server.id == id)
    }

    /// The position of the server to ask first.
    pub const fn guess(&self) -> usize {
        self.guess
    }

    /// Asks the server at this position first from now on.
    pub const fn prefer(&mut self, at: usize) {
        self.guess = at;
    }

    /// Prefers the next server after the one at `from` that is `promising`, or else the next.
    pub fn rotate(&mut self, from: usize, promising: impl Fn(&D) -> bool) {
        let count = self.all.len().max(1);
        let mut after = (1..count).map(|step| (from + step) % count);
        let next = after.find(|&at| promising(&self.all[at].doubt));
        self.guess = next.unwrap_or((from + 1) % count);
    }

    /// Handles a hint that a server leads at this address, and returns the server's position. The
    /// address is taken at once if the known one is `doubted`, which ends the doubt, and otherwise
    /// when that fails.
    pub fn learn(&mut self, id: MetaId, address: SocketAddr, doubted: impl FnOnce(&D) -> bool) -> Option<usize> {
        let at = self.position(id)?;
        let server = &mut self.all[at];
        if doubted(&server.doubt) && server.at.learn(address) {
            server.doubt = D::default();
        } else {
            server.at.hear(address);
        }
        Some(at)
    }

    /// Records where the servers are, according to the routing table.
    pub fn hear(&mut self, addresses: &BTreeMap<MetaId, SocketAddr>) {
        for server in &mut self.all {
            if let Some(&address) = addresses.get(&server.id) {
                server.at.hear(address);
            }
        }
    }
}

impl<D> Deref for Servers<D> {
    type Target = [Server<D>];

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl<D> DerefMut for Servers<D> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.all
    }
}

/// Which request of a [`hedge`] was answered first.
#[derive(Debug, PartialEq, Eq)]
pub enum HedgeWinner<T> {
    First(T),
    /// The first request is still in flight.
    Second(T),
}

/// Waits for `first`. If it is silent for `after`, starts a second request and waits for either.
pub async fn hedge<T, F: Future<Output = T>>(
    mut first: Pin<&mut impl Future<Output = T>>,
    after: Duration,
    second: impl FnOnce() -> F,
) -> HedgeWinner<T> {
    tokio::select! {
        biased;
        answer = &mut first => return HedgeWinner::First(answer),
        () = tokio::time::sleep(after) => {}
    }
    tokio::select! {
        biased;
        answer = first => HedgeWinner::First(answer),
        answer = second() => HedgeWinner::Second(answer),
    }
}

/// Keeps a request for a newer routing table waiting at the leader, until `stop`.
///
/// `ask` sends one request, which the leader may keep for the given milliseconds, and returns the
/// earliest time for the next (`None`: at once). When `poked` is notified, a request that does not
/// wait replaces the waiting one, whose server may be cut off. That happens at most once in
/// `poke_interval`.
pub async fn watch_routing<F: Future<Output = Option<Instant>>>(
    ask: impl Fn(u32) -> F,
    poked: &Notify,
    poke_interval: Duration,
    stop: &CancellationToken,
) {
    let mut may_poke = Instant::now();
    let mut wait_ms = ROUTING_WAIT_MS;
    loop {
        let poke = async {
            // Even a timer that is due waits for the next tick.
            if !poke_interval.is_zero() {
                sleep_until(may_poke).await;
            }
            poked.notified().await;
        };
        let next = tokio::select! {
            biased;
            () = stop.cancelled() => return,
            next = ask(wait_ms) => next,
            // A request that does not wait at the leader is answered at once, so repeating it gains
            // nothing.
            () = poke, if wait_ms > 0 => {
                wait_ms = 0;
                may_poke = Instant::now() + poke_interval;
                continue;
            }
        };
        wait_ms = ROUTING_WAIT_MS;
        if let Some(next) = next {
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = sleep_until(next) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_second_request_starts_late_and_the_earlier_answer_wins() {
        let ms = Duration::from_millis;
        for (first_ms, winner, took_ms, is_hedged) in [
            (90, HedgeWinner::First(()), 90, false),
            (120, HedgeWinner::First(()), 120, true),
            (900, HedgeWinner::Second(()), 150, true),
        ] {
            let (start, mut asked) = (Instant::now(), false);
            let second = || {
                asked = true;
                sleep(ms(50))
            };
            let heard = hedge(pin!(sleep(ms(first_ms))), ms(100), second).await;
            assert_eq!((heard, start.elapsed(), asked), (winner, ms(took_ms), is_hedged));
        }
    }

    /// The leader keeps each waiting request, and answers the others after 10 ms.
    #[tokio::test(start_paused = true)]
    async fn a_poke_replaces_only_a_waiting_request_and_respects_its_interval() {
        let ms = Duration::from_millis;
        for (interval_ms, second_poke_ms) in [(0, 110), (50, 150)] {
            let (start, poked, stop) = (Instant::now(), Notify::new(), CancellationToken::new());
            let asked = std::cell::RefCell::new(Vec::new());
            let ask = |wait_ms: u32| {
                asked.borrow_mut().push((start.elapsed(), wait_ms));
                async move {
                    sleep(ms(u64::from(wait_ms) + 10)).await;
                    None
                }
            };
            let poking = async {
                for pause_ms in [100, 5] {
                    sleep(ms(pause_ms)).await;
                    poked.notify_one();
                }
                sleep(ms(100)).await;
                stop.cancel();
            };
            tokio::join!(watch_routing(ask, &poked, ms(interval_ms), &stop), poking);
            let expected = [
                (ms(0), ROUTING_WAIT_MS),
                (ms(100), 0),
                (ms(110), ROUTING_WAIT_MS),
                (ms(second_poke_ms), 0),
                (ms(second_poke_ms + 10), ROUTING_WAIT_MS),
            ];
            assert_eq!(asked.into_inner(), expected);
        }
    }
}
