//! Writes the directories of clusters and their members. A directory gets its configuration last,
//! so one that has it is complete.
//!
//! ```text
//! DIR/cluster.toml             what a client needs, with absolute paths
//! DIR/credentials/             a client's certificate and key; files.key without a key service
//! DIR/admin/                   the same for an administrator; only where admin commands are run
//! DIR/ca/                      the certificate authority; keep it away from the nodes
//! DIR/root.key                 the root key; keep it away from the nodes
//! DIR/nodes/NAME/node.toml     a server's configuration
//! DIR/nodes/NAME/credentials/  its certificate and key; meta.key on metadata servers
//! DIR/nodes/NAME/data/         its data, unless --data says otherwise
//! ```

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use dfs_client::config_file::files_of;
use dfs_command::config::{self, ADMIN_CREDENTIALS};
use dfs_command::files::{CLUSTER_FILE, NODE_FILE, make_private};
use dfs_command::{Outcome, now};
use dfs_common::config::{ClusterConfig, HostPort, NodeSection};
use dfs_common::{CertificateIssue, ClusterId, NodeName, Role};
use dfs_crypto::term::{Renewal, Term};
use dfs_crypto::{CertificateAuthority, Credentials, Keyring, RootKey};
use itertools::Itertools;

use crate::description::{self, Description};

const FIRST_ISSUE: CertificateIssue = CertificateIssue(0);

/// Writes a new cluster whose servers have the default settings.
pub(crate) fn create(directory: &Path, cluster: &Description, data: Option<&str>) -> Outcome<()> {
    create_with(directory, cluster, &|name, at| Ok(description::node(name, at, data)))
}

/// Writes a new cluster. `node` makes the settings of each server.
pub(crate) fn create_with(
    directory: &Path,
    cluster: &Description,
    node: &dyn Fn(NodeName, &HostPort) -> Outcome<NodeSection>,
) -> Outcome<()> {
    let mut random = [0_u8; 12];
    getrandom::fill(&mut random).map_err(|error| anyhow!("no randomness: {error}"))?;
    let id = ClusterId::from_random(random);
    let root = RootKey::generate().context("root key")?;
    let (file, authority) = (cluster.cluster_file(id), create_authority(directory, id, &root)?);
    let writer = Writer::new(&file, &authority, Some(&root));
    for role in [Role::Client, Role::Admin] {
        writer.issue(&credentials_of(directory, role), NodeName::new(role, 1), FIRST_ISSUE)?;
    }
    for (name, at) in &cluster.servers {
        let node_file = description::node_file(&file, node(*name, at)?);
        writer.add_server(&home(directory, *name), *name, node_file)?;
    }
    Ok(config::write(&directory.join(CLUSTER_FILE), &file)?)
}

/// Writes members of a cluster whose authority is on this machine.
pub(crate) struct Writer<'a> {
    cluster: &'a ClusterConfig,
    authority: &'a CertificateAuthority,
    /// Without it, members get none of the keys that are derived from it.
    root: Option<&'a RootKey>,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(
        cluster: &'a ClusterConfig,
        authority: &'a CertificateAuthority,
        root: Option<&'a RootKey>,
    ) -> Self {
        Self {
            cluster,
            authority,
            root,
        }
    }

    /// Issues credentials. They last only for months if the cluster has key servers to renew them.
    pub(crate) fn issue(&self, to: &Path, name: NodeName, issue: CertificateIssue) -> Outcome<()> {
        let term = match self.cluster.keys[..] {
            [] => Term::LASTING,
            _ => Term::new(now(), Term::USUAL, Renewal::Automatic),
        };
        self.save(to, &self.authority.issue_for(name, issue, term).context("certificate")?)
    }

    /// Saves credentials, and the keys that their role needs.
    pub(crate) fn save(&self, to: &Path, credentials: &Credentials) -> Outcome<()> {
        save_credentials(to, credentials)?;
        match (credentials.name().role, self.root) {
            (Role::Client | Role::Admin, Some(root)) if self.cluster.keys.is_empty() => save_files_key(to, root),
            (Role::Meta, Some(root)) => Ok(root.meta_key().save(&to.join("meta.key")).context("meta.key")?),
            // Key servers issue certificates too.
            (Role::Keys, _) => save_authority(to, self.authority),
            _ => Ok(()),
        }
    }

    /// Writes the directory of a server whose name is new.
    pub(crate) fn add_server(&self, home: &Path, name: NodeName, file: ClusterConfig) -> Outcome<()> {
        write_server(home, |to| self.issue(to, name, FIRST_ISSUE).map(|()| file))
    }

    /// Writes the directory for a server's next machine, and puts the old one aside. The new one
    /// keeps the old settings. `add_keys` completes its credentials.
    pub(crate) fn replace_server(
        &self,
        directory: &Path,
        (name, issue, address): (NodeName, CertificateIssue, &HostPort),
        data: Option<&str>,
        add_keys: impl FnOnce(&Path) -> Outcome<()>,
    ) -> Outcome<PathBuf> {
        let home = home(directory, name);
        let aside = directory.join("replaced").join(format!("{name}-{issue}"));
        let before = config::node_as_written(&home.join(NODE_FILE));
        if home.exists() {
            make_private(&directory.join("replaced"))?;
            fs::rename(&home, &aside).with_context(|| format!("cannot rename {}", home.display()))?;
        }
        let mut node = description::node(name, address, data);
        if let Some(before) = before {
            (node.wrapper, node.snapshot_every, node.pacing) = (before.wrapper, before.snapshot_every, before.pacing);
            if data.is_none() {
                node.data = before.data;
            }
        }
        write_server(&home, |credentials| {
            self.issue(credentials, name, issue)?;
            add_keys(credentials)?;
            for needed in node.wrapper.iter_mut().flat_map(files_of).filter(|it| it.is_relative()) {
                // It may exist only on the old machine, and the server names it then.
                let _ = fs::copy(aside.join("credentials").join(&needed), credentials.join(&needed));
            }
            Ok(description::node_file(self.cluster, node))
        })?;
        Ok(home)
    }
}

