//! `dfs init`: creates a certificate authority, a root key, and for each node a directory to copy
//! to its machine.

use std::path::{Path, PathBuf};

use dfs_command::addresses::{self, Member};
use dfs_command::files::{self, CLUSTER_FILE};
use dfs_command::{Code, Failure, Outcome, config, output};
use dfs_common::{NodeName, Role};

use crate::args::machines::InitArgs;
use crate::description::{self, Description, parse_servers};
use crate::writer::{self, Writer};

pub fn run(arguments: &InitArgs) -> Outcome {
    let address = if arguments.no_lookup {
        addresses::parse_unresolved
    } else {
        addresses::parse
    };
    let servers = [
        parse_servers(Role::Meta, &arguments.meta, address)?,
        parse_servers(Role::Storage, &arguments.storage, address)?,
        parse_servers(Role::Keys, &arguments.keys, address)?,
    ];
    let cluster = Description {
        servers: servers.concat(),
        is_byzantine: arguments.byzantine,
        follows_moves: false,
    };
    if arguments.byzantine && arguments.meta.len() != dfs_common::wire::byzantine::MEMBERS {
        return Err(Failure::usage(format!(
            "--byzantine needs exactly four --meta, not {}",
            arguments.meta.len()
        )));
    }
    description::check_addresses(cluster.servers.iter().cloned())?;
    let directory = std::path::absolute(&arguments.directory)?;
    if files::is_empty(&directory).is_ok_and(|empty| !empty) {
        return Err(Failure::new(format!(
            "{} is not empty; dfs init makes a new cluster in a new directory",
            directory.display()
        )));
    }
    writer::create(&directory, &cluster, arguments.data.as_deref())?;
    output::line(&format!("A new cluster is in {}. Next:", directory.display()));
    output::line("  1. copy nodes/NAME to each machine, keep its files readable by the server alone");
    output::line("  2. there: dfs meta --config node.toml, or the same with dfs storage or dfs keys");
    output::line(&format!(
        "  3. dfs health detail --cluster {0}/cluster.toml, then dfs mount --cluster {0}/cluster.toml MOUNTPOINT",
        directory.display()
    ));
    output::line("Keep ca/ and root.key safe: anybody who has them can make credentials, and nobody can without them.");
    if !arguments.keys.is_empty() {
        output::line("No file can be read without the key servers' data. Back it up: dfs keys backup --automatic DIR");
    }
    Ok(Code::Ok)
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
    let home = writer::home(directory, name);
    if home.exists() {
        return Err(Failure::new(format!(
            "{} exists already; choose another number, because names are never reused",
            home.display()
        )));
    }
    description::check_addresses(cluster.servers().chain([(name, member.address.clone())]))?;
    let file = description::node_file(&cluster, description::node(name, &member.address, data));
    Writer::new(&cluster, &writer::authority(directory)?, None).add_server(&home, name, file)?;
    Ok(home)
}
