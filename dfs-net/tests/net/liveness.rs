//! Which observations count as the death of a process, and which do not.
#![allow(clippy::fn_params_excessive_bools, reason = "rules for the product")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use dfs_common::wire::Lane;
use dfs_common::{ClusterId, Error, Incarnation, NodeName, Role, codec};
use dfs_crypto::CertificateAuthority;
use dfs_net::{CancellationToken, Endpoint, Incoming, NetError, Outgoing, Peer, Service};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// Answers at once, or never.
struct Echo;

impl Service for Echo {
    type Request = bool;

    async fn call(&self, request: Incoming<bool>) -> Result<Outgoing, Error> {
        if request.request {
            std::future::pending::<()>().await;
        }
        Ok(Outgoing {
            header: codec::encode(&true)?,
            payload: Vec::new(),
        })
    }
}

const SERVER: NodeName = NodeName::new(Role::Storage, 1);
const LONG: Duration = Duration::from_secs(10);

fn authority() -> CertificateAuthority {
    CertificateAuthority::generate(ClusterId([1; 16])).unwrap()
}

fn any_port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

/// A process in its own runtime. Dropping the runtime closes its sockets in no particular order, as
/// a kernel does.
struct Process {
    runtime: Option<tokio::runtime::Runtime>,
    address: SocketAddr,
    id: Incarnation,
    endpoint: Option<Endpoint>,
}

impl Process {
    fn start(ca: &CertificateAuthority, address: SocketAddr) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let credentials = ca.issue(SERVER).unwrap();
        // The port of a process that has just been killed may stay in use for a moment.
        let bind = async {
            let end = Instant::now() + LONG;
            loop {
                match Endpoint::bind(&credentials, address).await {
                    Ok(endpoint) => break endpoint,
                    Err(error) => assert!(Instant::now() < end, "{error}"),
                }
                sleep(Duration::from_millis(5)).await;
            }
        };
        let endpoint = std::thread::scope(|scope| scope.spawn(|| runtime.block_on(bind)).join().unwrap());
        let (address, id, serving) = (endpoint.local_address(), endpoint.incarnation(), endpoint.clone());
        runtime.spawn(async move { serving.serve(Arc::new(Echo), CancellationToken::new()).await });
        Self {
            runtime: Some(runtime),
            address,
            id,
            endpoint: Some(endpoint),
        }
    }

    fn kill(&mut self) {
        self.endpoint = None;
        self.runtime.take().unwrap().shutdown_background();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.runtime.is_some() {
            self.kill();
        }
    }
}

async fn caller(ca: &CertificateAuthority, of: SocketAddr) -> (Endpoint, Peer) {
    let endpoint = Endpoint::client(&ca.issue(NodeName::new(Role::Client, 1)).unwrap())
        .await
        .unwrap();
    let peer = endpoint.peer(SERVER, of);
    (endpoint, peer)
}

async fn ask(peer: &Peer, hang: bool) -> Result<bool, NetError> {
    peer.call(Lane::Control, &hang, &[], LONG)
        .await
        .map(|(answer, _)| answer)
}

fn watch(peer: &Peer, process: Option<Incarnation>) -> JoinHandle<()> {
    let peer = peer.clone();
    tokio::spawn(async move { peer.death(process).await })
}

