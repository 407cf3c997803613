//! Reaching the leader of the metadata group: where its servers are, and how to ask others while
//! one is silent.
//!
//! The callers choose the order of the servers and the pauses. A client persists until its deadline
//! and avoids servers that have just failed. A storage node gives up after two rounds, because its
//! next heartbeat follows anyway.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::pin::Pin;
use std::time::Duration;

use dfs_common::{MetaId, Whereabouts};

/// A metadata server, and the caller's reasons to doubt it.
#[derive(Debug)]
pub struct Server<D> {
    pub id: MetaId,
    pub at: Whereabouts,
    pub doubt: D,
}

/// The servers of the group, in the order in which they were given.
#[derive(Debug)]
pub struct Servers<D> {
    all: Vec<Server<D>>,
    configured: BTreeMap<MetaId, SocketAddr>,
}

impl<D: Default> Servers<D> {
    pub fn new(configured: impl IntoIterator<Item = (MetaId, SocketAddr)>) -> Self {
        let server = |(id, address)| Server {
            id,
            at: Whereabouts::new(address),
            doubt: D::default(),
        };
        let all: Vec<_> = configured.into_iter().map(server).collect();
        let configured = all.iter().map(|server| (server.id, server.at.address())).collect();
        Self { all, configured }
    }

    /// The addresses of the servers in the configuration.
    pub const fn configured(&self) -> &BTreeMap<MetaId, SocketAddr> {
        &self.configured
    }

    pub fn position(&self, id: MetaId) -> Option<usize> {
        self.all.iter().position(|server| server.id == id)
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
pub enum Hedged<T> {
    First(T),
    /// The first request is still in flight.
    Second(T),
}

/// Waits for `first`. If it is silent for `after`, starts a second request and waits for either.
pub async fn hedge<T, F: Future<Output = T>>(
    mut first: Pin<&mut impl Future<Output = T>>,
    after: Duration,
    second: impl FnOnce() -> F,
) -> Hedged<T> {
    tokio::select! {
        biased;
        answer = &mut first => return Hedged::First(answer),
        () = tokio::time::sleep(after) => {}
    }
    tokio::select! {
        biased;
        answer = first => Hedged::First(answer),
        answer = second() => Hedged::Second(answer),
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_second_request_starts_late_and_the_earlier_answer_wins() {
        let ms = Duration::from_millis;
        for (first_ms, winner, took_ms, is_hedged) in [
            (90, Hedged::First(()), 90, false),
            (120, Hedged::First(()), 120, true),
            (900, Hedged::Second(()), 150, true),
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
}
