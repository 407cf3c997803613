//! Ports for servers that a test starts by hand.

use std::net::{TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU32, Ordering};

/// A port that is free for both UDP and TCP. It lies below those of development clusters, and below
/// those that the kernel gives to outgoing connections.
pub(crate) fn free_port() -> u16 {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let next = || 5_000 + (16 * std::process::id() + TRIED.fetch_add(1, Ordering::Relaxed)) % 4_000;
    let is_free =
        |&port: &u16| UdpSocket::bind(("127.0.0.1", port)).is_ok() && TcpListener::bind(("127.0.0.1", port)).is_ok();
    (0..100).map(|_| next() as u16).find(is_free).expect("a free port")
}