async fn within(limit: Duration, watched: JoinHandle<()>) -> bool {
    timeout(limit, watched).await.is_ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_end_is_noticed_at_once_and_ends_requests_under_way() {
    let ca = authority();
    let mut process = Process::start(&ca, any_port());
    let (_endpoint, peer) = caller(&ca, process.address).await;
    assert!(ask(&peer, false).await.unwrap());
    let watched = [watch(&peer, None), watch(&peer, Some(process.id))];
    let hanging = tokio::spawn({
        let peer = peer.clone();
        async move { ask(&peer, true).await }
    });
    sleep(Duration::from_millis(200)).await;
    assert!(watched.iter().all(|watch| !watch.is_finished()));
    let killed = Instant::now();
    process.kill();
    assert!(hanging.await.unwrap().is_err());
    for watch in watched {
        assert!(within(Duration::from_secs(1), watch).await);
    }
    // Silence alone would take 700 ms.
    assert!(killed.elapsed() < Duration::from_millis(500), "{:?}", killed.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_endpoint_is_dead_although_its_process_stays() {
    let ca = authority();
    let address = TcpListener::bind(any_port()).unwrap().local_addr().unwrap();
    let server = Endpoint::bind(&ca.issue(SERVER).unwrap(), address).await.unwrap();
    let stop = CancellationToken::new();
    tokio::spawn({
        let (server, stop) = (server.clone(), stop.clone());
        async move { server.serve(Arc::new(Echo), stop).await }
    });
    let (_endpoint, peer) = caller(&ca, address).await;
    assert!(ask(&peer, false).await.unwrap());
    let watched = watch(&peer, None);
    sleep(Duration::from_millis(200)).await;
    assert!(!watched.is_finished());
    stop.cancel();
    server.close().await;
    assert!(within(LONG, watched).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_process_in_its_place_is_its_death() {
    let ca = authority();
    // Only the answer on TCP shows that the process is another, so the port must be free there.
    let address = TcpListener::bind(any_port()).unwrap().local_addr().unwrap();
    let mut first = Process::start(&ca, address);
    let (_endpoint, peer) = caller(&ca, first.address).await;
    assert!(ask(&peer, false).await.unwrap());
    let watched = watch(&peer, None);
    sleep(Duration::from_millis(200)).await;
    first.kill();
    let second = Process::start(&ca, first.address);
    assert!(within(LONG, watched).await);
    assert!(within(LONG, watch(&peer, Some(first.id))).await);
    let well = watch(&peer, Some(second.id));
    sleep(Duration::from_millis(300)).await;
    assert!(!well.is_finished());
    assert!(ask(&peer, false).await.unwrap());
}

/// A program that has the port for TCP, sends the greeting of older versions, and closes the
/// connection.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stranger_at_the_port_can_not_say_that_a_process_is_dead() {
    let ca = authority();
    // A port that is free for both UDP and TCP.
    let stranger = TcpListener::bind(any_port()).unwrap();
    let address = stranger.local_addr().unwrap();
    let process = Process::start(&ca, address);
    let endpoint = process.endpoint.clone().unwrap();
    stranger.set_nonblocking(true).unwrap();
    let stop = CancellationToken::new();
    let forging = std::thread::spawn({
        let stop = stop.clone();
        move || {
            let mut forged = 0_u64;
            while !stop.is_cancelled() {
                if let Ok((mut stream, _)) = stranger.accept() {
                    forged += 1;
                    let _ = stream.write_all(&forged.to_le_bytes().repeat(2));
                    let _ = stream.set_read_timeout(Some(Duration::from_millis(100)));
                    let _ = stream.read(&mut [0; 64]);
                    let _ = stream.write_all(&[0; 32]);
                }
                std::thread::sleep(Duration::from_millis(1));
            }
            forged
        }
    });
    let (_endpoint, peer) = caller(&ca, address).await;
    let watched = [watch(&peer, None), watch(&peer, Some(process.id))];
    let until = Instant::now() + Duration::from_secs(2);
    while Instant::now() < until {
        assert!(ask(&peer, false).await.unwrap());
        sleep(Duration::from_millis(20)).await;
    }
    assert!(watched.iter().all(|watch| !watch.is_finished()));
    assert!(endpoint.is_port_taken());
    stop.cancel();
    assert!(forging.join().unwrap() > 2, "nobody asked at that port");
    // The port now refuses connections, and is soon taken again. The process is alive all the time.
    sleep(Duration::from_millis(1_500)).await;
    assert!(!endpoint.is_port_taken());
    assert!(watched.iter().all(|watch| !watch.is_finished()));
}

/// Opens far more connections than the process accepts, and sends too little on them. (The kernel
/// keeps connections on which nothing arrives.)
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_strangers_keep_nobody_from_watching() {
    let ca = authority();
    let mut process = Process::start(&ca, any_port());
    let (_endpoint, peer) = caller(&ca, process.address).await;
    assert!(ask(&peer, false).await.unwrap());
    let mut idle = Vec::new();
    for _ in 0..400 {
        let mut stream = TcpStream::connect(process.address).unwrap();
        // The process may have closed it already.
        let _ = stream.write_all(&[0]);
        idle.push(stream);
    }
    let watched = watch(&peer, None);
    sleep(Duration::from_millis(500)).await;
    let mut open = 0;
    for stream in &mut idle {
        stream.set_read_timeout(Some(Duration::from_millis(1))).unwrap();
        let read = stream.read(&mut [0; 64]);
        open += usize::from(matches!(&read, Err(error) if error.kind() == std::io::ErrorKind::WouldBlock));
    }
    assert!(open <= 64, "{open} strangers are let wait");
    let killed = Instant::now();
    process.kill();
    assert!(within(Duration::from_secs(1), watched).await);
    assert!(killed.elapsed() < Duration::from_millis(500), "{:?}", killed.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_was_never_there_is_not_dead() {
    let ca = authority();
    let unused = TcpListener::bind(any_port()).unwrap().local_addr().unwrap();
    let (_endpoint, peer) = caller(&ca, unused).await;
    assert!(!within(Duration::from_secs(1), watch(&peer, Some(Incarnation(1)))).await);
}
