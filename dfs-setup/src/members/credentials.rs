//! `dfs credentials renew`: issues new certificates when some are lost or known to others, or when
//! the authority itself is.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow};
use dfs_command::config::{self, ADMIN_CREDENTIALS};
use dfs_command::files::CLUSTER_FILE;
use dfs_command::{Code, Failure, Outcome, now, output};
use dfs_common::{CertificateIssue, NodeName, Role};
use dfs_crypto::Keyring;
use dfs_crypto::certificate::{CertificateAuthority, Credentials};
use dfs_crypto::term::{Renewal, Term};

use crate::args::members::CredentialsVerb;
use crate::init;

/// Where a member's credentials are kept in the directory that `dfs init` made.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Member {
    name: NodeName,
    at: PathBuf,
}

/// Who signs the new certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Authority {
    Present,
    /// One that replaces the present one.
    New,
}

pub fn run(verb: &CredentialsVerb) -> Outcome {
    match verb {
        CredentialsVerb::Renew {
            directory,
            names,
            new_authority,
            seconds,
            issue,
        } => {
            let authority = if *new_authority {
                Authority::New
            } else {
                Authority::Present
            };
            renew(directory, names, authority, (*seconds, issue.map(CertificateIssue)))
        }
    }
}

fn renew(
    directory: &Path,
    names: &[String],
    signed_by: Authority,
    (seconds, issue): (Option<u32>, Option<CertificateIssue>),
) -> Outcome {
    let directory = std::path::absolute(directory)?;
    let cluster = config::read(&directory.join(CLUSTER_FILE))?.config;
    let every = members(&directory, &cluster.credentials)?;
    let chosen = match signed_by {
        Authority::New => every,
        Authority::Present => choose(every, names)?,
    };
    let root = init::root_key(&directory)?;
    let authority = match signed_by {
        Authority::New => {
            put_aside(&directory)?;
            let authority = CertificateAuthority::generate(cluster.cluster_id()?).context("certificate authority")?;
            init::save_authority(&authority, &root, &directory)?;
            authority
        }
        Authority::Present => init::authority(&directory)?,
    };
    for member in &chosen {
        // A machine that replaced another keeps its issue, because the group refuses a lower one.
        let issue = issue.unwrap_or_else(|| match Credentials::load(&member.at) {
            Ok(before) if before.name() == member.name => before.issue(),
            _ => CertificateIssue::default(),
        });
        let credentials = match seconds.map(|seconds| Duration::from_secs(seconds.into())) {
            Some(length) => authority.issue_for(member.name, issue, Term::new(now(), length, Renewal::Automatic))?,
            None => init::certify(&authority, (member.name, issue), &cluster)?,
        };
        dfs_command::files::make_private(&member.at)?;
        credentials.save(&member.at).context("certificate")?;
        match member.name.role {
            Role::Client | Role::Admin if cluster.keys.is_empty() => {
                Keyring::from(&root).save(&member.at).context("files.key")?;
            }
            Role::Meta => root.meta_key().save(&member.at.join("meta.key")).context("meta.key")?,
            Role::Keys => init::give_authority(&authority, &member.at)?,
            _ => {}
        }
        output::line(&format!("{:<12} {}", member.name.to_string(), member.at.display()));
    }
    output::line("Copy each to its machine, and keep it readable by its owner alone.");
    if signed_by == Authority::New {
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
        Member {
            name: NodeName::new(Role::Client, 1),
            at: client.to_path_buf(),
        },
        Member {
            name: NodeName::new(Role::Admin, 1),
            at: directory.join(ADMIN_CREDENTIALS),
        },
    ];
    let nodes = directory.join("nodes");
    let entries = fs::read_dir(&nodes).with_context(|| format!("cannot read {}", nodes.display()))?;
    let mut homes: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    homes.sort();
    for home in homes {
        let name = home.file_name().and_then(|name| name.to_str()?.parse().ok());
        if let Some(name) = name.filter(|_| home.join("node.toml").exists()) {
            members.push(Member {
                name,
                at: home.join("credentials"),
            });
        }
    }
    Ok(members)
}

fn choose(every: Vec<Member>, names: &[String]) -> Outcome<Vec<Member>> {
    for name in names {
        if !every.iter().any(|member| member.name.to_string() == *name) {
            let known: Vec<_> = every.iter().map(|member| member.name.to_string()).collect();
            return Err(Failure::usage(format!(
                "there are no credentials of {name:?} in this directory, only of {}",
                known.join(", ")
            )));
        }
    }
    let chosen = every.into_iter();
    Ok(chosen
        .filter(|member| names.is_empty() || names.contains(&member.name.to_string()))
        .collect())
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
