//! What a machine will run, checked before a token is used or a file is written.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_command::system::process;
use dfs_command::{Failure, Outcome, addresses, config, files, output};
use dfs_common::config::{HostPort, NodeSection};
use dfs_common::location::check_domain_name;
use dfs_common::wire::machines::{DISKS_MAX, FoundStore};
use dfs_common::{NodeName, Role, StorageId};
use dfs_daemon::server::disks;

use super::home::Home;
use crate::args::machines::MachineArgs;
use crate::description;

const DEFAULT_PORT: u16 = 7100;

/// Between the first ports of two roles.
pub(crate) const PORTS_A_ROLE: u16 = 100;

/// Whether a command has got as far as writing files before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Attempt {
    First,
    Repeated,
}

#[derive(Debug)]
pub(crate) struct Setup {
    pub(crate) name: String,
    rack: Option<String>,
    site: Option<String>,
    /// With the port of the metadata server.
    pub(crate) address: HostPort,
    /// By the ports of their nodes. `None`: the store is in the node's own directory.
    pub(crate) disks: BTreeMap<u16, Option<PathBuf>>,
    pub(crate) stores: Vec<FoundStore>,
}

impl Setup {
    /// `toward`: an address on the network of the other machines.
    pub(crate) fn new(arguments: &MachineArgs, home: &Home, toward: SocketAddr, attempt: Attempt) -> Outcome<Self> {
        let servers = home.servers()?;
        // A machine that brings more disks stays what it is.
        let known = servers.first().map(|(_, node)| node);
        let given = |argument: &Option<String>, field: fn(&NodeSection) -> &Option<String>| {
            argument.clone().or_else(|| field(known?).clone())
        };
        let name = given(&arguments.name, |node| &node.machine).unwrap_or_else(dfs_net::machine::host_name);
        check_domain_name(&name)
            .map_err(|error| Failure::usage(format!("{}; choose one with --name", error.detail)))?;
        if let Some(before) = known
            .and_then(|node| node.machine.as_ref())
            .filter(|before| **before != name)
        {
            return Err(Failure::usage(format!(
                "this machine has the name {before} in its cluster; leave out --name"
            )));
        }
        let host = given(&arguments.address, |node| &node.host).or_else(|| Some(known?.listen.ip().to_string()));
        let mut setup = Self {
            name,
            rack: given(&arguments.rack, |node| &node.rack),
            site: given(&arguments.site, |node| &node.site),
            address: own_address(host, arguments.port.unwrap_or(DEFAULT_PORT), toward)?,
            disks: BTreeMap::new(),
            stores: Vec::new(),
        };
        let is_unused = |port: &u16| servers.iter().all(|(_, node)| node.listen.port() != *port);
        let mut free = (setup.port(Role::Storage)..setup.port(Role::Keys)).filter(is_unused);
        for disk in chosen_disks(arguments)? {
            let is_on_it = |(name, node): &&(NodeName, NodeSection)| {
                name.role == Role::Storage && node.data.parent() == Some(disk.as_ref().unwrap_or(&home.of(*name)))
            };
            let port = match servers.iter().find(is_on_it) {
                Some((_, node)) if attempt == Attempt::Repeated => node.listen.port(),
                Some((name, node)) => return Err(in_use(&node.data, *name)),
                None => {
                    let port = free.next().context("this machine has no port left for another disk")?;
                    if let Some(disk) = &disk {
                        setup.stores.extend(store_on(disk, port)?);
                    }
                    port
                }
            };
            setup.disks.insert(port, disk);
        }
        let of_groups = [Role::Meta, Role::Keys].map(|role| setup.port(role));
        for port in setup.disks.keys().copied().chain(of_groups).filter(is_unused) {
            setup.check_port(port)?;
        }
        Ok(setup)
    }

    pub(crate) fn port(&self, role: Role) -> u16 {
        let place = match role {
            Role::Storage => 1,
            Role::Keys => 2,
            _ => 0,
        };
        self.address.address.port() + place * PORTS_A_ROLE
    }

    pub(crate) fn check_port(&self, port: u16) -> Outcome<()> {
        let address = self.address.with_port(port).to_bind();
        let Err(error) = UdpSocket::bind(address) else {
            return Ok(());
        };
        if error.kind() == std::io::ErrorKind::AddrNotAvailable {
            return Err(Failure::usage(format!(
                "{} is no address of this machine; name one with --address",
                address.ip()
            )));
        }
        let why = process::owner_of_udp_port(port).map_or_else(|| error.to_string(), |it| format!("{it} has it"));
        Err(Failure::new(format!(
            "UDP port {port} cannot be used: {why}; choose other ports with --port"
        )))
    }

