//! The addresses of servers as people type them, and whether servers can reach each other there.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use dfs_common::NodeName;
use dfs_common::config::{ClusterConfig, HostPort};
use dfs_net::names;

use crate::failure::{Failure, Outcome};
use crate::output;

/// `HOST:PORT`. A host name is kept, and must resolve now.
pub fn parse(text: &str) -> Result<HostPort, String> {
    let mut at: HostPort = text.trim().parse().map_err(|error: dfs_common::Error| error.detail)?;
    if let Some(host) = &at.host {
        let found = names::resolve(host, at.address.port()).ok();
        let found = found.and_then(|found| names::choose(&found, None));
        at.address = found.ok_or_else(|| format!("the name {host} does not resolve on this machine"))?;
    }
    // Its server must not listen on all addresses, as that of another name does.
    at.host.take_if(|host| host == "localhost");
    let ip = at.address.ip();
    if at.address.port() == 0 {
        return Err("the port is 0".into());
    } else if ip.is_unspecified() || ip.is_multicast() {
        return Err(format!(
            "nobody can call a server at {ip}; name the address of its machine"
        ));
    }
    Ok(at)
}

/// Checks that the servers of one cluster can reach each other.
pub fn check_together(servers: impl IntoIterator<Item = (NodeName, SocketAddr)>) -> Outcome<()> {
    let mut all = BTreeMap::new();
    for (name, address) in servers.into_iter().filter(|(_, at)| !at.ip().is_unspecified()) {
        if let Some(other) = all.insert(address, name) {
            return Err(Failure::usage(format!(
                "{other} and {name} have the same address, {address}; each needs its own"
            )));
        }
    }
    let one_of_each = |is: fn(&SocketAddr) -> bool| {
        all.iter()
            .find(|(at, _)| is(at))
            .zip(all.iter().find(|(at, _)| !is(at)))
    };
    if let Some(((four, one), (six, other))) = one_of_each(SocketAddr::is_ipv4) {
        return Err(mixed((*one, *four), (*other, *six)));
    }
    if let Some(((local, one), _)) = one_of_each(|at| at.ip().is_loopback()) {
        output::complain(&format!(
            "servers on other machines cannot reach {one} at {local}, a loopback address"
        ));
    }
    Ok(())
}

/// Checks that a server which listens there can call those in its configuration. It calls from that
/// socket.
pub fn check_reach(config: &ClusterConfig, own: (NodeName, SocketAddr)) -> Outcome<()> {
    let is_dual = own.1.is_ipv6() && own.1.ip().is_unspecified();
    let mut others = config
        .servers()
        .filter(|(name, at)| *name != own.0 && at.host.is_none());
    match others.find(|(_, at)| at.address.is_ipv6() != own.1.is_ipv6()) {
        Some((name, at)) if !is_dual => Err(mixed(own, (name, at.address))),
        _ => Ok(()),
    }
}

fn mixed((one, here): (NodeName, SocketAddr), (other, there): (NodeName, SocketAddr)) -> Failure {
    Failure::usage(format!(
        "{one} at {here} and {other} at {there} cannot reach each other; the servers of a cluster use either IPv4 or IPv6"
    ))
}

/// A node to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: u64,
    pub address: HostPort,
}

/// Like [`parse`], for a name that may resolve only later.
pub fn parse_unresolved(text: &str) -> Result<HostPort, String> {
    let named = text
        .trim()
        .parse()
        .ok()
        .filter(|at: &HostPort| at.host.as_ref().is_some_and(|it| it != "localhost"));
    named
        .filter(|at| at.address.port() != 0)
        .map_or_else(|| parse(text), Ok)
}

pub type AddressParser = fn(&str) -> Result<HostPort, String>;

pub fn parse_member(text: &str) -> Outcome<Member> {
    parse_member_with(text, parse)
}

pub fn parse_member_with(text: &str, parse: AddressParser) -> Outcome<Member> {
    let wrong = |why: &str| Failure::usage(format!("{text:?} is not ID=HOST:PORT, such as 1=10.0.0.1:7100: {why}"));
    let (id, address) = text.split_once('=').ok_or_else(|| wrong("no ="))?;
    let id: u64 = id.parse().map_err(|_| wrong("the id is not a number"))?;
    if id == 0 {
        return Err(wrong("ids start at 1"));
    }
    let address = parse(address).map_err(|why| wrong(&why))?;
    Ok(Member { id, address })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_that_can_be_called_are_accepted() {
        assert_eq!(parse(" [fd00::1]:7100").unwrap().to_string(), "[fd00::1]:7100");
        assert!(parse("localhost:7100").unwrap().to_bind().ip().is_loopback());
        for wrong in [
            "0.0.0.0:7100",
            "[::]:7100",
            "10.0.0.1:0",
            "10.0.0.1",
            "10.0.0.256:1",
            "a b:1",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn families_do_not_mix() {
        let check = |addresses: [&str; 2]| {
            let names = ["meta-1", "storage-1"].map(|name| name.parse().unwrap());
            check_together(names.into_iter().zip(addresses.map(|at| at.parse().unwrap()))).map_err(|it| it.line())
        };
        assert_eq!(check(["[::1]:1", "[::1]:2"]), Ok(()));
        assert!(
            check(["[fd00::1]:1", "10.0.0.1:1"])
                .unwrap_err()
                .contains("IPv4 or IPv6")
        );
        assert!(
            check(["10.0.0.1:1", "10.0.0.1:1"])
                .unwrap_err()
                .contains("same address")
        );
    }
}
