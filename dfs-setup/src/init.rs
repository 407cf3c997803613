//! `dfs init`: creates a certificate authority, a root key, and for each node a directory to copy
//! to its machine.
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

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use dfs_command::addresses::{self, Member, parse_member};
use dfs_command::config::{self, ADMIN_CREDENTIALS};
use dfs_command::files::{self, CLUSTER_FILE, make_private};
use dfs_command::{Code, Failure, Outcome, now, output};
use dfs_common::config::{CipherLibrary, ClusterConfig, HostPort, NodeSection};
use dfs_common::{CertificateIssue, ClusterId, NodeName, Role};
use dfs_crypto::certificate::{CertificateAuthority, Credentials};
use dfs_crypto::term::{Renewal, Term};
use dfs_crypto::{Keyring, RootKey};

use crate::args::machines::InitArgs;

/// Placeholder for the node's name in `--data`.
const NAME_PLACEHOLDER: &str = "{}";

const FIRST_ISSUE: CertificateIssue = CertificateIssue(0);

/// The servers of a new cluster.
#[derive(Clone, Debug)]
pub(crate) struct Members {
    pub(crate) meta: Vec<Member>,
    pub(crate) storage: Vec<Member>,
    pub(crate) keys: Vec<Member>,
    pub(crate) is_byzantine: bool,
}

impl Members {
    fn named(&self) -> impl Iterator<Item = (NodeName, HostPort)> + '_ {
        let roles = [
            (Role::Meta, &self.meta),
            (Role::Storage, &self.storage),
            (Role::Keys, &self.keys),
        ];
        roles.into_iter().flat_map(|(role, members)| named(role, members))
    }
}

pub(crate) fn named(role: Role, members: &[Member]) -> impl Iterator<Item = (NodeName, HostPort)> + '_ {
    members
        .iter()
        .map(move |member| (NodeName::new(role, member.id), member.address.clone()))
}

pub fn run(arguments: &InitArgs) -> Outcome {
    let members = Members {
        meta: parse_members(&arguments.meta)?,
        storage: parse_members(&arguments.storage)?,
        keys: parse_members(&arguments.keys)?,
        is_byzantine: arguments.byzantine,
    };
    if members.is_byzantine && members.meta.len() != dfs_common::wire::byzantine::MEMBERS {
        return Err(Failure::usage(format!(
            "--byzantine needs exactly four --meta, not {}",
            members.meta.len()
        )));
    }
    addresses::check_together(members.named().map(|(name, at)| (name, at.address)))?;
    let directory = std::path::absolute(&arguments.directory)?;
    if files::is_empty(&directory).is_ok_and(|empty| !empty) {
        return Err(Failure::new(format!(
            "{} is not empty; dfs init makes a new cluster in a new directory",
            directory.display()
        )));
    }
    create(&directory, &members, arguments.data.as_deref())?;
    output::line(&format!("A new cluster is in {}. Next:", directory.display()));
    output::line("  1. copy nodes/NAME to each machine, keep its files readable by the server alone");
    output::line("  2. there: dfs meta --config node.toml, or the same with dfs storage or dfs keys");
    output::line(&format!(
        "  3. dfs health detail --cluster {0}/cluster.toml, then dfs mount --cluster {0}/cluster.toml MOUNTPOINT",
        directory.display()
    ));
    output::line("Keep ca/ and root.key safe: anybody who has them can make credentials, and nobody can without them.");
    if !members.keys.is_empty() {
        output::line("No file can be read without the key servers' data. Back it up: dfs keys backup --automatic DIR");
    }
    Ok(Code::Ok)
}

/// Writes everything, `cluster.toml` last, so that a directory that contains it is complete.
pub(crate) fn create(directory: &Path, members: &Members, data: Option<&str>) -> anyhow::Result<()> {
    let file = create_members(directory, members, &|cluster, name, at| {
        Ok(node_file(cluster, name, at, data))
    })?;
    config::write(&directory.join(CLUSTER_FILE), &file)
}

/// Makes the configuration of a server from that of its cluster.
type NodeFile<'a> = &'a dyn Fn(&ClusterConfig, NodeName, &HostPort) -> anyhow::Result<ClusterConfig>;

/// Writes everything but `cluster.toml`, whose content it returns.
pub(crate) fn create_members(
    directory: &Path,
    members: &Members,
    node_file: NodeFile<'_>,
) -> anyhow::Result<ClusterConfig> {
    let mut random = [0_u8; 12];
    getrandom::fill(&mut random).map_err(|error| anyhow!("no randomness: {error}"))?;
    let cluster = ClusterId::from_random(random);
    let mut file = ClusterConfig::new(cluster, members.named().filter(|(name, _)| name.role != Role::Storage));
    file.byzantine = members.is_byzantine;
    let authority = CertificateAuthority::generate(cluster).context("certificate authority")?;
    let root = RootKey::generate().context("root key")?;
    save_authority(&authority, &root, directory)?;

    let client = directory.join("credentials");
    let admin = directory.join(ADMIN_CREDENTIALS);
    for (name, at) in [
        (NodeName::new(Role::Client, 1), &client),
        (NodeName::new(Role::Admin, 1), &admin),
    ] {
        make_private(at)?;
        certify(&authority, (name, FIRST_ISSUE), &file)?.save(at)?;
        if members.keys.is_empty() {
            Keyring::from(&root).save(at)?;
        }
    }

    for (name, at) in members.named() {
        let home = directory.join("nodes").join(name.to_string());
        let root = (name.role == Role::Meta).then_some(&root);
        if name.role == Role::Keys {
            give_authority(&authority, &home.join("credentials"))?;
        }
        let credentials = certify(&authority, (name, FIRST_ISSUE), &file)?;
        write_node(&home, &credentials, root, &node_file(&file, name, &at)?)?;
    }
    Ok(file)
}