    /// The settings of the server at this address. The directory of a store is made here, and
    /// only here, so that a server can tell a missing disk from an empty one.
    pub(crate) fn node(&self, home: &Home, name: NodeName, at: &HostPort) -> Outcome<NodeSection> {
        let (mut node, port) = (description::node(name, at, None), at.address.port());
        (node.machine, node.rack, node.site) = (Some(self.name.clone()), self.rack.clone(), self.site.clone());
        node.stand_in = name.role != Role::Storage && port != self.port(name.role);
        if let Some(Some(disk)) = self.disks.get(&port) {
            (node.data, node.data_must_exist) = (disk.join(name.to_string()), true);
            files::make_directory(&node.data)?;
            home.hand_over(&node.data)?;
            fs::File::open(disk)?.sync_all()?;
        }
        Ok(node)
    }
}

fn own_address(host: Option<String>, port: u16, toward: SocketAddr) -> Outcome<HostPort> {
    let found = || dfs_net::machine::address_toward(toward).or_else(|| dfs_net::machine::addresses().first().copied());
    let Some(host) = host.or_else(|| Some(found()?.to_string())) else {
        return Err(Failure::usage(
            "this machine has no address that others could reach; for a cluster on it alone: --address 127.0.0.1",
        ));
    };
    let text = match host.trim().trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => SocketAddr::new(ip, port).to_string(),
        Err(_) if host.contains(':') => {
            return Err(Failure::usage(format!("--address {host}: give the port with --port")));
        }
        Err(_) => format!("{}:{port}", host.trim()),
    };
    addresses::parse(&text).map_err(|why| Failure::usage(format!("--address {host}: {why}")))
}

fn chosen_disks(arguments: &MachineArgs) -> Outcome<Vec<Option<PathBuf>>> {
    if arguments.disks.is_empty() && !arguments.no_disk {
        return Ok(vec![None]);
    } else if arguments.disks.len() > DISKS_MAX {
        return Err(Failure::usage(format!(
            "a machine joins with at most {DISKS_MAX} disks"
        )));
    }
    let (mut chosen, mut devices) = (Vec::new(), BTreeMap::new());
    for given in &arguments.disks {
        let wrong = |why: &str| Failure::usage(format!("--disk {}: {why}", given.display()));
        disks::check_mounted(&std::path::absolute(given)?)?;
        let disk = given.canonicalize().ok().filter(|disk| disk.is_dir());
        let disk =
            disk.ok_or_else(|| wrong("there is no such directory; give the disk a file system, and mount it there"))?;
        if !super::disks::is_plain(&disk) {
            return Err(wrong(
                "the path must be UTF-8, without colons, quotes, backslashes or control characters",
            ));
        } else if chosen.contains(&Some(disk.clone())) {
            return Err(wrong("it is named twice"));
        }
        tempfile::tempfile_in(&disk).map_err(|error| wrong(&format!("it cannot be written: {error}")))?;
        if let Some(other) = devices.insert(fs::metadata(&disk)?.dev(), given) {
            output::complain(&format!(
                "{} and {} are on one file system, whose size will count twice",
                other.display(),
                given.display()
            ));
        }
        chosen.push(Some(disk));
    }
    Ok(chosen)
}

/// The store of an earlier node on a disk. The token decides whether it can be used.
fn store_on(disk: &Path, port: u16) -> Outcome<Option<FoundStore>> {
    let mut found = None;
    for entry in fs::read_dir(disk)?.flatten() {
        let name = config::server_in(&entry.path());
        let Some(name) = name.filter(|_| !files::is_empty(&entry.path()).unwrap_or(false)) else {
            continue;
        };
        match (
            dfs_disk::directory::owner(&entry.path()),
            u32::try_from(name.number).map(StorageId),
        ) {
            (Some((cluster, owner)), Ok(node)) if owner == name && name == node.into() && found.is_none() => {
                found = Some(FoundStore { port, cluster, node });
            }
            _ => return Err(in_use(&entry.path(), name)),
        }
    }
    Ok(found)
}

fn in_use(data: &Path, name: NodeName) -> Failure {
    Failure::usage(format!(
        "{} has the store of {name}; name another --disk, or if the cluster has removed that node, delete its directories",
        data.display()
    ))
}
