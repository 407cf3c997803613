//! Finds out from the other host's kernel whether any process listens at an address.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::Backoff;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{Instant, timeout, timeout_at};

use super::GREETING_TIMEOUT;

/// A live process answers within this time, unless its host is very busy. In that case the host's
/// kernel still accepts TCP connections.
const SILENCE: Duration = Duration::from_millis(250);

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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    /// Some QUIC server is there, not necessarily the expected one.
    Somebody,
    /// The kernel reports that no process has the port.
    Nobody,
    Silence,
}

async fn knock(address: SocketAddr) -> std::io::Result<Answer> {
    let socket = UdpSocket::bind(crate::transport::any_address_like(address)).await?;
    // Only a connected socket receives the port errors that the other kernel returns.
    socket.connect(address).await?;
    let end = Instant::now() + SILENCE;
    let (mut next, mut pauses) = (Instant::now(), Backoff::new(AGAIN, SILENCE));
    while Instant::now() < end {
        next += pauses.next_pause();
        let exchange = async {
            socket.send(&packet()).await?;
            socket.recv(&mut [0; 64]).await
        };
        match timeout_at(next.min(end), exchange).await {
            Ok(Ok(_)) => return Ok(Answer::Somebody),
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return Ok(Answer::Nobody),
            Ok(Err(error)) => return Err(error),
            Err(_) => {}
        }
    }
    Ok(Answer::Silence)
}

/// Whether no process listens at `address` any more. The other host's kernel must report that for
/// UDP. If the network suppresses such reports and QUIC is silent, a refused TCP connection counts
/// too. A firewall that rejects only one of the two protocols does not cause a false result.
pub(crate) async fn is_deserted(address: SocketAddr) -> bool {
    match knock(address).await {
        Ok(Answer::Nobody) => true,
        // If this process has no free descriptor or no route, the state is unknown.
        Ok(Answer::Somebody) | Err(_) => false,
        Ok(Answer::Silence) => {
            let connecting = timeout(GREETING_TIMEOUT, TcpStream::connect(address)).await;
            matches!(connecting, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
        }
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
        assert!(!is_deserted(address).await);
        drop(listener);
        assert!(is_deserted(address).await, "silent, and refused on TCP");
        drop(socket);
        let began = Instant::now();
        assert!(is_deserted(address).await);
        assert!(began.elapsed() < SILENCE);
    }
}