pub(crate) fn node_file(cluster: &ClusterConfig, name: NodeName, at: &HostPort, data: Option<&str>) -> ClusterConfig {
    let data = data.unwrap_or("data").replace(NAME_PLACEHOLDER, &name.to_string());
    ClusterConfig {
        credentials: "credentials".into(),
        cipher_library: CipherLibrary::default(),
        node: Some(NodeSection::new(name, at, data.into())),
        ..cluster.clone()
    }
}

/// Writes the directory of one more storage node for the cluster in `directory`. It is complete
/// when its `node.toml` exists.
pub fn add_storage(directory: &Path, member: &Member, data: Option<&str>) -> Outcome<PathBuf> {
    let cluster = config::read(&directory.join(CLUSTER_FILE))?.config;
    let name = NodeName::new(Role::Storage, member.id);
    if u32::try_from(member.id).is_err() {
        return Err(Failure::usage(format!(
            "{name}: the number of a storage node is at most {}",
            u32::MAX
        )));
    }
    let home = directory.join("nodes").join(name.to_string());
    if home.exists() {
        return Err(Failure::new(format!(
            "{} exists already; choose another number, because names are never reused",
            home.display()
        )));
    }
    let all = cluster.servers().chain([(name, member.address.clone())]);
    addresses::check_together(all.map(|(name, at)| (name, at.address)))?;
    let credentials = certify(&authority(directory)?, (name, FIRST_ISSUE), &cluster)?;
    let file = node_file(&cluster, name, &member.address, data);
    write_node(&home, &credentials, None, &file)?;
    Ok(home)
}

/// Writes the directory of a key server, for the cluster in `directory`.
pub(crate) fn write_key_server(
    directory: &Path,
    cluster: &ClusterConfig,
    member: &Member,
    data: Option<&str>,
) -> Outcome<PathBuf> {
    let name = NodeName::new(Role::Keys, member.id);
    let home = directory.join("nodes").join(name.to_string());
    let authority = authority(directory)?;
    give_authority(&authority, &home.join("credentials"))?;
    let credentials = certify(&authority, (name, FIRST_ISSUE), cluster)?;
    write_node(
        &home,
        &credentials,
        None,
        &node_file(cluster, name, &member.address, data),
    )?;
    Ok(home)
}

/// Writes `node.toml` last. Metadata servers get a key that is derived from the root key.
fn write_node(
    home: &Path,
    credentials: &Credentials,
    root: Option<&RootKey>,
    file: &ClusterConfig,
) -> anyhow::Result<()> {
    let directory = home.join("credentials");
    make_private(&directory)?;
    credentials.save(&directory).context("certificate")?;
    if let Some(root) = root {
        root.meta_key().save(&directory.join("meta.key"))?;
    }
    config::write(&home.join("node.toml"), file)
}

/// Issues credentials. They last only for months if the cluster has key servers to renew them.
pub(crate) fn certify(
    authority: &CertificateAuthority,
    (name, issue): (NodeName, CertificateIssue),
    cluster: &ClusterConfig,
) -> anyhow::Result<Credentials> {
    let term = match cluster.keys[..] {
        [] => Term::LASTING,
        _ => Term::new(now(), Term::USUAL, Renewal::Automatic),
    };
    authority.issue_for(name, issue, term).context("certificate")
}

/// Key servers issue certificates too.
pub(crate) fn give_authority(authority: &CertificateAuthority, credentials: &Path) -> anyhow::Result<()> {
    make_private(credentials)?;
    authority.save(credentials).context("certificate authority")
}

/// Loads the cluster's certificate authority from the directory that `dfs init` made.
pub(crate) fn authority(directory: &Path) -> Outcome<CertificateAuthority> {
    let loaded = CertificateAuthority::load(&directory.join("ca"));
    Ok(loaded.with_context(|| format!("the certificate authority in {}/ca", directory.display()))?)
}

pub(crate) fn save_authority(authority: &CertificateAuthority, root: &RootKey, directory: &Path) -> anyhow::Result<()> {
    let ca = directory.join("ca");
    make_private(&ca)?;
    authority.save(&ca).context("certificate authority")?;
    root.save(&directory.join("root.key")).context("root key")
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

pub(crate) fn parse_members(texts: &[String]) -> Outcome<Vec<Member>> {
    let members = texts
        .iter()
        .map(|text| parse_member(text))
        .collect::<Outcome<Vec<_>>>()?;
    let ids: BTreeSet<_> = members.iter().map(|member| member.id).collect();
    if ids.len() != members.len() {
        return Err(Failure::usage(format!(
            "a number is given twice in {}; each node of a role needs its own",
            texts.join(" ")
        )));
    }
    Ok(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_checked() {
        let good = parse_member("2=127.0.0.1:7100").unwrap();
        assert_eq!((good.id, good.address.address.port()), (2, 7100));
        for bad in [
            "",
            "127.0.0.1:1",
            "x=127.0.0.1:1",
            "0=127.0.0.1:1",
            "1=127.0.0.1",
            "1=127.0.0.1:0",
        ] {
            let failure = parse_member(bad).unwrap_err();
            assert_eq!(failure.code, Code::Usage, "{bad:?}");
        }
        let twice = ["1=127.0.0.1:1".to_owned(), "1=127.0.0.1:2".to_owned()];
        assert!(parse_members(&twice).is_err());
    }
}
