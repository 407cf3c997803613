//! What a key server knows of itself and its group, for its reports.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use dfs_common::config::ClusterConfig;
use dfs_common::wire::keys::LogMark;
use dfs_common::wire::members::{Addresses, Revoked, Validity};
use dfs_common::{MetaId, NodeName, Role};
use dfs_consensus::room::Room;
use dfs_consensus::{RequiredIssues, ServiceReport};
use dfs_net::BootInstant;
use parking_lot::Mutex;

#[derive(Debug)]
pub(crate) struct Reporter {
    pub(crate) config: ClusterConfig,
    pub(crate) machine: dfs_common::location::MachineReport,
    pub(crate) replaced: RequiredIssues,
    pub(crate) service_report: Arc<Mutex<ServiceReport>>,
    /// See `RaftOptions::committed`.
    pub(crate) committed: Arc<Mutex<LogMark>>,
    pub(crate) room: Arc<Room>,
    /// The last answer.
    pub(crate) validity: Mutex<Option<Validity>>,
    /// The term in which this server leads, and since when.
    pub(crate) leading: Mutex<Option<(u64, BootInstant)>>,
}

impl Reporter {
    /// Where the metadata servers and the key servers are now.
    pub(crate) fn addresses(&self) -> (Addresses, Addresses) {
        let mut meta: Addresses = self.config.meta_addresses().collect();
        let mut keys: Addresses = self.config.key_addresses().collect();
        if let Some(validity) = &*self.validity.lock() {
            meta.extend(&validity.meta);
            keys.extend(&validity.key_servers);
        }
        (meta, keys)
    }

    pub(crate) fn revoked(&self) -> Option<Revoked> {
        self.validity.lock().as_ref().map(|it| it.revoked.clone())
    }

    /// The host names of servers: as they have reported them, or else as they are configured.
    pub(crate) fn names(&self) -> BTreeMap<NodeName, String> {
        let ((meta, keys), mut names) = (self.addresses(), self.config.names.clone());
        for (name, configured) in self.config.servers() {
            let group = if name.role == Role::Keys { &keys } else { &meta };
            if group.get(&MetaId(name.number)) != Some(&configured.address) {
                names.remove(&name);
            }
        }
        names.extend(self.validity.lock().iter().flat_map(|validity| validity.names.clone()));
        names
    }

    pub(crate) fn configured(&self) -> BTreeMap<NodeName, SocketAddr> {
        let keys = self
            .config
            .key_addresses()
            .map(|(id, at)| (NodeName::new(Role::Keys, id.0), at));
        self.config
            .meta_addresses()
            .map(|(id, at)| (id.into(), at))
            .chain(keys)
            .collect()
    }
}
