//! Finds out from the kernel whether a process is still alive.
//!
//! When a peer is killed, QUIC receives no message, and it takes most of a second of silence to
//! conclude anything. Therefore each server also listens on TCP, at the same port number as for
//! QUIC, and processes that depend on it keep an idle connection there. The kernel closes this
//! connection the moment the process ends, whatever the cause.
//!
//! The connection may also break for other reasons, and a firewall or another program may answer at
//! that port, so a broken connection is only a hint. A process is dead if no process has its QUIC
//! port any more, or if a different process with the same name in its certificate answers there.
//! Silence proves nothing. The idea comes from Ceph (`osd_fast_fail_on_connection_refused`), which
//! trusts a refused connection.

pub(crate) mod greeting;
mod knock;
mod listener;
mod watchers;

use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::wire::{Introduction, WatchKey};
use dfs_common::{Backoff, Incarnation, NodeName};
use rustix::net::sockopt;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

pub use self::knock::bars_new_connections;
pub(crate) use self::knock::is_deserted;
use self::knock::{SILENCE, SILENCE_AFTER_CLOSE};
pub(crate) use self::listener::{WatchState, attend};
use crate::connect::Destination;

/// Limit for connecting, and for the handshake on the connection.
const GREETING_TIMEOUT: Duration = Duration::from_secs(1);

/// Pause between attempts to bind a port that is in use.
const RETRY: Duration = Duration::from_secs(1);

/// Pauses between attempts to hold a connection.
const HOLD_PAUSES: Backoff = Backoff::new(PAUSE_MIN, Duration::from_secs(15));
const PAUSE_MIN: Duration = Duration::from_millis(5);

/// Pauses between attempts to reach a process for the first time.
const MEET_PAUSES: Backoff = Backoff::new(PAUSE_MIN, Duration::from_secs(1));

/// If a connection breaks sooner than this, the next one may not last either.
const SHORT_LIVED: Duration = Duration::from_secs(1);

/// Idle time before the kernel's keep-alive probes. They only ensure that a connection does not
/// outlive the other host for ever.
const KEEP_ALIVE_IDLE: Duration = Duration::from_secs(30);

fn keep_alive(stream: &TcpStream) {
    let _ = sockopt::set_socket_keepalive(stream, true);
    let _ = sockopt::set_tcp_keepidle(stream, KEEP_ALIVE_IDLE);
}

/// Result of one attempt to hold a connection.
enum HoldOutcome {
    /// The other side has closed it after this time, as a kernel does when a process ends.
    Closed(Duration),
    Broken(Duration),
    /// The process at the port is not the one that issued the key.
    Stranger,
    Nobody,
}

async fn hold(address: SocketAddr, me: NodeName, key: &WatchKey) -> HoldOutcome {
    let Ok(Ok(mut stream)) = timeout(GREETING_TIMEOUT, TcpStream::connect(address)).await else {
        return HoldOutcome::Nobody;
    };
    keep_alive(&stream);
    let known = timeout(GREETING_TIMEOUT, greeting::introduce(&mut stream, me, key)).await;
    if !known.unwrap_or(false) {
        return HoldOutcome::Stranger;
    }
    let since = Instant::now();
    // No more data is ever sent, so `read` returns only when the connection ends, for whatever
    // reason.
    match stream.read(&mut [0; 1]).await {
        Ok(0) => HoldOutcome::Closed(since.elapsed()),
        _ => HoldOutcome::Broken(since.elapsed()),
    }
}

/// Returns when the process described by `met` is certainly dead, with the silence that suffices
/// for [`is_deserted`] at its address. May never return.
pub(crate) async fn death(there: &Destination, me: NodeName, met: Introduction) -> Duration {
    let (mut pauses, mut closed) = (HOLD_PAUSES, None);
    loop {
        let held = hold(there.address(), me, &met.watch_key).await;
        if matches!(held, HoldOutcome::Closed(lasted) | HoldOutcome::Broken(lasted) if lasted >= SHORT_LIVED) {
            pauses.reset();
        }
        if matches!(held, HoldOutcome::Closed(_)) {
            closed = Some(Instant::now());
        }
        // The kernel may close the listener a moment later than the connection.
        let just_closed = closed.filter(|at| at.elapsed() < SILENCE);
        let silence = just_closed.map_or(SILENCE, |_| SILENCE_AFTER_CLOSE);
        if is_deserted(there.address(), silence).await {
            return silence;
        }
        if matches!(held, HoldOutcome::Stranger) && there.meet().await.is_ok_and(|(now, _)| now.process != met.process)
        {
            return silence;
        }
        sleep(pauses.next_pause()).await;
    }
}

/// The same for a process that has not been contacted yet. Also returns if a process other than
/// `expected` is there.
pub(crate) async fn death_of(there: &Destination, me: NodeName, expected: Option<Incarnation>) {
    let mut pauses = MEET_PAUSES;
    let (met, address) = loop {
        match there.meet().await {
            Ok(met) => break met,
            Err(_) => sleep(pauses.next_pause()).await,
        }
    };
    if expected.is_none_or(|expected| expected == met.process) {
        death(&there.pinned(address), me, met).await;
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::Role;

    use super::greeting::WatchSecret;
    use super::*;

    #[tokio::test]
    async fn a_reset_does_not_pass_for_the_end_of_a_process() {
        let (me, secret) = (NodeName::new(Role::Client, 7), WatchSecret::draw().unwrap());
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let ended = async |linger| {
            let watched = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                greeting::receive(&mut stream, &secret).await.unwrap();
                sockopt::set_socket_linger(&stream, linger).unwrap();
            };
            let key = secret.key_of(me);
            tokio::join!(hold(listener.local_addr().unwrap(), me, &key), watched).0
        };
        assert!(matches!(ended(None).await, HoldOutcome::Closed(_)));
        assert!(matches!(ended(Some(Duration::ZERO)).await, HoldOutcome::Broken(_)));
    }
}
