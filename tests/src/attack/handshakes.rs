//! Packets that begin handshakes, from addresses that never answer.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::ensure;
use dfs_common::wire::Lane;
use dfs_common::{ClusterId, NodeName, Role};
use dfs_crypto::CertificateAuthority;
use dfs_net::Endpoint;

use super::{Stop, Target};
use crate::process::dfs;

/// Other clients must be able to connect within this time.
const CONNECT_MAX: Duration = Duration::from_secs(2);

/// Number of addresses that the packets come from.
const FORGED: usize = 250;

/// Makes `count` packets, each of which begins a new handshake. They do not show whose certificate
/// the caller has.
///
/// # Errors
/// No sockets are available.
pub async fn beginnings(count: usize) -> anyhow::Result<Vec<Vec<u8>>> {
    let authority = CertificateAuthority::generate(ClusterId([1; 16]))?;
    let local = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let caller = Endpoint::bind(&authority.issue(NodeName::new(Role::Client, 1))?, local).await?;
    let listener = tokio::net::UdpSocket::bind(local).await?;
    let address = listener.local_addr()?;
    let mut packets = Vec::with_capacity(count);
    let mut packet = vec![0; 65_536];
    for number in 0..count {
        let peer = caller.peer(NodeName::new(Role::Storage, number as u64), address);
        let asking = tokio::spawn(async move {
            let _ = peer
                .call::<_, u32>(Lane::Bulk, &1_u32, &[], Duration::from_secs(5))
                .await;
        });
        let (size, _) = listener.recv_from(&mut packet).await?;
        packets.push(packet[..size].to_vec());
        asking.abort();
    }
    caller.close().await;
    Ok(packets)
}

/// Sends `rate` packets a second to the metadata leader.
pub(super) fn flood(target: &Target, rate: usize, stop: &Stop) -> anyhow::Result<String> {
    let leader = target.leader()?;
    // Packets for a second: before one is sent again, the server has forgotten its handshake.
    let packets = tokio::runtime::Runtime::new()?.block_on(beginnings(rate.min(10_000)))?;
    let sockets = (0..FORGED).map(|number| {
        let address = Ipv4Addr::new(127, 9, 9, u8::try_from(number + 1).unwrap_or(1));
        UdpSocket::bind((address, 0))
    });
    let sockets = sockets.collect::<Result<Vec<_>, _>>()?;
    let config = target.config();
    let config = config.to_str().unwrap_or_default();
    let (sent, slowest) = thread::scope(|scope| {
        let asking = scope.spawn(|| {
            let mut slowest = Duration::ZERO;
            while !stop.is_now() {
                let asked = dfs(["health", "--cluster", config]);
                // 3: degraded, but it has answered.
                let answered = matches!(asked.code, Some(0 | 3));
                slowest = slowest.max(if answered { asked.took } else { Duration::MAX });
                thread::sleep(Duration::from_secs(1));
            }
            slowest
        });
        super::compute_elsewhere();
        let begun = Instant::now();
        let mut sent = 0;
        while !stop.is_now() {
            let due = begun.elapsed().as_millis() as usize * rate / 1_000;
            while sent < due {
                let _ = sockets[sent % FORGED].send_to(&packets[sent % packets.len()], leader);
                sent += 1;
            }
            thread::sleep(Duration::from_millis(1));
        }
        (sent, asking.join().unwrap_or(Duration::MAX))
    });
    ensure!(
        slowest < CONNECT_MAX,
        "dfs health took {slowest:?}, or did not reach the leader"
    );
    Ok(format!(
        "{sent} packets; dfs health took at most {} ms",
        slowest.as_millis()
    ))
}
