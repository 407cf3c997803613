//! `move` and `replace` of `dfs meta` and `dfs keys`: gives a server another address, or replaces
//! its machine.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use dfs_client::AdminClient;
use dfs_command::files::CLUSTER_FILE;
use dfs_command::{ClusterArgs, Code, Failure, Outcome, addresses, block_on, config, output};
use dfs_common::config::HostPort;
use dfs_common::{CertificateIssue, MetaId, MetaPlace, NodeName, Role, RoutingTable};

use crate::args::servers::ServerVerb;
use crate::writer::{self, Writer, change_files};

pub fn run(role: Role, verb: &ServerVerb) -> Outcome {
    match verb {
        ServerVerb::Move { name, address, cluster } => {
            block_on(move_to(server(role, name)?, resolve(address)?, cluster))
        }
        ServerVerb::Replace {
            directory,
            name,
            address,
            data,
        } => block_on(replace(
            directory,
            server(role, name)?,
            resolve(address)?,
            data.as_deref(),
        )),
    }
}

pub(crate) fn server(role: Role, name: &str) -> Outcome<NodeName> {
    let kind = if role == Role::Meta { "metadata" } else { "key" };
    let found = name.parse().ok().filter(|name: &NodeName| name.role == role);
    found.ok_or_else(|| {
        Failure::usage(format!(
            "{name:?} is not the name of a {kind} server, such as {role}-2; see: dfs status"
        ))
    })
}

pub(crate) fn resolve(address: &str) -> Outcome<HostPort> {
    let wrong = |why| Failure::usage(format!("{address:?} is not HOST:PORT, such as 10.0.0.1:7100: {why}"));
    addresses::parse(address).map_err(wrong)
}

/// The lowest certificate issue that is accepted from the server now.
async fn issue_of(client: &AdminClient, name: NodeName) -> Outcome<CertificateIssue> {
    Ok(match name.role {
        Role::Meta => meta_issue(&client.status().await?.routing, name),
        _ => client.revoked().await?.get(&name).copied().unwrap_or_default(),
    })
}

pub(crate) fn meta_issue(routing: &RoutingTable, name: NodeName) -> CertificateIssue {
    let place = routing.moved.get(&MetaId(name.number));
    place.map_or_default(|place| place.issue)
}

async fn announce(client: &AdminClient, name: NodeName, address: SocketAddr, issue: CertificateIssue) -> Outcome<()> {
    let place = MetaPlace { address, issue };
    match name.role {
        Role::Meta => client.move_meta(MetaId(name.number), place).await?,
        _ => client.move_key_server(MetaId(name.number), place).await?,
    }
    client.close().await;
    Ok(())
}

async fn move_to(name: NodeName, address: HostPort, cluster: &ClusterArgs) -> Outcome {
    let loaded = config::find(cluster)?;
    addresses::check_reach(&loaded.config, (name, address.address))?;
    let client = loaded.connect_admin().await?;
    let issue = issue_of(&client, name).await?;
    announce(&client, name, address.address, issue).await?;
    output::line(&format!(
        "{name} has the address {address} now. Running servers and clients learn it by themselves. Next:"
    ));
    print_files(name, &change_files(&loaded.path, name, &address)?);
    output::line(&format!(
        "  start {name} at that address: set `listen` in its node.toml, and keep its data directory"
    ));
    output::line("  processes that were started with the old address keep running; dfs health detail lists them");
    Ok(Code::Ok)
}

pub(crate) async fn replace(directory: &Path, name: NodeName, address: HostPort, data: Option<&str>) -> Outcome {
    let directory = std::path::absolute(directory)?;
    let file = directory.join(CLUSTER_FILE);
    let loaded = config::read(&file)?;
    addresses::check_reach(&loaded.config, (name, address.address))?;
    // Load these first, so that nothing is changed if one is missing.
    let authority = writer::authority(&directory)?;
    let client = loaded.connect_admin().await?;
    let needs_root = name.role == Role::Meta
        || client
            .key_servers_from(dfs_common::VolumeId::DEFAULT, 0)
            .await?
            .values()
            .flatten()
            .any(|status| status.has_files_key);
    let root = needs_root.then(|| writer::root_key(&directory)).transpose()?;
    let issue = issue_of(&client, name).await?.next();
    announce(&client, name, address.address, issue).await?;
    config::move_server(&file, name, &address)?;
    let cluster = config::read(&file)?.config;
    let add_keys = |credentials: &Path| match &root {
        Some(root) if name.role == Role::Keys => writer::save_files_key(credentials, root),
        _ => Ok(()),
    };
    let writer = Writer::new(&cluster, &authority, root.as_ref());
    let home = writer.replace_server(&directory, (name, issue, &address), data, add_keys)?;
    // Only now, so that the directory which is put aside stays as the old machine has it.
    let changed = [vec![file.clone()], change_files(&file, name, &address)?].concat();
    output::line(&format!(
        "The old machine of {name} is refused from now on. The directory for the new machine is {}. Next:",
        home.display()
    ));
    output::line("  1. copy it to that machine, keep its files readable by the server alone");
    output::line(&format!(
        "  2. there: dfs {} --config node.toml (with an empty data directory, which it fills from the others)",
        name.role
    ));
    print_files(name, &changed);
    output::line("Until then, the group depends on its other members: dfs health detail");
    Ok(Code::Ok)
}

fn print_files(name: NodeName, changed: &[PathBuf]) {
    let files: Vec<_> = changed.iter().map(|path| path.display().to_string()).collect();
    if files.is_empty() {
        output::line(&format!(
            "  change its address under [[{}]] in every cluster.toml and node.toml",
            name.role
        ));
    } else {
        output::line(&format!(
            "  the address is changed in {}; change it in their copies on other machines too",
            files.join(", ")
        ));
    }
}
