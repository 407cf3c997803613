//! QUIC parameters for loopback and for real networks.
//!
//! On loopback a datagram may have 65,507 bytes, which halves the CPU time per byte. Segmentation
//! offload must be off there: two such segments exceed the kernel's limit of 64 KiB, and quinn
//! treats the error as packet loss. The congestion window must also start large, because the
//! default one deadlocks the handshake at such an MTU. On a network the MTU is discovered, and
//! segmentation offload does the batching.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::Cause;
use quinn::congestion::CubicConfig;
use quinn::{EndpointConfig, IdleTimeout, MtuDiscoveryConfig, TransportConfig, VarInt};
use rustix::net::sockopt;

use crate::burst::{CALL_MAX_BYTES, TRANSMIT_DATAGRAMS};
use crate::error::NetError;

/// A peer that is silent for this long is considered dead. QUIC sends a lost probe again by itself.
pub(crate) const IDLE_TIMEOUT_MS: u32 = 700;
const KEEP_ALIVE: Duration = Duration::from_millis(250);

/// Largest UDP payload of IPv4.
const LOOPBACK_MTU: u16 = 65_507;

/// What quinn sends at a time must fit into one call.
const NETWORK_MTU_MAX: u16 = (CALL_MAX_BYTES / TRANSMIT_DATAGRAMS) as u16;

/// Most requests in flight on one connection. The next one waits for a free stream.
const STREAMS_MAX: u32 = 1024;
/// Enough for a megabyte of data, with room for pipelining.
const STREAM_WINDOW_BYTES: u32 = 8 << 20;
/// How much data a client can make a server buffer on one connection. The data of other clients
/// waits behind it, so it is small. A client never has more unanswered data in flight. If it did, a
/// payload that waits for memory at the server could fill the window and block another payload
/// halfway.
pub(crate) const CLIENT_WINDOW_BYTES: u32 = 8 << 20;
/// The same limit for connections between servers, and for the responses that a client receives.
pub(crate) const SERVER_WINDOW_BYTES: u32 = 32 << 20;
const LOOPBACK_WINDOW_BYTES: u64 = 16 << 20;
const NETWORK_WINDOW_BYTES: u64 = 256 << 10;

/// Large enough for a burst of a whole connection window; otherwise loopback loses packets.
const SOCKET_BUFFER_BYTES: usize = 16 << 20;

/// The configuration of a connection with this address.
pub(crate) fn toward(address: SocketAddr) -> Arc<TransportConfig> {
    let ip = address.ip().to_canonical();
    let headers_bytes = if ip.is_ipv4() { 28 } else { 48 };
    let mtu = route_mtu((ip, address.port()).into()).unwrap_or(u32::MAX);
    let datagram_bytes = mtu.min(u16::MAX.into()).saturating_sub(headers_bytes) as u16;
    // An administrator may have lowered the MTU of loopback.
    Arc::new(if ip.is_loopback() && mtu >= u16::MAX.into() {
        loopback(datagram_bytes)
    } else {
        network(datagram_bytes)
    })
}

/// The path may carry less than the route, so packets begin small all the same. But no probe is
/// lost for being larger than the route allows, which would delay the discovery.
fn network(route_bytes: u16) -> TransportConfig {
    let (mut config, mut congestion) = (common(), CubicConfig::default());
    let mut discovery = MtuDiscoveryConfig::default();
    discovery.upper_bound(route_bytes.min(NETWORK_MTU_MAX));
    congestion.initial_window(NETWORK_WINDOW_BYTES);
    config
        .mtu_discovery_config(Some(discovery))
        .initial_rtt(Duration::from_millis(20))
        .congestion_controller_factory(Arc::new(congestion));
    config
}

/// The MTU of the route to an address. Nothing is sent.
fn route_mtu(address: SocketAddr) -> std::io::Result<u32> {
    let socket = UdpSocket::bind(any_address_like(address))?;
    socket.connect(address)?;
    Ok(match address {
        SocketAddr::V4(_) => sockopt::ip_mtu(&socket)?,
        SocketAddr::V6(_) => sockopt::ipv6_mtu(&socket)?,
    })
}

fn loopback(mtu: u16) -> TransportConfig {
    let (mut config, mut congestion) = (common(), CubicConfig::default());
    congestion.initial_window(LOOPBACK_WINDOW_BYTES);
    config
        .initial_mtu(mtu)
        .mtu_discovery_config(None)
        .enable_segmentation_offload(false)
        .initial_rtt(Duration::from_millis(5))
        .congestion_controller_factory(Arc::new(congestion));
    config
}

/// Any address and port in the family of this one.
pub(crate) fn any_address_like(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    }
}

fn common() -> TransportConfig {
    let mut config = TransportConfig::default();
    config
        .max_idle_timeout(Some(IdleTimeout::from(VarInt::from_u32(IDLE_TIMEOUT_MS))))
        .keep_alive_interval(Some(KEEP_ALIVE))
        .max_concurrent_bidi_streams(VarInt::from_u32(STREAMS_MAX))
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .datagram_receive_buffer_size(None)
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW_BYTES))
        .receive_window(VarInt::from_u32(CLIENT_WINDOW_BYTES))
        .send_window(u64::from(SERVER_WINDOW_BYTES));
    config
}

/// The limits on what an endpoint receives. The sender's transport configuration determines what is
/// sent.
pub(crate) fn endpoint_config() -> EndpointConfig {
    let mut config = EndpointConfig::default();
    // The value is a constant within QUIC's range. If a future release rejects it, the default
    // still works.
    let _ = config.max_udp_payload_size(LOOPBACK_MTU);
    config
}

/// The port may be in use for a moment by a process that is ending, or by one that only checks
/// whether the port is free.
const BIND_ATTEMPTS: u32 = 10;
const BIND_AGAIN: Duration = Duration::from_millis(100);

async fn bind(listen: SocketAddr) -> std::io::Result<UdpSocket> {
    for _ in 1..BIND_ATTEMPTS {
        match UdpSocket::bind(listen) {
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => tokio::time::sleep(BIND_AGAIN).await,
            bound => return bound,
        }
    }
    UdpSocket::bind(listen)
}

/// A bound socket with buffers as large as the kernel allows.
pub(crate) async fn socket(listen: SocketAddr) -> Result<UdpSocket, NetError> {
    let socket = bind(listen).await.map_err(|error| {
        let reason = match error.kind() {
            std::io::ErrorKind::AddrInUse => {
                let advice = "the port is in use by another process; stop it or choose another port";
                Cause::described(advice, error)
            }
            std::io::ErrorKind::AddrNotAvailable => Cause::described("this host does not have that address", error),
            _ => error.into(),
        };
        NetError::Bind {
            address: listen,
            reason,
        }
    })?;
    enlarge_buffers(&socket);
    Ok(socket)
}

/// Root may exceed the system's limit; other users get as much as it allows.
pub(crate) fn enlarge_buffers(socket: &UdpSocket) {
    if sockopt::set_socket_recv_buffer_size_force(socket, SOCKET_BUFFER_BYTES).is_err() {
        let _ = sockopt::set_socket_recv_buffer_size(socket, SOCKET_BUFFER_BYTES);
    }
    let _ = sockopt::set_socket_send_buffer_size(socket, SOCKET_BUFFER_BYTES);
}
