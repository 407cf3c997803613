//! `dfs keys setup`: adds a key service to a cluster whose clients share `files.key`.

use std::path::Path;

use anyhow::Context;
use dfs_command::files::{self, CLUSTER_FILE};
use dfs_command::{Code, Failure, Outcome, config, output};
use dfs_common::Role;
use dfs_common::config::ClusterConfig;
use dfs_crypto::Keyring;

use crate::init;

pub fn run(directory: &Path, servers: &[String], data: Option<&str>) -> Outcome {
    let members = init::parse_members(servers)?;
    let path = directory.join(CLUSTER_FILE);
    let cluster = config::read(&path)?.config;
    if !cluster.keys.is_empty() {
        return Err(Failure::new(format!("{} names key servers already", path.display())));
    }
    let servers: Vec<_> = cluster.servers().chain(init::named(Role::Keys, &members)).collect();
    dfs_command::addresses::check_together(servers.iter().map(|(name, at)| (*name, at.address)))?;
    let cluster = ClusterConfig {
        byzantine: cluster.byzantine,
        ..ClusterConfig::new(cluster.cluster_id()?, servers)
    };
    let ring = Keyring::from(&init::root_key(directory)?);
    let table = |server: &dfs_command::addresses::Member| {
        format!("\n[[keys]]\nid = {}\naddress = \"{}\"\n", server.id, server.address)
    };
    let tables: String = members.iter().map(table).collect();
    // The other servers renew their certificates there.
    for home in std::fs::read_dir(directory.join("nodes"))? {
        let path = home?.path().join("node.toml");
        if config::read(&path).is_ok_and(|node| node.config.keys.is_empty()) {
            files::replace(&path, &(files::read_text(&path)? + &tables))?;
        }
    }
    for member in &members {
        let home = init::write_key_server(directory, &cluster, member, data)?;
        // They wrap the keys of the existing files again.
        ring.save(&home.join("credentials")).context("files.key")?;
    }
    files::replace(&path, &(files::read_text(&path)? + &tables))?;
    output::line(&format!(
        "{} has the key servers. Next:",
        directory.join("nodes").display()
    ));
    output::line("  1. copy nodes/keys-N to each machine; there: dfs keys --config node.toml");
    output::line("  2. add the [[keys]] from cluster.toml to the file of every server and client, and restart each");
    output::line("  3. dfs keys rotate --all --wait");
    output::line("  4. if that has succeeded, remove files.key from the credentials of all clients");
    Ok(Code::Ok)
}
