//! `dfs keys setup`: adds a key service to a cluster whose clients share `files.key`.

use std::path::Path;

use dfs_command::files::{self, CLUSTER_FILE};
use dfs_command::{Code, Failure, Outcome, addresses, config, output};
use dfs_common::Role;

use crate::description::{self, Description, Server};
use crate::writer::{self, Writer};

pub fn run(directory: &Path, servers: &[String], data: Option<&str>) -> Outcome {
    let members = description::parse_servers(Role::Keys, servers, addresses::parse)?;
    let path = directory.join(CLUSTER_FILE);
    let cluster = config::read(&path)?.config;
    if !cluster.keys.is_empty() {
        return Err(Failure::new(format!("{} names key servers already", path.display())));
    }
    let extended = Description {
        servers: cluster.servers().chain(members.iter().cloned()).collect(),
        is_byzantine: cluster.byzantine,
        follows_moves: false,
    };
    description::check_addresses(extended.servers.iter().cloned())?;
    let cluster = extended.cluster_file(cluster.cluster_id()?);
    let root = writer::root_key(directory)?;
    let table = |(name, at): &Server| format!("\n[[keys]]\nid = {}\naddress = \"{at}\"\n", name.number);
    let tables: String = members.iter().map(table).collect();
    // The other servers renew their certificates there.
    for home in std::fs::read_dir(directory.join("nodes"))? {
        let path = home?.path().join(files::NODE_FILE);
        if config::read(&path).is_ok_and(|node| node.config.keys.is_empty()) {
            files::replace(&path, &(files::read_text(&path)? + &tables))?;
        }
    }
    for (name, at) in members {
        let home = writer::home(directory, name);
        let file = description::node_file(&cluster, description::node(name, &at, data));
        Writer::new(&cluster, &writer::authority(directory)?, None).add_server(&home, name, file)?;
        // They wrap the keys of the existing files again.
        writer::save_files_key(&home.join("credentials"), &root)?;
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
