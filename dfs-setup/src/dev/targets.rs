//! Addresses at which the processes of a development cluster export their metrics, and the file in
//! which Prometheus finds them.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};

use anyhow::Context;
use serde::Serialize;

use super::ports;

/// An element of a file for Prometheus' `file_sd_configs`.
#[derive(Debug, Serialize)]
pub(crate) struct Target {
    pub(crate) targets: [SocketAddr; 1],
    pub(crate) labels: Labels,
}

#[derive(Debug, Serialize)]
pub(crate) struct Labels {
    pub(crate) cluster: String,
    pub(crate) node: String,
    pub(crate) role: String,
}

/// Assigns an address to each of these processes, which are about to start. A process keeps the
/// address that it had, unless another program has taken the port. The servers of the cluster need
/// their own ports for TCP too.
pub(crate) fn assign(
    addresses: &mut BTreeMap<String, SocketAddr>,
    names: &[String],
    servers: &[SocketAddr],
) -> anyhow::Result<()> {
    let is_taken = |name: &String, address: &SocketAddr| {
        names.contains(name) && (servers.contains(address) || TcpListener::bind(address).is_err())
    };
    addresses.retain(|name, address| !is_taken(name, address));
    let new: Vec<_> = names.iter().filter(|name| !addresses.contains_key(*name)).collect();
    let free = ports::free(new.len(), servers).context("no free port on 127.0.0.1 for metrics")?;
    addresses.extend(new.into_iter().cloned().zip(free));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_keeps_its_address_while_it_is_free() {
        let names = ["meta-1", "mount"].map(str::to_owned);
        let mut addresses = BTreeMap::new();
        assign(&mut addresses, &names, &[]).unwrap();
        let first = addresses.clone();
        let _taken = TcpListener::bind(first["mount"]).unwrap();
        assign(&mut addresses, &names[..1], &[]).unwrap();
        assert_eq!(addresses, first, "the mount is not about to start");
        assign(&mut addresses, &names, &[]).unwrap();
        assert_eq!(addresses["meta-1"], first["meta-1"]);
        assert_ne!(addresses["mount"], first["mount"]);
        assign(&mut addresses, &names, &[first["meta-1"]]).unwrap();
        assert_ne!(addresses["meta-1"], first["meta-1"], "a server listens there");
    }
}
