//! Finds out from the other host's kernel whether any process listens at an address.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::Backoff;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::GREETING_TIMEOUT;

/// A live process answers within this time, unless its host is very busy. In that case the host's
/// kernel still accepts TCP connections.
pub(super) const SILENCE: Duration = Duration::from_millis(250);

/// Enough if the process has just closed its TCP connection: a firewall would have reset it.
pub(super) const SILENCE_AFTER_CLOSE: Duration = Duration::from_millis(20);

/// Pause before the second packet; it doubles for each further one. When a process ends, the kernel
/// needs a moment to close all its sockets.
const AGAIN: Duration = Duration::from_millis(5);

/// The smallest packet with an unknown version that a QUIC server answers (RFC 9000, 5.2.2).
const PACKET_BYTES: usize = 1_200;

/// A long header with a version that is reserved to trigger version negotiation (RFC 9000, 15), and
/// with two connection ids of eight bytes.
fn packet() -> [u8; PACKET_BYTES] {
    let mut packet = [0; PACKET_BYTES];
    packet[0] = 0b1100_0000;
    packet[1..5].copy_from_slice(&0x1a2a_3a4a_u32.to_be_bytes());
    packet[5] = 8;
    packet[14] = 8;
    packet
}

/// Sends packets until some QUIC server answers, not necessarily the expected one.
async fn knock(address: SocketAddr) -> io::Result<()> {
    let socket = UdpSocket::bind(crate::transport::any_address_like(address)).await?;
    // Only a connected socket receives the port errors that the other kernel returns.
    socket.connect(address).await?;
    let (mut next, mut pauses) = (Instant::now(), Backoff::new(AGAIN, SILENCE));
    loop {
        next += pauses.next_pause();
        let exchange = async {
            socket.send(&packet()).await?;
            socket.recv(&mut [0; 64]).await
        };
        if let Ok(answer) = timeout_at(next, exchange).await {
            return answer.map(drop);
        }
    }
}

/// Whether no process listens at `address` any more. The other host's kernel reports that for UDP,
/// but Linux sends a host only six such reports, and then one a second. So a refused TCP connection
/// counts too, after QUIC's `silence` and the round trip of that refusal. A firewall that rejects
/// only TCP does not cause a false result.
pub(crate) async fn is_deserted(address: SocketAddr, silence: Duration) -> bool {
    let connect = async {
        sleep(silence).await;
        timeout(GREETING_TIMEOUT, TcpStream::connect(address)).await?.map(drop)
    };
    let answer = tokio::select! {
        biased;
        answer = knock(address) => answer,
        answer = connect => answer,
    };
    // If this process has no free descriptor or no route, the state is unknown.
    answer.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

/// Whether the first packet of a new connection gets no answer from `address`.
pub async fn bars_new_connections(address: SocketAddr) -> bool {
    match timeout(GREETING_TIMEOUT, knock(address)).await {
        Ok(Ok(())) => false,
        Ok(Err(error)) => matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::HostUnreachable),
        Err(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_is_deserted_when_nobody_has_it_for_udp() {
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let address = socket.local_addr().unwrap();
        // A process has the UDP port but does not answer, and a program listens on TCP. That does
        // not count as deserted.
        let listener = std::net::TcpListener::bind(address).unwrap();
        assert!(!is_deserted(address, SILENCE).await);
        assert!(!is_deserted(address, SILENCE_AFTER_CLOSE).await);
        drop(listener);
        assert!(is_deserted(address, SILENCE).await, "silent, and refused on TCP");
        drop(socket);
        let began = Instant::now();
        assert!(is_deserted(address, SILENCE).await);
        assert!(began.elapsed() < SILENCE);
    }
}
