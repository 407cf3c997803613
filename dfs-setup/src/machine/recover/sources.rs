//! Where a recovery gets the metadata, the keys and the authority.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use dfs_command::{ClusterFile, Failure, Outcome, block_on, config, files};
use dfs_common::config::NodeSection;
use dfs_common::level::majority;
use dfs_common::wire::members::Revoked;
use dfs_common::{NodeName, Role};
use dfs_crypto::CertificateAuthority;

use super::super::home::Home;
use crate::args::machines::RecoverArgs;
use crate::keys::restore::OpenBackup;
use crate::writer;

/// This machine's own server of a group.
pub(crate) fn own_server(home: &Home, role: Role) -> Outcome<Option<(NodeName, NodeSection)>> {
    let group = home.servers()?.into_iter().filter(|(name, _)| name.role == role);
    Ok(group.min_by_key(|(_, node)| node.stand_in))
}

pub(crate) fn needless() -> Failure {
    Failure::new(
        "a majority of the metadata servers is there, so nothing needs to be recovered. Start those that are stopped \
         (dfs machine start), and replace a lost machine with dfs machine replace. If one of them has lost its data, \
         stop it and run this again",
    )
}

/// The metadata server that the cluster goes on from.
pub(crate) struct Survivor {
    pub(crate) name: NodeName,
    pub(crate) node: NodeSection,
    pub(crate) loaded: ClusterFile,
    /// All servers that have a directory on this machine.
    pub(crate) local: BTreeSet<NodeName>,
}

impl Survivor {
    pub(crate) fn find(home: &Home) -> Outcome<Self> {
        let (name, node) = own_server(home, Role::Meta)?.ok_or_else(|| {
            Failure::new(
                "this machine has no metadata server; run this on one that has. If none is left, restore a backup",
            )
        })?;
        let loaded = config::read(&home.file_of(name))?;
        // A stand-in keeps its directory for a moment after it has been replaced.
        let addresses: BTreeMap<_, _> = loaded.config.servers().collect();
        let ip_of = |server: NodeName| addresses.get(&server).map(|at| at.address.ip());
        let local = home.servers()?.into_iter().map(|(name, _)| name);
        let local = local
            .filter(|&it| it.role != Role::Meta || ip_of(it) == ip_of(name))
            .collect();
        Ok(Self {
            name,
            node,
            loaded,
            local,
        })
    }

    /// A server that has moved away or was removed leaves its directory behind.
    pub(crate) fn forget_departed(&mut self, home: &Home, issues: &Revoked) -> Outcome<()> {
        for (name, node) in home.servers()? {
            let issue = config::read(&home.file_of(name))
                .and_then(|it| it.credentials())
                .map(|it| it.issue());
            if !(node.data.exists() && issue.is_ok_and(|issue| Some(&issue) >= issues.get(&name))) {
                self.local.remove(&name);
            }
        }
        if !self.local.contains(&self.name) {
            return Err(Failure::new(format!(
                "{} was replaced, so its metadata is old; run this on another machine",
                self.name
            )));
        }
        Ok(())
    }

    /// Those of the servers that are on this machine, or answer.
    pub(crate) fn present(&self, servers: impl Iterator<Item = (NodeName, SocketAddr)>) -> Outcome<BTreeSet<NodeName>> {
        let others = servers.filter(|(name, _)| !self.local.contains(name)).collect();
        let (config, credentials) = (&self.loaded.config, self.loaded.credentials()?);
        let roll = block_on(async { Ok(dfs_client::members::call_roll(config, &credentials, others).await?) })?;
        if roll.is_expelled {
            return Err(Failure::new(format!(
                "the cluster goes on elsewhere, and has replaced {}; see dfs health on another machine",
                self.name
            )));
        }
        Ok(&roll.answered | &self.local)
    }

    pub(crate) fn is_majority(&self, present: &BTreeSet<NodeName>) -> bool {
        present.iter().filter(|it| it.role == Role::Meta).count() >= majority(self.loaded.config.meta.len())
    }

    pub(crate) fn has_majority(&self) -> Outcome<bool> {
        let group = self.loaded.config.meta_addresses().map(|(id, at)| (id.into(), at));
        Ok(self.is_majority(&self.present(group)?))
    }
}

pub(crate) enum KeySource {
    /// The cluster has no key servers.
    Clients,
    Server(NodeName),
    Backup(Box<OpenBackup>),
}

pub(crate) struct Keys {
    pub(crate) source: KeySource,
    pub(crate) authority: CertificateAuthority,
}

impl Keys {
    pub(crate) fn find(home: &Home, survivor: &Survivor, arguments: &RecoverArgs) -> Outcome<Self> {
        let has_master = |node: &NodeSection| files::is_empty(&node.data.join("masters")).is_ok_and(|empty| !empty);
        let server =
            own_server(home, Role::Keys)?.filter(|(name, node)| survivor.local.contains(name) && has_master(node));
        let (authority, source) = match (server, &arguments.key_backup) {
            _ if survivor.loaded.config.keys.is_empty() => (writer::authority(&home.directory)?, KeySource::Clients),
            (Some((name, _)), None) => {
                let credentials = config::read(&home.file_of(name))?.config.credentials;
                (CertificateAuthority::load(&credentials)?, KeySource::Server(name))
            }
            (Some((name, node)), Some(_)) => {
                return Err(Failure::usage(format!(
                    "{name} is here, and may have later keys than the backup; leave out --key-backup, or if it is \
                     damaged, move {} away",
                    node.data.display()
                )));
            }
            (None, Some(file)) => {
                let backup = OpenBackup::read(file, &arguments.shares)?;
                (backup.contents.authority()?, KeySource::Backup(Box::new(backup)))
            }
            (None, None) => {
                return Err(Failure::usage(
                    "this machine has no key server's data; run this on one that has, or add --key-backup FILE",
                ));
            }
        };
        let trusted = files::read_text(&survivor.loaded.config.credentials.join("ca.pem"))?;
        if !trusted
            .split_whitespace()
            .eq(authority.certificate_pem().split_whitespace())
        {
            return Err(Failure::usage(
                "those keys are of another cluster, or of an earlier authority",
            ));
        }
        Ok(Self { source, authority })
    }
}
