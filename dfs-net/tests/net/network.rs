//! Two endpoints in one process, connected over real sockets.
#![allow(clippy::disallowed_methods, reason = "rules for the product")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::large_stack_arrays,
    reason = "a test fails by panicking"
)]

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use dfs_common::units::MAX_PAYLOAD_SIZE_BYTES;
use dfs_common::wire::{Lane, Protocols};
use dfs_common::{ClusterId, Error, ErrorCode, Incarnation, NodeName, Role, codec};
use dfs_crypto::CertificateAuthority;
use dfs_net::{CancellationToken, Endpoint, Incoming, NetError, Outgoing, Service};

#[derive(Default)]
struct Echo {
    started: AtomicUsize,
    dropped: Arc<AtomicUsize>,
}

struct CountDrop(Arc<AtomicUsize>);

impl Drop for CountDrop {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

impl Service for Echo {
    type Request = String;

    async fn call(&self, request: Incoming<String>) -> Result<Outgoing, Error> {
        self.started.fetch_add(1, Ordering::SeqCst);
        let word = request.request;
        match word.as_str() {
            "fail" => Err(Error::new(ErrorCode::NoSpace, "full")),
            "protocol" => Ok(Outgoing {
                header: codec::encode(&format!("protocol {} is spoken", request.protocol))?,
                payload: Vec::new(),
            }),
            "slow" => {
                tokio::time::sleep(Duration::from_millis(50)).await;
                Ok(Outgoing {
                    header: codec::encode(&word)?,
                    payload: Vec::new(),
                })
            }
            "hang" => {
                let _count = CountDrop(Arc::clone(&self.dropped));
                pending().await
            }
            _ => Ok(Outgoing {
                header: codec::encode(&format!("{word} from {}", request.peer.name))?,
                payload: vec![request.payload],
            }),
        }
    }
}

fn local() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

fn authority(byte: u8) -> CertificateAuthority {
    CertificateAuthority::generate(ClusterId([byte; 16])).unwrap()
}

async fn endpoint(ca: &CertificateAuthority, role: Role, number: u64) -> Endpoint {
    let credentials = ca.issue(NodeName::new(role, number)).unwrap();
    Endpoint::bind(&credentials, local()).await.unwrap()
}

async fn server(ca: &CertificateAuthority) -> (Endpoint, Arc<Echo>) {
    let (server, echo) = (endpoint(ca, Role::Meta, 1).await, Arc::<Echo>::default());
    let (serving, service) = (server.clone(), Arc::clone(&echo));
    tokio::spawn(async move { serving.serve(service, CancellationToken::new()).await });
    (server, echo)
}

const META_1: NodeName = NodeName::new(Role::Meta, 1);
const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_requests_at_once_and_an_error() {
    let ca = authority(1);
    let (server, _) = server(&ca).await;
    let client = endpoint(&ca, Role::Client, 7).await;
    let peer = client.peer(META_1, server.local_address());
    let mut calls = Vec::new();
    for n in 0..1000 {
        let peer = peer.clone();
        calls.push(tokio::spawn(async move {
            let word = format!("n{n}");
            peer.call::<_, String>(Lane::Control, &word, &[], 20 * SECOND)
                .await
                .unwrap()
                .0
        }));
    }
    for (n, call) in calls.into_iter().enumerate() {
        assert_eq!(call.await.unwrap(), format!("n{n} from client-7"));
    }
    let error = peer
        .call::<_, String>(Lane::Control, &"fail", &[], 5 * SECOND)
        .await
        .unwrap_err();
    assert!(
        matches!(
            error,
            NetError::Remote(Error {
                code: ErrorCode::NoSpace,
                ..
            })
        ),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unused_connections_are_closed_except_within_a_group() {
    let ca = authority(1);
    let (server, _) = server(&ca).await;
    let idle = endpoint(&ca, Role::Client, 7).await;
    let waiting = endpoint(&ca, Role::Client, 8).await;
    let storage = endpoint(&ca, Role::Storage, 1).await;
    let keys = endpoint(&ca, Role::Keys, 1).await;
    let meta = endpoint(&ca, Role::Meta, 2).await;
    let [idle, waiting, storage, keys, meta] =
        [&idle, &waiting, &storage, &keys, &meta].map(|from| from.peer(META_1, server.local_address()));
    for peer in [&idle, &storage, &keys, &meta] {
        let answer = peer.call::<_, String>(Lane::Control, &"word", &[], 5 * SECOND).await;
        answer.unwrap();
    }
    let answer = waiting
        .call::<_, String>(Lane::Control, &"hang", &[], 12 * SECOND)
        .await;
    // The server has the same deadline, and may report it first.
    assert_eq!(Error::from(answer.unwrap_err()).code, ErrorCode::Timeout);
    assert!(!idle.is_connected() && !storage.is_connected() && !keys.is_connected() && meta.is_connected());
    let answer = idle.call::<_, String>(Lane::Control, &"word", &[], 5 * SECOND).await;
    assert_eq!(answer.unwrap().0, "word from client-7");
}

/// Sends more than a client may have in a server's memory. No payload waits for one that has
/// arrived only in part, and short requests do not wait for long ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_payloads_do_not_hold_each_other_up() {
    let ca = authority(6);
    let (server, _) = server(&ca).await;
    let client = endpoint(&ca, Role::Client, 7).await;
    let peer = client.peer(META_1, server.local_address());
    let payload = Bytes::from(vec![7; MAX_PAYLOAD_SIZE_BYTES]);
    let calls: Vec<_> = (0..48)
        .map(|_| {
            let (peer, payload) = (peer.clone(), payload.clone());
            tokio::spawn(async move {
                peer.call::<_, String>(Lane::Bulk, &"slow", &[payload], 30 * SECOND)
                    .await
                    .unwrap();
            })
        })
        .collect();
    for n in 0..50 {
        let word = format!("n{n}");
        let answer = peer.call::<_, String>(Lane::Bulk, &word, &[], 2 * SECOND).await;
        assert_eq!(answer.unwrap().0, format!("{word} from client-7"));
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let begun = Instant::now();
    for call in calls {
        call.await.unwrap();
    }
    assert!(begun.elapsed() < 10 * SECOND, "{:?}", begun.elapsed());
}

/// Version 100 of the protocol is fictitious. A server that also supports version 99 uses it with
/// older programs, and tells programs that are older still to upgrade.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_newer_program_speaks_with_the_version_before_it() {
    let ca = authority(8);
    let speaking = async |role, number, oldest, newest| {
        let credentials = ca.issue(NodeName::new(role, number)).unwrap();
        let protocols = Protocols { oldest, newest };
        Endpoint::bind_speaking(protocols, &credentials, local(), Incarnation(number))
            .await
            .unwrap()
    };
    let server = speaking(Role::Meta, 1, 99, 100).await;
    let serving = server.clone();
    tokio::spawn(async move { serving.serve(Arc::<Echo>::default(), CancellationToken::new()).await });
    for (client, expected) in [
        ((99, 99), Some(99)),
        ((99, 100), Some(100)),
        ((100, 101), Some(100)),
        ((98, 98), None),
    ] {
        let endpoint = speaking(Role::Client, u64::from(client.1), client.0, client.1).await;
        let peer = endpoint.peer(META_1, server.local_address());
        let answer = peer
            .call::<_, String>(Lane::Control, &"protocol", &[], 5 * SECOND)
            .await;
        if let Some(version) = expected {
            assert!(answer.unwrap().0.starts_with(&format!("protocol {version} ")));
            assert_eq!(peer.protocol(), Some(version));
        } else {
            let error = answer.unwrap_err().to_string();
            let reason = "client-98 speaks protocol 98, meta-1 speaks protocols 99 to 100";
            assert!(error.contains(reason), "{error}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deadlines_hold_and_dropping_cancels_at_the_server() {
    let ca = authority(1);
    let (server, echo) = server(&ca).await;
    let client = endpoint(&ca, Role::Client, 7).await;
    let peer = client.peer(META_1, server.local_address());
    let _ = peer
        .call::<_, String>(Lane::Control, &"hello", &[], 5 * SECOND)
        .await
        .unwrap();
    let error = peer
        .call::<_, String>(Lane::Control, &"hang", &[], SECOND / 5)
        .await
        .unwrap_err();
    let late = matches!(
        error,
        NetError::Timeout { .. }
            | NetError::Remote(Error {
                code: ErrorCode::Timeout,
                ..
            })
    );
    assert!(late, "{error}");
    let call = tokio::spawn(async move { peer.call::<_, String>(Lane::Control, &"hang", &[], 60 * SECOND).await });
    while echo.started.load(Ordering::SeqCst) < 3 {
        tokio::time::sleep(SECOND / 100).await;
    }
    call.abort();
    let start = Instant::now();
    while echo.dropped.load(Ordering::SeqCst) < 2 {
        assert!(start.elapsed() < 5 * SECOND, "the server goes on working for nobody");
        tokio::time::sleep(SECOND / 100).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_are_refused_with_a_reason() {
    let (ours, theirs) = (authority(1), authority(2));
    let (server, echo) = server(&ours).await;
    let foreign = endpoint(&theirs, Role::Client, 7).await;
    let peer = foreign.peer(META_1, server.local_address());
    let error = peer
        .call::<_, String>(Lane::Control, &"hello", &[], 5 * SECOND)
        .await
        .unwrap_err();
    assert!(matches!(error, NetError::Refused { .. }), "{error}");
    assert!(error.to_string().contains("certificate"), "{error}");

    // The right CA, but the server has another name than expected.
    let client = endpoint(&ours, Role::Client, 7).await;
    let wrong = client.peer(NodeName::new(Role::Meta, 2), server.local_address());
    let error = wrong
        .call::<_, String>(Lane::Control, &"hello", &[], 5 * SECOND)
        .await
        .unwrap_err();
    assert!(matches!(error, NetError::Refused { .. }), "{error}");
    assert_eq!(echo.started.load(Ordering::SeqCst), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_caller_learns_whether_it_is_refused_for_good() {
    let ca = authority(1);
    let (server, _) = server(&ca).await;
    for (role, required, expulsions) in [(Role::Client, 0, 0), (Role::Storage, 1, 1), (Role::Keys, 1, 1)] {
        // Its protocol is too old, which an upgrade cures.
        let (credentials, old) = (
            ca.issue(NodeName::new(role, 7)).unwrap(),
            Protocols { oldest: 1, newest: 1 },
        );
        let caller = Endpoint::bind_speaking(old, &credentials, local(), Incarnation(1))
            .await
            .unwrap();
        server.require(caller.name(), dfs_common::CertificateIssue(required));
        let peer = caller.peer(META_1, server.local_address());
        let answer = peer.call::<_, String>(Lane::Control, &"hello", &[], 5 * SECOND).await;
        assert_eq!(Error::from(answer.unwrap_err()).code, ErrorCode::Unauthorized);
        assert_eq!(caller.expulsions(), expulsions, "{role}");
    }
}

#[test]
fn a_dead_peer_fails_what_waits_for_it() {
    let ca = authority(1);
    let runtime = || {
        tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap()
    };
    let (serving, asking) = (runtime(), runtime());
    let (first, echo) = serving.block_on(server(&ca));
    let address = first.local_address();
    let client = asking.block_on(endpoint(&ca, Role::Client, 7));
    let peer = client.peer(META_1, address);
    let waiting = peer.clone();
    let call = asking.spawn(async move {
        waiting
            .call::<_, String>(Lane::Control, &"hang", &[], 60 * SECOND)
            .await
    });
    while echo.started.load(Ordering::SeqCst) < 1 {
        std::thread::sleep(SECOND / 100);
    }
    // The server vanishes without closing its connections, as after kill -9.
    serving.shutdown_background();
    std::mem::forget(first);
    let start = Instant::now();
    let error = asking.block_on(call).unwrap().unwrap_err();
    assert!(matches!(error, NetError::Unreachable { .. }), "{error}");
    assert!(start.elapsed() < 3 * SECOND, "{:?}", start.elapsed());
}

/// A program that looks for free ports occupies each one for a moment.
#[tokio::test]
async fn a_port_that_is_taken_for_a_moment_is_waited_for() {
    let authority = CertificateAuthority::generate(ClusterId([1; 16])).unwrap();
    let credentials = authority.issue(NodeName::new(Role::Storage, 1)).unwrap();
    let taken = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    let error = Endpoint::bind(&credentials, address).await.err().unwrap().to_string();
    assert!(error.contains("in use by another process"), "{error}");
    tokio::spawn(async move {
        tokio::time::sleep(Duration::from_millis(250)).await;
        drop(taken);
    });
    let endpoint = Endpoint::bind(&credentials, address).await.unwrap();
    assert_eq!(endpoint.local_address(), address);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_metadata_servers_post_and_a_broken_line_is_replaced() {
    let ca = authority(1);
    let (server, echo) = server(&ca).await;
    let (colleague, client) = (endpoint(&ca, Role::Meta, 2).await, endpoint(&ca, Role::Client, 1).await);
    let served = async |count| {
        let start = Instant::now();
        while echo.started.load(Ordering::SeqCst) < count {
            assert!(start.elapsed() < 20 * SECOND, "fewer than {count} are served");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let refused = client
        .peer(META_1, server.local_address())
        .post(&"word", SECOND / 4)
        .await;
    assert!(matches!(refused, Err(NetError::Timeout { .. })), "{refused:?}");

    let peer = colleague.peer(META_1, server.local_address());
    for word in ["fail".to_owned(), "hang".to_owned(), "x".repeat(900_000)] {
        peer.post(&word, SECOND).await.unwrap();
    }
    served(3).await;
    // It does not decode, so the server ends the stream.
    peer.post(&(), SECOND).await.unwrap();
    let start = Instant::now();
    while echo.started.load(Ordering::SeqCst) == 3 {
        assert!(start.elapsed() < 20 * SECOND, "the line stays broken");
        let _ = peer.post(&"word", SECOND).await;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