/// Writes a server's directory. `fill` writes its credentials, and returns its configuration.
pub(crate) fn write_server(home: &Path, fill: impl FnOnce(&Path) -> Outcome<ClusterConfig>) -> Outcome<()> {
    let file = fill(&home.join("credentials"))?;
    Ok(config::write(&home.join(NODE_FILE), &file)?)
}

/// Updates the server's address in `file` and in the configurations beside it. Returns the files
/// that changed.
pub(crate) fn change_files(file: &Path, server: NodeName, address: &HostPort) -> Outcome<Vec<PathBuf>> {
    let mut changed = Vec::new();
    for path in std::iter::once(file.to_path_buf()).chain(config::node_files(file).sorted()) {
        if config::move_server(&path, server, address)? {
            changed.push(path);
        }
    }
    Ok(changed)
}

pub(crate) fn home(directory: &Path, server: NodeName) -> PathBuf {
    directory.join("nodes").join(server.to_string())
}

/// Where a cluster's directory has the credentials of its administrator, or of its host.
pub(crate) fn credentials_of(directory: &Path, role: Role) -> PathBuf {
    match role {
        Role::Admin => directory.join(ADMIN_CREDENTIALS),
        _ => directory.join("credentials"),
    }
}

pub(crate) fn save_credentials(to: &Path, credentials: &Credentials) -> Outcome<()> {
    make_private(to)?;
    Ok(credentials.save(to).context("certificate")?)
}

pub(crate) fn save_files_key(to: &Path, root: &RootKey) -> Outcome<()> {
    Ok(Keyring::from(root).save(to).context("files.key")?)
}

pub(crate) fn save_authority(to: &Path, authority: &CertificateAuthority) -> Outcome<()> {
    make_private(to)?;
    Ok(authority.save(to).context("certificate authority")?)
}

/// Generates an authority, and saves it and the root key in the cluster's directory.
pub(crate) fn create_authority(directory: &Path, cluster: ClusterId, root: &RootKey) -> Outcome<CertificateAuthority> {
    let authority = CertificateAuthority::generate(cluster).context("certificate authority")?;
    save_authority(&directory.join("ca"), &authority)?;
    root.save(&directory.join("root.key")).context("root key")?;
    Ok(authority)
}

/// Loads the cluster's certificate authority from the directory that `dfs init` made.
pub(crate) fn authority(directory: &Path) -> Outcome<CertificateAuthority> {
    let loaded = CertificateAuthority::load(&directory.join("ca"));
    Ok(loaded.with_context(|| format!("the certificate authority in {}/ca", directory.display()))?)
}

/// Loads the root key from the directory that `dfs init` made. An earlier version kept it among a
/// client's credentials.
pub(crate) fn root_key(directory: &Path) -> Outcome<RootKey> {
    let before = directory.join("credentials/root.key");
    let path = if before.exists() {
        before
    } else {
        directory.join("root.key")
    };
    Ok(RootKey::load(&path).with_context(|| format!("the root key {}", path.display()))?)
}
