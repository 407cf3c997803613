//! `move` and `replace` of `dfs meta` and `dfs keys`: gives a server another address, or replaces
//! its machine.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_client::AdminClient;
use dfs_command::files::CLUSTER_FILE;
use dfs_command::{ClusterArgs, Code, Failure, Outcome, addresses, block_on, config, output};
use dfs_common::config::{ClusterConfig, HostPort};
use dfs_common::{CertificateIssue, MetaId, MetaPlace, NodeName, Role};
use dfs_crypto::Keyring;

use crate::args::servers::ServerVerb;
use crate::init;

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
    let issue = match name.role {
        Role::Meta => client
            .status()
            .await?
            .routing
            .moved
            .get(&MetaId(name.number))
            .map(|place| place.issue),
        _ => client.revoked().await?.get(&name).copied(),
    };
    Ok(issue.unwrap_or_default())
}

async fn announce(client: &AdminClient, name: NodeName, place: MetaPlace) -> Outcome<()> {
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
    announce(
        &client,
        name,
        MetaPlace {
            address: address.address,
            issue,
        },
    )
    .await?;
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
    init::authority(&directory)?;
    let client = loaded.connect_admin().await?;
    let needs_root = name.role == Role::Meta
        || client
            .key_servers()
            .await?
            .values()
            .flatten()
            .any(|status| status.has_files_key);
    let root = needs_root.then(|| init::root_key(&directory)).transpose()?;
    let issue = issue_of(&client, name).await?.next();
    announce(
        &client,
        name,
        MetaPlace {
            address: address.address,
            issue,
        },
    )
    .await?;
    config::move_server(&file, name, &address)?;
    let home = write_successor(
        &directory,
        &config::read(&file)?.config,
        (name, issue, &address),
        data,
        |credentials| {
            match root {
                Some(root) if name.role == Role::Meta => root.meta_key().save(&credentials.join("meta.key"))?,
                Some(root) => Keyring::from(&root).save(credentials)?,
                None => {}
            }
            Ok(())
        },
    )?;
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

/// Writes the directory for a server's next machine, and puts the old one aside. The new one keeps
/// the old settings. `add_keys` completes its credentials.
pub(crate) fn write_successor(
    directory: &Path,
    cluster: &ClusterConfig,
    (name, issue, address): (NodeName, CertificateIssue, &HostPort),
    data: Option<&str>,
    add_keys: impl FnOnce(&Path) -> Outcome<()>,
) -> Outcome<PathBuf> {
    let home = directory.join("nodes").join(name.to_string());
    let (credentials, aside) = (
        home.join("credentials"),
        directory.join("replaced").join(format!("{name}-{issue}")),
    );
    let before = config::node_as_written(&home.join("node.toml"));
    if home.exists() {
        dfs_command::files::make_private(&directory.join("replaced"))?;
        fs::rename(&home, &aside).with_context(|| format!("cannot rename {}", home.display()))?;
    }
    let authority = init::authority(directory)?;
    dfs_command::files::make_private(&credentials)?;
    init::certify(&authority, (name, issue), cluster)?
        .save(&credentials)
        .context("certificate")?;
    if name.role == Role::Keys {
        init::give_authority(&authority, &credentials)?;
    }
    add_keys(&credentials)?;
    let mut file = init::node_file(cluster, name, address, data);
    if let Some((node, before)) = file.node.as_mut().zip(before) {
        (node.wrapper, node.snapshot_every, node.pacing) = (before.wrapper, before.snapshot_every, before.pacing);
        if data.is_none() {
            node.data = before.data;
        }
        for needed in node
            .wrapper
            .iter_mut()
            .flat_map(dfs_client::config_file::files_of)
            .filter(|file| file.is_relative())
        {
            // It may exist only on the old machine, and the server names it then.
            let _ = fs::copy(aside.join("credentials").join(&needed), credentials.join(&needed));
        }
    }
    config::write(&home.join("node.toml"), &file)?;
    Ok(home)
}

/// Updates the server's address in `file` and in the configurations beside it. Returns the files
/// that changed.
pub(crate) fn change_files(file: &Path, server: NodeName, address: &HostPort) -> Outcome<Vec<PathBuf>> {
    let mut files = vec![file.to_path_buf()];
    if let Ok(nodes) = fs::read_dir(file.with_file_name("nodes")) {
        let mut nodes: Vec<_> = nodes.flatten().map(|node| node.path().join("node.toml")).collect();
        nodes.sort();
        files.extend(nodes.into_iter().filter(|path| path.exists()));
    }
    let mut changed = Vec::new();
    for path in files {
        if config::move_server(&path, server, address)? {
            changed.push(path);
        }
    }
    Ok(changed)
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
