//! Further sockets for the bulk connections of a client.
//!
//! One task receives all packets of a socket, and so would limit a mount to what one core can copy.
//! With several workers, bulk connections therefore take turns among as many sockets. Servers keep
//! their one port: a storage node serves one disk, which is slower than that task.

use std::net::{IpAddr, SocketAddr};

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::runtime::InlineRuntime;
use crate::transport;

/// For a whole process. A gateway with more sessions than fit has many sockets anyway.
static PLACES: Semaphore = Semaphore::const_new(32);

#[derive(Debug)]
pub(crate) struct Outlets {
    ip: IpAddr,
    most: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    open: Vec<(quinn::Endpoint, SemaphorePermit<'static>)>,
    is_closed: bool,
}

impl Outlets {
    /// They are opened when they are needed.
    pub(crate) fn new(ip: IpAddr, most: usize) -> Self {
        let state = Mutex::default();
        Self { ip, most, state }
    }

    /// The one with the fewest connections. `None`: the main socket has to do.
    pub(crate) fn choose(&self) -> Option<quinn::Endpoint> {
        let mut state = self.state.lock();
        let is_used = |(quic, _): &(quinn::Endpoint, _)| quic.open_connections() > 0;
        if !state.is_closed && state.open.len() < self.most && state.open.iter().all(is_used) {
            state.open.extend(self.open());
        }
        let all = state.open.iter().map(|(quic, _)| quic);
        all.min_by_key(|quic| quic.open_connections()).cloned()
    }

    fn open(&self) -> Option<(quinn::Endpoint, SemaphorePermit<'static>)> {
        let place = PLACES.try_acquire().ok()?;
        let opened = std::net::UdpSocket::bind(SocketAddr::new(self.ip, 0)).and_then(|socket| {
            transport::enlarge_buffers(&socket);
            let (runtime, socket) = InlineRuntime::with_socket(socket)?;
            quinn::Endpoint::new_with_abstract_socket(transport::endpoint_config(), None, socket, runtime)
        });
        let quic = opened.inspect_err(|error| tracing::debug!(%error, "no further socket"));
        Some((quic.ok()?, place))
    }

    /// Returns all, for the caller to close. No more are opened.
    pub(crate) fn take(&self) -> Vec<quinn::Endpoint> {
        let mut state = self.state.lock();
        state.is_closed = true;
        state.open.drain(..).map(|(quic, _)| quic).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use dfs_common::wire::Lane;
    use dfs_common::{ClusterId, NodeName, Role};
    use dfs_crypto::CertificateAuthority;
    use tokio::net::UdpSocket;

    use crate::Endpoint;

    /// The ports from which a process of this role calls six servers.
    async fn ports(role: Role, lane: Lane) -> BTreeSet<u16> {
        let authority = CertificateAuthority::generate(ClusterId([1; 16])).unwrap();
        let credentials = authority.issue(NodeName::new(role, 9)).unwrap();
        let caller = Endpoint::bind(&credentials, ([127, 0, 0, 1], 0).into()).await.unwrap();
        let mut ports = BTreeSet::new();
        for number in 1..=6 {
            let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let peer = caller.peer(NodeName::new(Role::Storage, number), server.local_addr().unwrap());
            let mut packet = [0; 1];
            tokio::select! {
                failed = peer.call::<_, ()>(lane, &(), &[], Duration::from_secs(30)) => panic!("{failed:?}"),
                received = server.recv_from(&mut packet) => ports.insert(received.unwrap().1.port()),
            };
        }
        caller.close().await;
        ports.remove(&caller.local_address().port());
        ports
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 3)]
    async fn bulk_connections_of_a_client_get_a_socket_for_each_worker() {
        assert_eq!(ports(Role::Client, Lane::Bulk).await.len(), 3);
        assert_eq!(ports(Role::Client, Lane::Control).await.len(), 0);
        assert_eq!(ports(Role::Storage, Lane::Bulk).await.len(), 0);
    }

    #[tokio::test]
    async fn one_worker_needs_one_socket() {
        assert_eq!(ports(Role::Client, Lane::Bulk).await.len(), 0);
    }
}
