//! `dfs node token`, `dfs client token` and `dfs join`. The private key is made on the machine that
//! joins, and never leaves it.

use std::path::Path;

use anyhow::Context;
use dfs_admin::members::entrance::{Entrance, Invitee};
use dfs_command::files::{CLUSTER_FILE, NODE_FILE};
use dfs_command::{Code, Failure, Outcome, block_on, config, output};
use dfs_common::wire::members::{Confidential, GuestRequest, GuestResponse};
use dfs_common::{NodeName, Role};
use dfs_crypto::Credentials;
use dfs_crypto::certificate::Applicant;

use crate::args::machines::{JoinArgs, MachineArgs};
use crate::description;

pub fn run(arguments: &JoinArgs) -> Outcome {
    let text = match arguments.token.as_str() {
        "-" => dfs_command::files::read_line()?.unwrap_or_default(),
        token => token.to_owned(),
    };
    let entrance = Entrance::parse(&text);
    let Some(((invited, secret), entrance)) = entrance.and_then(|it| Some((it.ticket.clone()?, it))) else {
        return Err(Failure::usage(
            "that is not a join token; get one with dfs machine add, dfs node token or dfs client token",
        ));
    };
    match invited {
        Invitee::Machine => crate::machine::join(&entrance, secret, arguments),
        Invitee::Member(name) if arguments.machine != MachineArgs::default() => Err(Failure::usage(format!(
            "the token is for {name} alone, which takes no options of a machine; get one with: dfs machine add"
        ))),
        Invitee::Member(name) => as_member(&entrance, (name, secret), arguments),
    }
}

fn as_member(entrance: &Entrance, (name, secret): (NodeName, Confidential), arguments: &JoinArgs) -> Outcome {
    let home = match &arguments.directory {
        Some(directory) => directory.as_path(),
        None if name.role == Role::Storage => {
            return Err(Failure::usage(format!(
                "name a directory for {name}: dfs join TOKEN DIR"
            )));
        }
        None => {
            let system = Path::new(config::SYSTEM_DIRECTORY);
            dfs_command::files::make_public_directories(system)
                .context("join as root, or name a directory: dfs join TOKEN DIR")?;
            system
        }
    };
    let directory = prepare(home)?;
    let before = Credentials::load(&directory).ok();
    if let Some(before) = before.filter(|before| before.name() != name) {
        let (home, before) = (home.display(), before.name());
        return Err(Failure::usage(format!(
            "{home} belongs to {before}; name a new directory"
        )));
    }
    let applicant = Applicant::generate()?;
    let key = applicant.key()?;
    let GuestResponse::Admitted(admission) = block_on(entrance.ask(&GuestRequest::Join { secret, key }))? else {
        return Err(Failure::new("the key server has given an unexpected answer"));
    };
    let (credentials, mut cluster) = Entrance::admitted(&applicant, &admission)?;
    cluster.follow_moves = arguments.directory.is_none();
    credentials
        .save(&directory)
        .context("the token is used up, but the credentials are not saved")?;
    let name = credentials.name();
    let (path, file) = match admission.address {
        Some(address) => {
            let node = description::node(name, &address.into(), arguments.data.as_deref());
            (NODE_FILE, description::node_file(&cluster, node))
        }
        None => (CLUSTER_FILE, cluster),
    };
    let path = home.join(path);
    if path.exists() {
        for (server, address) in file.servers() {
            config::move_server(&path, server, &address)?;
        }
    } else {
        config::write(&path, &file)?;
    }
    let path = path.display();
    output::line(&match name.role {
        Role::Storage => format!("This machine is {name}. Next: dfs storage --config {path}"),
        _ => format!("This machine is {name}. Next: dfs mount --cluster {path} MOUNTPOINT"),
    });
    Ok(Code::Ok)
}

/// Makes sure that credentials can be written into this directory, before a token is used up.
pub(crate) fn prepare(home: &Path) -> Outcome<std::path::PathBuf> {
    let credentials = home.join("credentials");
    dfs_command::files::make_private(&credentials).with_context(|| format!("{} cannot be used", home.display()))?;
    Ok(credentials)
}
