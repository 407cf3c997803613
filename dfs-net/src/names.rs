//! Host names of servers. Certificates decide who a server is, so a name may resolve to anything
//! without harm. It is resolved again whenever its server cannot be reached.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use dfs_common::NodeName;
use dfs_common::config::{ClusterConfig, HostPort};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::{info, warn};

use crate::machine;

/// A process starts after this time without the names that have no answer yet.
const PATIENCE: Duration = Duration::from_secs(2);

/// Between two questions for one name.
const PAUSE: Duration = Duration::from_secs(1);

/// The addresses at which other machines reach a host, IPv4 first. It may block.
///
/// # Errors
/// If there is none.
pub fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let mut found: Vec<_> = (host, port).to_socket_addrs()?.collect();
    // Debian and others map a machine's own name to a loopback address.
    let label = |name: &str| name.split('.').next().map(str::to_lowercase);
    if found.iter().any(|it| it.ip().is_loopback())
        && host != "localhost"
        && label(host) == label(&machine::host_name())
    {
        let (real, own): (Vec<_>, _) = (
            found
                .iter()
                .map(SocketAddr::ip)
                .filter(|ip| !ip.is_loopback())
                .collect(),
            machine::addresses(),
        );
        if let Some(better) = [real, own].into_iter().find(|ips| !ips.is_empty()) {
            found = better.into_iter().map(|ip| SocketAddr::new(ip, port)).collect();
        }
    }
    found.sort_by_key(SocketAddr::is_ipv6);
    if found.is_empty() {
        return Err(io::ErrorKind::NotFound.into());
    }
    Ok(found)
}

/// The first of these addresses in the family of `like`, or else the first.
#[must_use]
pub fn choose(found: &[SocketAddr], like: Option<IpAddr>) -> Option<SocketAddr> {
    let is_alike = |it: &&SocketAddr| like.is_some_and(|like| like.is_ipv6() == it.is_ipv6());
    found.iter().find(is_alike).or(found.first()).copied()
}

/// Gives the servers that have only a name their addresses, as far as those are found in time.
pub fn resolve_all(config: &mut ClusterConfig) {
    let (open, numeric): (Vec<_>, Vec<_>) = config.servers().partition(|(_, at)| at.address.ip().is_unspecified());
    let like = config
        .node
        .as_ref()
        .map(|node| node.listen)
        .or(numeric.first().map(|(_, at)| at.address));
    let (sender, answers) = mpsc::sync_channel(open.len());
    for (name, HostPort { address, host }) in open {
        let (Some(host), sender) = (host, sender.clone()) else {
            continue;
        };
        // A resolver cannot be interrupted, so a thread that waits in vain is left behind.
        let _ = std::thread::Builder::new().spawn(move || sender.send((name, resolve(&host, address.port()), host)));
    }
    drop(sender);
    let until = std::time::Instant::now() + PATIENCE;
    while let Ok((name, found, host)) = answers.recv_timeout(until.saturating_duration_since(std::time::Instant::now()))
    {
        if let Some(address) = found.ok().and_then(|found| choose(&found, like.map(|it| it.ip()))) {
            config.set_address(name, HostPort::new(address, Some(host)));
        }
    }
}

/// Where a peer is called: at the address that it was given, or at one that its name has.
#[derive(Debug)]
pub(crate) struct Whereabouts {
    given: SocketAddr,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    present: SocketAddr,
    /// `None` while a question is under way.
    not_before: Option<Instant>,
    is_unresolved: bool,
}

impl Whereabouts {
    pub(crate) fn new(given: SocketAddr) -> Arc<Self> {
        let state = State {
            present: given,
            not_before: Some(Instant::now()),
            is_unresolved: false,
        };
        Arc::new(Self {
            given,
            state: Mutex::new(state),
        })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.state.lock().present
    }

    /// The name was that of the server's last machine.
    pub(crate) fn forget_name(&self) {
        if !self.given.ip().is_unspecified() {
            self.state.lock().present = self.given;
        }
    }

    /// Resolves the name in the background, and goes on to the next address that `socket` can
    /// reach.
    pub(crate) fn failed(self: &Arc<Self>, (server, host): (NodeName, String), socket: IpAddr) {
        if self
            .state
            .lock()
            .not_before
            .take_if(|at| *at <= Instant::now())
            .is_none()
        {
            return;
        }
        let this = Arc::clone(self);
        let _ = std::thread::Builder::new().spawn(move || {
            let found = resolve(&host, this.given.port());
            let mut state = this.state.lock();
            state.not_before = Some(Instant::now() + PAUSE);
            let was_unresolved = std::mem::replace(&mut state.is_unresolved, found.is_err());
            let mut found = match found {
                Ok(found) => found,
                Err(_) if was_unresolved => return,
                Err(error) => {
                    return warn!(%error, "{server}'s name {host} does not resolve; its last address stays in use");
                }
            };
            // The name may be the one that is out of date.
            if !found.contains(&this.given) && !this.given.ip().is_unspecified() {
                found.push(this.given);
            }
            found.retain(|it| it.is_ipv6() == socket.is_ipv6() || (socket.is_ipv6() && socket.is_unspecified()));
            let after = found.iter().position(|it| *it == state.present).map_or(0, |at| at + 1);
            if let Some(&next) = found
                .get(after)
                .or(found.first())
                .filter(|next| **next != state.present)
            {
                info!("{server} ({host}) is tried at {next}");
                state.present = next;
            }
        });
    }
}
