//! The machine that this process runs on: its name and its addresses.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use dfs_common::config::NodeSection;
use dfs_common::location::{ADDRESSES_MAX, MachineReport};
use dfs_common::{CertificateIssue, Location};
use nix::net::if_::InterfaceFlags;

#[must_use]
pub fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
}

/// Those that other machines may reach, IPv4 first.
#[must_use]
pub fn addresses() -> Vec<IpAddr> {
    let interfaces = nix::ifaddrs::getifaddrs().into_iter().flatten();
    let all = interfaces
        .filter(|it| it.flags.contains(InterfaceFlags::IFF_UP))
        .filter_map(|it| {
            let address = it.address?;
            let v4 = address
                .as_sockaddr_in()
                .map(nix::sys::socket::SockaddrIn::ip)
                .filter(|ip| !ip.is_link_local());
            let v6 = address
                .as_sockaddr_in6()
                .map(nix::sys::socket::SockaddrIn6::ip)
                .filter(|ip| !ip.is_unicast_link_local());
            v4.map(IpAddr::from).or(v6.map(IpAddr::from))
        });
    let mut all: Vec<_> = all.filter(|ip| !ip.is_loopback()).collect();
    all.sort_by_key(IpAddr::is_ipv6);
    all
}

/// The address from which this machine reaches that one. Nothing is sent.
#[must_use]
pub fn address_toward(other: SocketAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(crate::transport::any_address_like(other)).ok()?;
    socket.connect(other).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// What a server with this configuration tells the metadata leader.
#[must_use]
pub fn report(node: Option<&NodeSection>, issue: CertificateIssue) -> MachineReport {
    let named = node.and_then(|node| node.machine.clone());
    MachineReport {
        addresses: named
            .is_none()
            .then(|| addresses().into_iter().take(ADDRESSES_MAX).collect()),
        location: Location {
            machine: named.unwrap_or_else(host_name),
            rack: node.and_then(|node| node.rack.clone()),
            site: node.and_then(|node| node.site.clone()),
            host: node.and_then(|node| node.host.clone()),
        },
        issue,
    }
}
