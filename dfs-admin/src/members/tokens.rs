//! Join tokens for one host, administrator or storage node.

use std::net::SocketAddr;

use clap::Args;
use dfs_command::addresses::parse_member;
use dfs_command::args::seconds;
use dfs_command::{Failure, Outcome};
use dfs_common::Role;
use dfs_common::wire::members::{Confidential, Invitation};
use dfs_crypto::key::fresh_secret;

use crate::admin::Admin;
use crate::members::entrance::{Entrance, Invitee};
use crate::messages::NewToken;

#[derive(Debug, Args)]
pub struct JoinTokenArgs {
    /// How long the token can be used, at most 7d
    #[arg(long = "for", value_name = "TIME", value_parser = seconds, default_value = "1h")]
    pub seconds: u32,
}

#[derive(Debug, Args)]
pub struct ClientToken {
    /// The number in its name [default: the first that is free]
    pub number: Option<u64>,
    /// It joins as an administrator
    #[arg(long)]
    pub admin: bool,
    #[command(flatten)]
    pub token: JoinTokenArgs,
}

#[derive(Debug, Args)]
pub struct NodeToken {
    /// Number of the new node, and the address where the others reach it
    #[arg(value_name = "ID=HOST:PORT")]
    pub node: String,
    #[command(flatten)]
    pub token: JoinTokenArgs,
}

pub(crate) async fn client(admin: &Admin, request: &ClientToken) -> Outcome<NewToken> {
    let role = if request.admin { Role::Admin } else { Role::Client };
    invite(admin, (role, request.number, None), &request.token).await
}

pub(crate) async fn node(admin: &Admin, request: &NodeToken) -> Outcome<NewToken> {
    let member = parse_member(&request.node)?;
    let invitee = (Role::Storage, Some(member.id), Some(member.address.address));
    invite(admin, invitee, &request.token).await
}

pub(crate) async fn invite(
    admin: &Admin,
    (role, number, address): (Role, Option<u64>, Option<SocketAddr>),
    token: &JoinTokenArgs,
) -> Outcome<NewToken> {
    let loaded = admin.loaded()?;
    let mut entrance = Entrance::of(&loaded.config)?;
    let secret = hex::encode(fresh_secret()?);
    let invitation = Invitation {
        role,
        number,
        address,
        hash: *blake3::hash(secret.as_bytes()).as_bytes(),
        seconds: token.seconds,
    };
    let client = admin.client().await?;
    let name = client.invite(invitation).await.map_err(Failure::plain)?;
    entrance.follow_moves(&client).await?;

    entrance.ticket = Some((Invitee::Member(name), Confidential(secret)));
    crate::report::note(&format!(
        "one machine can join as {name} with that within {}; there: dfs join TOKEN{}",
        dfs_common::time::readable_seconds(token.seconds),
        if role == Role::Storage { " DIR" } else { "" }
    ));
    Ok(NewToken {
        token: entrance.to_string(),
    })
}
