//! Writes the directories of the new metadata and key servers, beside the old ones.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::Context;
use dfs_chain::Remains;
use dfs_command::files::CLUSTER_FILE;
use dfs_command::{Failure, Outcome, config, moment, output};
use dfs_common::config::{ClusterConfig, HostPort, NodeSection};
use dfs_common::wire::machines::KeyFile;
use dfs_common::{CertificateIssue, NodeName, Role};
use dfs_meta::service::{Recovery, Salvage};

use super::super::home::Home;
use super::super::setup::PORTS_A_ROLE;
use super::plan::{Plan, listed};
use super::record::Record;
use super::sources::{KeySource, Keys, Survivor, own_server};
use crate::description;
use crate::writer::{self, Writer};

/// For the administrator and host of a machine that had none. The key service counts from below.
const LAST_HOST: u64 = dfs_common::access::FIRST_USER - 1;

struct Founder<'a> {
    home: &'a Home,
    survivor: &'a Survivor,
    keys: &'a Keys,
    /// With the new addresses.
    cluster: ClusterConfig,
    issue: CertificateIssue,
}

pub(crate) fn stage(
    home: &Home,
    (survivor, keys): (&Survivor, &Keys),
    plan: &Plan,
    salvage: Salvage,
) -> Outcome<Record> {
    let (time, issues, routing) = (moment::now(), salvage.issues()?, salvage.routing());
    // The clock's count of seconds is above the issues that only the lost servers knew.
    let seconds = CertificateIssue(u32::try_from(time.to_parts().0).unwrap_or(0));
    let mut founder = Founder {
        home,
        survivor,
        keys,
        cluster: survivor.loaded.config.clone(),
        issue: issues.values().map(|it| it.next()).fold(seconds, Ord::max),
    };
    founder.cluster.follow_moves = true;
    let groups = [founder.places(Role::Meta)?, founder.places(Role::Keys)?];
    for (name, at) in groups.iter().flatten() {
        founder.cluster.set_address(*name, at.clone());
    }
    let mut servers = BTreeMap::new();
    for group in &groups {
        for (name, at) in group {
            if !matches!(keys.source, KeySource::Server(kept) if kept == *name) {
                let directory = home.staging().join(name.to_string());
                writer::write_server(&directory, |to| founder.fill_server(to, (*name, at), group[0].0))?;
                servers.insert(*name, at.address);
            }
        }
    }
    founder.write_tools(&issues)?;
    // In Byzantine mode, nobody believes one server that the others have moved.
    let awaited = if founder.cluster.byzantine {
        &survivor.local
    } else {
        &plan.present
    };
    let recovery = Recovery {
        time,
        servers,
        lost_nodes: plan.lost_nodes.clone(),
        issue: founder.issue,
        detail: format!("from {}; lost machines: {}", survivor.name, listed(&plan.lost_machines)),
    };
    let data_of = |name: NodeName| home.staging().join(name.to_string()).join("data");
    Ok(Record {
        time,
        last_change: salvage.last_change(),
        first_new_inode: salvage.found(&recovery, &data_of).map_err(Failure::plain)?,
        lost_machines: plan.lost_machines.clone(),
        awaited_nodes: routing
            .nodes
            .keys()
            .copied()
            .filter(|&it| awaited.contains(&it.into()))
            .collect(),
        old_chains: plan.chains_with(&routing, Remains::Behind),
    })
}

/// The server's account, which has these ids, could have put a link to any file there, or named
/// any file in its configuration.
fn copy_secret((from, uid, gid): (&Path, u32, u32), to: &Path, name: &Path) -> anyhow::Result<()> {
    let (from, to) = (from.join(name), to.join(name));
    let file = from.symlink_metadata().ok().filter(std::fs::Metadata::is_file);
    let is_readable =
        |it: &std::fs::Metadata| it.uid() == uid || it.mode() & if it.gid() == gid { 0o40 } else { 0o4 } != 0;
    if uid != 0 && (name.iter().any(|it| it == "..") || !file.as_ref().is_none_or(is_readable)) {
        output::complain(&format!(
            "{} is not the server's own; copy it yourself if it needs it",
            from.display()
        ));
    } else if file.is_some() {
        std::fs::copy(&from, to).with_context(|| format!("cannot copy {}", from.display()))?;
    } else if let Ok(target) = from.read_link() {
        std::os::unix::fs::symlink(target, to)?;
    }
    Ok(())
}

