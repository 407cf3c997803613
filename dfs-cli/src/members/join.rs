//! `dfs node token`, `dfs client token` and `dfs join`. The private key is made on the machine that
//! joins, and never leaves it.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Context;
use dfs_common::wire::members::{Confidential, GuestRequest, GuestResponse, Invitation};
use dfs_common::{NodeName, Role};
use dfs_crypto::Credentials;
use dfs_crypto::certificate::Applicant;
use dfs_crypto::key::fresh_secret;

use super::entrance::{Entrance, Invited, prepare};
use crate::args::{ClientVerb, JoinArgs, JoinTokenArgs, MachineArgs};
use crate::failure::{Code, Failure, Outcome};
use crate::files::CLUSTER_FILE;
use crate::system::runtime::block_on;
use crate::{config, init, output};

pub(crate) fn client(ClientVerb::Token { number, admin, token }: &ClientVerb) -> Outcome {
    let role = if *admin { Role::Admin } else { Role::Client };
    block_on(invite((role, *number, None), token))
}

pub(crate) fn node(node: &str, token: &JoinTokenArgs) -> Outcome {
    let member = init::parse_member(node)?;
    block_on(invite(
        (Role::Storage, Some(member.id), Some(member.address.address)),
        token,
    ))
}

pub(crate) async fn invite(
    (role, number, address): (Role, Option<u64>, Option<SocketAddr>),
    token: &JoinTokenArgs,
) -> Outcome {
    let loaded = config::find(&token.cluster)?;
    let mut entrance = Entrance::of(&loaded.config)?;
    let secret = hex::encode(fresh_secret()?);
    let invitation = Invitation {
        role,
        number,
        address,
        hash: *blake3::hash(secret.as_bytes()).as_bytes(),
        seconds: token.seconds,
    };
    let client = loaded.connect_admin().await?;
    let name = client.invite(invitation).await.map_err(Failure::plain)?;
    entrance.follow_moves(&client).await?;
    client.close().await;
    entrance.ticket = Some((Invited::Member(name), Confidential(secret)));
    output::line(&entrance.to_string());
    output::complain(&format!(
        "one machine can join as {name} with that within {}; there: dfs join TOKEN{}",
        dfs_common::time::readable_seconds(token.seconds),
        if role == Role::Storage { " DIR" } else { "" }
    ));
    Ok(Code::Ok)
}

pub(crate) fn run(arguments: &JoinArgs) -> Outcome {
    let text = match arguments.token.as_str() {
        "-" => crate::files::read_line()?.unwrap_or_default(),
        token => token.to_owned(),
    };
    let entrance = Entrance::parse(&text);
    let Some(((invited, secret), entrance)) = entrance.and_then(|it| Some((it.ticket.clone()?, it))) else {
        return Err(Failure::usage(
            "that is not a join token; get one with dfs machine add, dfs node token or dfs client token",
        ));
    };
    match invited {
        Invited::Machine => crate::machine::join(&entrance, secret, arguments),
        Invited::Member(name) if arguments.machine != MachineArgs::default() => Err(Failure::usage(format!(
            "the token is for {name} alone, which takes no options of a machine; get one with: dfs machine add"
        ))),
        Invited::Member(name) => as_member(&entrance, (name, secret), arguments),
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
            crate::files::make_public_directories(system)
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
        Some(address) => (
            "node.toml",
            init::node_file(&cluster, name, &address.into(), arguments.data.as_deref()),
        ),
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
