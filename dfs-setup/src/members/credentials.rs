//! `dfs credentials renew`: issues new certificates when some are lost or known to others, or when
//! the authority itself is.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow};
use dfs_command::config::{self, ADMIN_CREDENTIALS};
use dfs_command::files::{CLUSTER_FILE, NODE_FILE};
use dfs_command::{Code, Failure, Outcome, now, output};
use dfs_common::{CertificateIssue, NodeName, Role};
use dfs_crypto::certificate::Credentials;
use dfs_crypto::term::{Renewal, Term};
use itertools::Itertools;

use crate::args::members::CredentialsVerb;
use crate::writer::{self, Writer};

/// A member, and where its credentials are kept in the directory that `dfs init` made.
type Member = (NodeName, PathBuf);

pub fn run(verb: &CredentialsVerb) -> Outcome {
    let CredentialsVerb::Renew {
        directory,
        names,
        new_authority,
        seconds,
        issue,
    } = verb;
    let directory = std::path::absolute(directory)?;
    let cluster = config::read(&directory.join(CLUSTER_FILE))?.config;
    let every = members(&directory, &cluster.credentials)?;
    let chosen = if *new_authority { every } else { choose(every, names)? };
    let root = writer::root_key(&directory)?;
    let authority = if *new_authority {
        put_aside(&directory)?;
        writer::create_authority(&directory, cluster.cluster_id()?, &root)?
    } else {
        writer::authority(&directory)?
    };
    let writer = Writer::new(&cluster, &authority, Some(&root));
    for (name, at) in chosen {
        // A machine that replaced another keeps its issue, because the group refuses a lower one.
        let before = || Credentials::load(&at).ok().filter(|before| before.name() == name);
        let issue = issue.map(CertificateIssue).or_else(|| Some(before()?.issue()));
        let issue = issue.unwrap_or_default();
        if let Some(seconds) = *seconds {
            let term = Term::new(now(), Duration::from_secs(seconds.into()), Renewal::Automatic);
            writer.save(&at, &authority.issue_for(name, issue, term)?)?;
        } else {
            writer.issue(&at, name, issue)?;
        }
        output::line(&format!("{:<12} {}", name.to_string(), at.display()));
    }
    output::line("Copy each to its machine, and keep it readable by its owner alone.");
    if *new_authority {
        output::line("Processes with new certificates do not accept old ones, so then:");
        output::line("  1. unmount everywhere, and stop every server");
        output::line("  2. start every server with its new credentials, and mount again");
        output::line("  3. users need new ones too: dfs user credentials; machines that have joined do that again");
    } else {
        output::line(
            "A process reads its credentials when it starts. Earlier certificates stay valid: if others may have \
             them, run dfs cert revoke and repeat this with --issue, or make a new authority (--new-authority).",
        );
    }
    Ok(Code::Ok)
}

/// The client, the administrator, and every node with a directory under `nodes`.
fn members(directory: &Path, client: &Path) -> Outcome<Vec<Member>> {
    let mut members = vec![
        (NodeName::new(Role::Client, 1), client.to_path_buf()),
        (NodeName::new(Role::Admin, 1), directory.join(ADMIN_CREDENTIALS)),
    ];
    let nodes = directory.join("nodes");
    let entries = fs::read_dir(&nodes).with_context(|| format!("cannot read {}", nodes.display()))?;
    let homes = entries.flatten().map(|entry| entry.path()).sorted();
    let complete = homes.filter(|home| home.join(NODE_FILE).exists());
    members.extend(complete.filter_map(|home| Some((config::server_in(&home)?, home.join("credentials")))));
    Ok(members)
}

fn choose(mut members: Vec<Member>, names: &[String]) -> Outcome<Vec<Member>> {
    let known: Vec<_> = members.iter().map(|(name, _)| name.to_string()).collect();
    if let Some(name) = names.iter().find(|name| !known.contains(name)) {
        return Err(Failure::usage(format!(
            "there are no credentials of {name:?} in this directory, only of {}",
            known.join(", ")
        )));
    }
    members.retain(|(name, _)| names.is_empty() || names.contains(&name.to_string()));
    Ok(members)
}

/// Renames the directory of the old authority, if there is one.
fn put_aside(directory: &Path) -> anyhow::Result<()> {
    let ca = directory.join("ca");
    if !ca.exists() {
        return Ok(());
    }
    let free = (1..1_000)
        .map(|number| directory.join(format!("ca.replaced-{number}")))
        .find(|aside| !aside.exists())
        .ok_or_else(|| anyhow!("{} has too many old authorities", directory.display()))?;
    fs::rename(&ca, &free).with_context(|| format!("cannot rename {}", ca.display()))
}