impl Founder<'_> {
    /// The server that stays on this machine comes first. Stand-ins get the next free ports.
    fn places(&self, role: Role) -> Outcome<Vec<(NodeName, HostPort)>> {
        let here = self.cluster.servers().find(|(name, _)| *name == self.survivor.name);
        let (_, here) = here.context("the metadata server is not in its own configuration")?;
        let own = own_server(self.home, role)?;
        let mut group: Vec<_> = self.cluster.servers().filter(|(name, _)| name.role == role).collect();
        // Others still look for the same server here, even if its directory is lost.
        let is_other = |name| own.as_ref().is_none_or(|(own, _)| *own != name);
        group.sort_by_key(|(name, at)| (is_other(*name), at.address.ip() != here.address.ip()));
        let usual = here.address.port().saturating_add(2 * PORTS_A_ROLE);
        let (first, stopped) = (own.map_or(usual, |(_, node)| node.listen.port()), self.home.servers()?);
        let is_free = |&port: &u16| {
            stopped
                .iter()
                .all(|(name, node)| name.role == role || node.listen.port() != port)
                && UdpSocket::bind(here.with_port(port).to_bind()).is_ok()
        };
        let mut ports = std::iter::once(first).chain((first..=u16::MAX).skip(1).filter(is_free));
        let place = |(name, _)| {
            let port = ports
                .next()
                .with_context(|| format!("no port can be used at {}", here.address.ip()))?;
            Ok((name, here.with_port(port)))
        };
        group.into_iter().map(place).collect()
    }

    /// A new server has the settings of the one that stays, and above all its wrapper.
    fn fill_server(&self, to: &Path, (name, at): (NodeName, &HostPort), stays: NodeName) -> Outcome<ClusterConfig> {
        Writer::new(&self.cluster, &self.keys.authority, None).issue(to, name, self.issue)?;
        let old = &self.survivor.node;
        let mut node = NodeSection {
            machine: old.machine.clone(),
            rack: old.rack.clone(),
            site: old.site.clone(),
            stand_in: name != stays,
            ..description::node(name, at, None)
        };
        if let Some(model) = config::node_as_written(&self.home.file_of(stays)) {
            (node.wrapper, node.snapshot_every, node.pacing) = (model.wrapper, model.snapshot_every, model.pacing);
            node.metrics = model.metrics.filter(|_| name == stays);
            let from = config::read(&self.home.file_of(stays))?.config.credentials;
            let owner = self.home.of(stays).metadata()?;
            let from = (from.as_path(), owner.uid(), owner.gid());
            for key in [KeyFile::Metadata, KeyFile::Files] {
                copy_secret(from, to, Path::new(key.name()))?;
            }
            let of_wrapper = node.wrapper.iter_mut().flat_map(dfs_client::config_file::files_of);
            for file in of_wrapper.filter(|it| it.is_relative()) {
                copy_secret(from, to, file)?;
            }
        }
        if let (Role::Keys, KeySource::Backup(backup)) = (name.role, &self.keys.source) {
            backup.plant(to)?;
        }
        Ok(description::member_file(&self.cluster, Some(node)))
    }

    /// A machine without a key server has never administered.
    fn write_tools(&self, issues: &dfs_common::wire::members::Revoked) -> Outcome<()> {
        for role in [Role::Admin, Role::Client] {
            let name = NodeName::new(role, LAST_HOST);
            let directory = writer::credentials_of(&self.home.directory, role);
            if dfs_crypto::Credentials::load(&directory).is_err() {
                let issue = issues.get(&name).copied().unwrap_or_default();
                Writer::new(&self.cluster, &self.keys.authority, None).issue(&directory, name, issue)?;
            }
        }
        let file = self.home.directory.join(CLUSTER_FILE);
        if !file.exists() {
            config::write(&file, &description::member_file(&self.cluster, None))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_servers_account_gets_no_copy_of_a_foreign_file() {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let private = tempfile::NamedTempFile::new_in(from.path()).unwrap();
        private.persist(from.path().join("key")).unwrap();
        let owner = from.path().metadata().unwrap().uid();
        for account in [owner + 1, owner] {
            copy_secret((from.path(), account, 0), to.path(), Path::new("key")).unwrap();
            assert_eq!(to.path().join("key").exists(), account == owner);
        }
    }
}
