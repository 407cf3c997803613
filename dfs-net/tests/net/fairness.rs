//! How long one client waits while another sends as many requests as it can.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::wire::Lane;
use dfs_common::{ClusterId, Error, NodeName, Role, codec};
use dfs_crypto::CertificateAuthority;
use dfs_net::{CancellationToken, Endpoint, Incoming, Outgoing, Service};

/// Keeps a processor busy for a while, as a lookup does.
struct Busy;

const WORK: Duration = Duration::from_micros(100);

impl Service for Busy {
    type Request = bool;

    async fn call(&self, _: Incoming<bool>) -> Result<Outgoing, Error> {
        let begun = Instant::now();
        while begun.elapsed() < WORK {
            std::hint::spin_loop();
        }
        Ok(Outgoing {
            header: codec::encode(&true)?,
            payload: Vec::new(),
        })
    }
}

const SERVER: NodeName = NodeName::new(Role::Meta, 1);

/// Sends `requests` requests as `client`, `at_once` at a time, and returns the median of their
/// times.
async fn ask(ca: &CertificateAuthority, server: SocketAddr, client: u64, requests: usize, at_once: usize) -> Duration {
    let endpoint = Endpoint::client(&ca.issue(NodeName::new(Role::Client, client)).unwrap())
        .await
        .unwrap();
    let peer = endpoint.peer(SERVER, server);
    let askers = (0..at_once).map(|_| {
        let peer = peer.clone();
        tokio::spawn(async move {
            let mut took = Vec::new();
            for _ in 0..requests / at_once {
                let begun = Instant::now();
                let answer = peer.call::<_, bool>(Lane::Control, &true, &[], Duration::from_secs(30));
                assert!(answer.await.unwrap().0);
                took.push(begun.elapsed());
            }
            took
        })
    });
    let mut took = Vec::new();
    for asker in askers.collect::<Vec<_>>() {
        took.append(&mut asker.await.unwrap());
    }
    took.sort_unstable();
    took[took.len() / 2]
}

#[tokio::test]
async fn one_request_does_not_wait_for_hundreds_of_another_client() {
    let ca = Arc::new(CertificateAuthority::generate(ClusterId([1; 16])).unwrap());
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let credentials = ca.issue(SERVER).unwrap();
    let bind = runtime.spawn(async move { Endpoint::bind(&credentials, SocketAddr::from(([127, 0, 0, 1], 0))).await });
    let endpoint = bind.await.unwrap().unwrap();
    let server = endpoint.local_address();
    runtime.spawn(async move { endpoint.serve(Arc::new(Busy), CancellationToken::new()).await });

    let greedy = tokio::spawn({
        let ca = Arc::clone(&ca);
        async move { ask(&ca, server, 1, 256 * 100, 256).await }
    });
    tokio::time::sleep(Duration::from_millis(500)).await;
    let modest = ask(&ca, server, 2, 50, 1).await;
    assert!(!greedy.is_finished(), "the server was busy all the time");
    let greedy = greedy.await.unwrap();
    assert!(modest * 4 < greedy, "modest: {modest:?}, greedy: {greedy:?}");
    runtime.shutdown_background();
}
