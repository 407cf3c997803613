//! Input that no honest peer sends.

use std::collections::{HashMap, HashSet};
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dfs_common::units::MAX_PAYLOAD_SIZE_BYTES;
use dfs_common::wire::{ALPN, Hello, Lane, Protocols};
use dfs_common::{ClusterId, Error, ErrorCode, NodeName, Role, codec};
use dfs_crypto::{CertificateAuthority, tls};
use dfs_net::{CancellationToken, Endpoint, Incoming, NetError, Outgoing, Service, Weight};
use quinn::crypto::rustls::QuicClientConfig;

struct Echo;

impl Service for Echo {
    type Request = u32;

    async fn call(&self, request: Incoming<u32>) -> Result<Outgoing, Error> {
        Ok(Outgoing {
            header: codec::encode(&7_u32)?,
            payload: vec![request.payload],
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garbage_and_oversize_leave_the_server_well() {
    let authority = CertificateAuthority::generate(ClusterId([1; 16])).unwrap();
    let local: SocketAddr = "127.0.0.1:0".parse().unwrap();
    let name = NodeName::new(Role::Storage, 1);
    let server = Endpoint::bind(&authority.issue(name).unwrap(), local).await.unwrap();
    let address = server.local_address();
    let client = Endpoint::bind(&authority.issue(NodeName::new(Role::Client, 1)).unwrap(), local)
        .await
        .unwrap();
    let peer = client.peer(name, address);

    // The client starts before the server does, so its handshake is retried until the server
    // answers.
    let serving = tokio::spawn({
        let server = server.clone();
        async move {
            tokio::time::sleep(Duration::from_millis(150)).await;
            server.serve(Arc::new(Echo), CancellationToken::new()).await;
        }
    });
    let ask = |payload: Bytes| {
        let peer = peer.clone();
        async move {
            peer.call::<_, u32>(Lane::Bulk, &1_u32, &[payload], Duration::from_secs(5))
                .await
        }
    };
    assert_eq!(ask(Bytes::from_static(b"x")).await.unwrap().1, "x");

    let stranger = UdpSocket::bind(local).unwrap();
    let mut seed = 1_u32;
    for size in (0..1500).step_by(3).chain([20_000, 60_000]) {
        let noise: Vec<u8> = (0..size)
            .map(|_| {
                seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                (seed >> 24) as u8
            })
            .collect();
        stranger.send_to(&noise, address).unwrap();
    }
    assert_eq!(ask(Bytes::from_static(b"y")).await.unwrap().1, "y");

    let largest = Bytes::from(vec![3; MAX_PAYLOAD_SIZE_BYTES]);
    assert_eq!(ask(largest.clone()).await.unwrap().1, largest);
    let error = ask(Bytes::from(vec![3; MAX_PAYLOAD_SIZE_BYTES + 1])).await.unwrap_err();
    assert!(matches!(error, NetError::Remote(e) if e.code == ErrorCode::BadMessage));
    assert!(peer.round_trip().is_none(), "the control lane was never used");
    serving.abort();
}

/// Sends the largest possible answers, and counts them.
#[derive(Default)]
struct Generous(AtomicUsize);

impl Service for Generous {
    type Request = u32;

    fn weight(_request: &u32) -> Weight {
        Weight {
            answer_bytes: MAX_PAYLOAD_SIZE_BYTES,
            ..Weight::default()
        }
    }

    async fn call(&self, _request: Incoming<u32>) -> Result<Outgoing, Error> {
        self.0.fetch_add(1, Ordering::SeqCst);
        Ok(Outgoing {
            header: Vec::new(),
            payload: vec![Bytes::from(vec![0; MAX_PAYLOAD_SIZE_BYTES])],
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_does_not_read_his_answers_fills_no_servers_memory() {
    const ASKED: usize = 200;
    let cluster = ClusterId([1; 16]);
    let authority = CertificateAuthority::generate(cluster).unwrap();
    let local: SocketAddr = "127.0.0.1:0".parse().unwrap();
    let name = NodeName::new(Role::Storage, 1);
    let server = Endpoint::bind(&authority.issue(name).unwrap(), local).await.unwrap();
    let address = server.local_address();
    let generous = Arc::new(Generous::default());
    let serving = Arc::clone(&generous);
    tokio::spawn(async move { server.serve(serving, CancellationToken::new()).await });

    let greedy = authority.issue(NodeName::new(Role::Client, 1)).unwrap();
    let config = QuicClientConfig::try_from(tls::client_config(&greedy, ALPN).unwrap()).unwrap();
    let config = quinn::ClientConfig::new(Arc::new(config));
    let endpoint = quinn::Endpoint::client(local).unwrap();
    let connection = endpoint
        .connect_with(config, address, "storage-1.dfs")
        .unwrap()
        .await
        .unwrap();
    let ask = async |bytes: &[u8]| {
        let (mut send, recv) = connection.open_bi().await.unwrap();
        send.write_all(bytes).await.unwrap();
        send.finish().unwrap();
        recv
    };
    let hello = Hello {
        protocols: Protocols::OURS,
        cluster,
    };
    let greeting = codec::encode(&(hello, Lane::Bulk)).unwrap();
    ask(&greeting).await.read_to_end(1_000).await.unwrap();
    // Deadline, header length, payload length, trace id, span id, flags and capability length,
    // header.
    let request = [60_000_u32, 4, 0, 1, 2, 3, 4, 0, 0, 0, 1]
        .map(u32::to_le_bytes)
        .concat();
    // No protocol version uses capabilities yet, so a capability is skipped. One that is too long
    // is refused.
    for (length, status) in [(3_u16, 0_u32), (5_000, 1)] {
        let mut capable = request[..38].to_vec();
        capable.extend(length.to_le_bytes());
        capable.extend(vec![7; usize::from(length)]);
        capable.extend(&request[40..]);
        let answer = ask(&capable).await.read_to_end(5 << 20).await.unwrap();
        assert_eq!(answer[..4], status.to_le_bytes(), "{length} B");
    }
    let known = generous.0.load(Ordering::SeqCst);
    let mut unread = Vec::new();
    for _ in 0..ASKED {
        unread.push(ask(&request).await);
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    let held = generous.0.load(Ordering::SeqCst) - known;
    assert!((1..=32).contains(&held), "{held} answers of 4 MiB");

    let other = authority.issue(NodeName::new(Role::Client, 2)).unwrap();
    let other = Endpoint::bind(&other, local).await.unwrap();
    let peer = other.peer(name, address);
    let call = async |payload: &[Bytes]| {
        let within = Duration::from_secs(5);
        peer.call::<_, ()>(Lane::Bulk, &1_u32, payload, within).await
    };
    assert_eq!(call(&[]).await.unwrap().1.len(), MAX_PAYLOAD_SIZE_BYTES);

    // This request type has no payload, so a payload is refused without being read.
    let before = generous.0.load(Ordering::SeqCst);
    for size in [1, 60_000, MAX_PAYLOAD_SIZE_BYTES] {
        let error = call(&[Bytes::from(vec![0; size])]).await.unwrap_err();
        assert!(
            matches!(&error, NetError::Remote(e) if e.code == ErrorCode::BadMessage),
            "{size} B: {error}"
        );
    }
    assert_eq!(generous.0.load(Ordering::SeqCst), before);
}

/// Passes a caller's packets on to the server, and of the answers only the requests to prove the
/// address. So every handshake stalls. Returns how many the server begins within `time` of the
/// first one's request. A slow machine may take longer than that to begin any.
async fn stall(relay: &tokio::net::UdpSocket, server: SocketAddr, time: Duration) -> std::io::Result<usize> {
    let (mut packet, mut caller, mut begun) = (vec![0; 65_536], None, HashSet::new());
    let mut end = tokio::time::Instant::now() + Duration::from_secs(10);
    let mut asked = HashMap::new();
    while let Ok(received) = tokio::time::timeout_at(end, relay.recv_from(&mut packet)).await
        && tokio::time::Instant::now() < end
    {
        let (size, from) = received?;
        if from != server {
            caller = Some(from);
            // Its own connection id follows that of the server.
            let own = &packet[6 + usize::from(packet[5])..];
            let own = &own[1..=usize::from(own[0])];
            if !begun.contains(own) {
                asked.entry(own.to_vec()).or_insert_with(tokio::time::Instant::now);
                relay.send_to(&packet[..size], server).await?;
            }
        } else if let Some(caller) = caller
            && packet[0] & 0b1011_0000 == 0b1011_0000
        {
            // A Retry packet (RFC 9000, 17.2.5).
            relay.send_to(&packet[..size], caller).await?;
        } else if packet[0] & 0b1000_0000 != 0 {
            // The caller's connection id.
            let own = &packet[6..][..usize::from(packet[5])];
            end = end.min(asked[own] + time);
            begun.insert(own.to_vec());
        }
    }
    Ok(begun.len())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stranger_who_proves_an_address_and_then_stalls_gets_few_places() {
    let authority = CertificateAuthority::generate(ClusterId([1; 16])).unwrap();
    let local: SocketAddr = "127.0.0.1:0".parse().unwrap();
    let name = NodeName::new(Role::Storage, 1);
    let server = Endpoint::bind(&authority.issue(name).unwrap(), local).await.unwrap();
    let address = server.local_address();
    tokio::spawn(async move { server.serve(Arc::new(Echo), CancellationToken::new()).await });
    let client = authority.issue(NodeName::new(Role::Client, 1)).unwrap();

    let relay = tokio::net::UdpSocket::bind("127.0.0.2:0").await.unwrap();
    // Our own endpoint would give up after a while and say so, which frees a place.
    let config = QuicClientConfig::try_from(tls::client_config(&client, ALPN).unwrap()).unwrap();
    let mut config = quinn::ClientConfig::new(Arc::new(config));
    let mut transport = quinn::TransportConfig::default();
    transport.initial_rtt(Duration::from_millis(5));
    config.transport_config(Arc::new(transport));
    let stranger = quinn::Endpoint::client(local).unwrap();
    let connect = |_| {
        stranger
            .connect_with(config.clone(), relay.local_addr().unwrap(), "storage-1.dfs")
            .unwrap()
    };
    let _stalled: Vec<_> = (0..300).map(connect).collect();
    // No handshake times out within this time.
    let begun = stall(&relay, address, Duration::from_millis(600)).await.unwrap();
    assert!((1..=40).contains(&begun), "{begun} handshakes");
    let honest = Endpoint::bind(&client, local).await.unwrap();
    let peer = honest.peer(name, address);
    let answer = peer.call::<_, u32>(Lane::Bulk, &1_u32, &[], Duration::from_secs(2));
    assert_eq!(answer.await.unwrap().0, 7);
}
