//! `dfs meta convert`: freezes the metadata, and rewrites the configurations for the other mode.
//! Each server converts its own directory at its next start.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_command::files::{self, CLUSTER_FILE};
use dfs_command::{Code, Failure, Outcome, addresses, block_on, config, output};
use dfs_common::config::{ClusterConfig, HostPort};
use dfs_common::wire::byzantine::MEMBERS;
use dfs_common::{CertificateIssue, NodeName, Role};
use toml_edit::{DocumentMut, Item, Table, value};

use crate::args::servers::ConvertArgs;
use crate::description;
use crate::servers::moving;
use crate::writer::{self, Writer};

/// The server that makes the difference between the modes.
enum Change {
    Add(NodeName, HostPort),
    Remove(NodeName),
}

fn change(arguments: &ConvertArgs, cluster: &ClusterConfig) -> Outcome<Change> {
    let has = |name: NodeName| cluster.meta.iter().any(|server| server.id == name.number);
    let Some(text) = &arguments.byzantine else {
        let name = moving::server(Role::Meta, arguments.raft.as_deref().unwrap_or_default())?;
        return match (cluster.byzantine, has(name)) {
            (false, _) => Err(Failure::usage("this cluster runs Raft already")),
            (_, false) => Err(Failure::usage(format!("there is no {name}; see: dfs status"))),
            _ => Ok(Change::Remove(name)),
        };
    };
    let member = addresses::parse_member(text)?;
    let name = NodeName::new(Role::Meta, member.id);
    if cluster.byzantine {
        return Err(Failure::usage("this cluster is in Byzantine mode already"));
    }
    if cluster.meta.len() != MEMBERS - 1 || has(name) {
        return Err(Failure::usage(
            "only a group of three can be converted, and the fourth server needs a number of its own",
        ));
    }
    description::check_addresses(cluster.servers().chain([(name, member.address.clone())]))?;
    Ok(Change::Add(name, member.address))
}

/// Leaves everything else as people wrote it.
fn rewritten(path: &Path, change: &Change) -> anyhow::Result<String> {
    let mut file: DocumentMut = files::read_text(path)?
        .parse()
        .with_context(|| path.display().to_string())?;
    let (Change::Add(name, _) | Change::Remove(name)) = change;
    let id = i64::try_from(name.number)?;
    let servers = file.get_mut("meta").and_then(Item::as_array_of_tables_mut);
    let servers = servers.with_context(|| format!("{} has no [[meta]]", path.display()))?;
    servers.retain(|server| server.get("id").and_then(Item::as_integer) != Some(id));
    if let Change::Add(_, address) = change {
        servers.push(Table::from_iter([
            ("id", value(id)),
            ("address", value(address.to_string())),
        ]));
        file["byzantine"] = value(true);
    } else {
        file.remove("byzantine");
    }
    Ok(file.to_string())
}

/// Returns the issue that a certificate of the added server needs.
async fn freeze(loaded: &config::ClusterFile, change: &Change) -> Outcome<CertificateIssue> {
    let client = loaded.connect_admin().await?;
    let status = client.status().await?;
    let (Change::Add(name, _) | Change::Remove(name)) = change;
    let mut staying = status.meta.iter().filter(|(id, _)| id.0 != name.number);
    if let Some((id, _)) = staying.find(|(_, server)| !server.alive) {
        return Err(Failure::new(format!(
            "meta-{id} does not answer, and all servers that stay must see the conversion; see: dfs health detail"
        )));
    }
    client.convert_meta().await?;
    client.close().await;
    Ok(moving::meta_issue(&status.routing, *name))
}

pub(crate) fn run(arguments: &ConvertArgs) -> Outcome {
    let directory = std::path::absolute(&arguments.directory)?;
    let file = directory.join(CLUSTER_FILE);
    let loaded = config::read(&file)?;
    let change = change(arguments, &loaded.config)?;
    // Everything that can fail here comes before the freeze. `cluster.toml` is written last.
    let root = matches!(change, Change::Add(..))
        .then(|| writer::authority(&directory).and(writer::root_key(&directory)))
        .transpose()?;
    let paths: Vec<PathBuf> = config::node_files(&file).chain([file.clone()]).collect();
    let texts = paths
        .iter()
        .map(|path| rewritten(path, &change))
        .collect::<anyhow::Result<Vec<_>>>()?;

    let issue = block_on(freeze(&loaded, &change))?;
    for (path, text) in paths.iter().zip(&texts) {
        files::replace(path, text)?;
    }
    output::line(&format!(
        "The metadata is frozen, and the configurations in {} are changed. Next:",
        directory.display()
    ));
    output::line("  1. stop all servers, mounts and gateways");
    match &change {
        Change::Add(name, address) => {
            let (cluster, authority) = (config::read(&file)?.config, writer::authority(&directory)?);
            let writer = Writer::new(&cluster, &authority, root.as_ref());
            let data = arguments.data.as_deref();
            let home = writer.replace_server(&directory, (*name, issue, address), data, |_| Ok(()))?;
            output::line(&format!(
                "  2. in every copy of a configuration, put `byzantine = true` before the first table, and add {name} under [[meta]]"
            ));
            output::line(&format!(
                "  3. copy {} to the new machine, and start everything",
                home.display()
            ));
        }
        Change::Remove(name) => {
            let (home, aside) = (writer::home(&directory, *name), directory.join("replaced"));
            if home.exists() {
                files::make_private(&aside)?;
                let free = (1..)
                    .map(|number| aside.join(format!("{name}-removed-{number}")))
                    .take(1_000)
                    .find(|path| !path.exists());
                fs::rename(&home, free.unwrap_or(aside))
                    .with_context(|| format!("cannot rename {}", home.display()))?;
            }
            output::line(&format!(
                "  2. in every copy of a configuration, remove `byzantine`, and {name} under [[meta]]"
            ));
            output::line(&format!(
                "  3. start everything but {name}, and erase that server's directory"
            ));
        }
    }
    Ok(Code::Ok)
}
