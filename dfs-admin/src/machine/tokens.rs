//! Join tokens. `dfs machine add` and `dfs machine replace` change nothing until theirs is used.

use std::collections::BTreeSet;
use std::io::IsTerminal;

use clap::Args;
use dfs_command::prompt::Consent;
use dfs_command::{Failure, Outcome, output};
use dfs_common::time::readable_seconds;
use dfs_common::wire::machines::{MachineInvitation, Seat};
use dfs_common::wire::members::Confidential;
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{ErrorCode, MetaId, NodeName, Role};
use dfs_crypto::key::fresh_secret;
use itertools::Itertools;
use schemars::JsonSchema;
use serde::Serialize;

use super::list;
use crate::admin::Admin;
use crate::cluster::status;
use crate::members::entrance::{Entrance, Invitee};
use crate::members::tokens::JoinTokenArgs;
use crate::messages::{Empty, NewToken, Receipt};
use crate::report;

#[derive(Debug, Args)]
pub struct MachineAddition {
    /// How many machines can join with it
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    pub count: u16,
    /// They take no metadata or key server, even if two of those share a machine
    #[arg(long)]
    pub disks_only: bool,
    #[command(flatten)]
    pub token: JoinTokenArgs,
}

#[derive(Debug, Args)]
pub struct MachineReplacement {
    /// Name of the machine; or of a metadata or key server, to move only that
    pub name: String,
    /// Do not ask, although servers that work will be stopped
    #[arg(long)]
    pub yes: bool,
    #[command(flatten)]
    pub token: JoinTokenArgs,
}

#[derive(Debug, Args)]
pub struct JoinRevocation {
    /// The token, or its id in dfs machine tokens
    pub token: String,
}

pub async fn issue(admin: &Admin, seats: Vec<Seat>, seconds: u32) -> Outcome<NewToken> {
    let (mut entrance, secret) = (Entrance::of(&admin.loaded()?.config)?, hex::encode(fresh_secret()?));
    let hash = *blake3::hash(secret.as_bytes()).as_bytes();
    let client = admin.client().await?;
    let invited = client.invite_machines(MachineInvitation { hash, seconds, seats }).await;
    invited.map_err(Failure::plain)?;
    entrance.follow_moves(&client).await?;
    entrance.ticket = Some((Invitee::Machine, Confidential(secret)));
    Ok(NewToken {
        token: entrance.to_string(),
    })
}

pub(crate) async fn add(admin: &Admin, request: &MachineAddition) -> Outcome<NewToken> {
    let seat = Seat {
        spreads_groups: !request.disks_only,
        ..Seat::default()
    };
    let (seats, token) = (vec![seat; request.count.into()], &request.token);
    let count = match seats.len() {
        1 => "one machine".to_owned(),
        count => format!("{count} machines"),
    };
    let issued = issue(admin, seats, token.seconds).await?;
    report::note(&format!(
        "{count} can join with that within {}; there: dfs join TOKEN --disk DIR",
        readable_seconds(token.seconds)
    ));
    Ok(issued)
}

pub(crate) async fn replace(
    admin: &Admin,
    MachineReplacement { name, yes, token }: &MachineReplacement,
) -> Outcome<NewToken> {
    let client = admin.client().await?;
    let known = client.status().await.map_err(|error| match error.code {
        ErrorCode::NotLeader | ErrorCode::Timeout | ErrorCode::Unreachable => {
            error.context("start the metadata servers, or if most are lost for good, run dfs recover")
        }
        _ => error,
    })?;
    let seat = seat_of(&known, name)?;
    let retires = seat.retires.iter().map(|&node| NodeName::from(node));
    let roles: Vec<_> = seat.servers.iter().copied().chain(retires).collect();
    let silent: Vec<_> = dfs_health::silent_servers(&known).map(|(it, _)| it).collect();
    let working = roles.iter().filter(|it| !silent.contains(it)).join(", ");
    if !working.is_empty() {
        report::note(&format!(
            "these servers work, and a join with the token ends them where they are: {working}"
        ));
        // Scripts were never asked.
        if !yes && admin.is_command() && std::io::stdin().is_terminal() {
            Consent::Ask.obtain()?;
        }
    }
    let disks = if seat.replaces.is_some() {
        "--disk DIR"
    } else {
        "--disk DIR, or --no-disk on a machine that has joined before"
    };
    let issued = issue(admin, vec![seat], token.seconds).await?;
    report::note(&format!(
        "within {}, a machine can take over from {} with that; there: dfs join TOKEN {disks}",
        readable_seconds(token.seconds),
        roles.iter().join(", ")
    ));
    Ok(issued)
}

/// The servers that an unfinished join has taken from a machine, which has only `left`. That join
/// had the machine's address, or has retired its disks, which only tells if no others retire.
fn abandoned(known: &ClusterStatus, left: &BTreeSet<NodeName>, homeless: &BTreeSet<NodeName>) -> Vec<NodeName> {
    let nodes = || known.routing.nodes.values().filter(|it| left.contains(&it.id.into()));
    let mut all = known.routing.nodes.values();
    let retires_alone = all.all(|it| it.is_retiring == left.contains(&it.id.into()));
    let taken = dfs_health::silent_servers(known).filter(|(server, at)| {
        homeless.contains(server)
            && left.iter().all(|it| it.role != server.role)
            && nodes().any(|node| retires_alone || node.address.ip() == at.ip())
    });
    taken.map(|(server, _)| server).collect()
}

fn seat_of(known: &ClusterStatus, name: &str) -> Outcome<Seat> {
    let meta = known.meta.keys().map(|&id| NodeName::from(id));
    let keys = known
        .key_addresses
        .keys()
        .map(|&MetaId(id)| NodeName::new(Role::Keys, id));
    let homeless: BTreeSet<_> = meta
        .chain(keys)
        .filter(|&it| status::machine_of(known, it).is_none())
        .collect();
    let (mut all, replaces): (BTreeSet<NodeName>, _) = match name.parse::<NodeName>() {
        Ok(server) if homeless.contains(&server) => (
            homeless
                .iter()
                .copied()
                .filter(|it| it.number == server.number)
                .collect(),
            None,
        ),
        Ok(server)
            if server.role != Role::Storage
                && status::machine_of(known, server).is_some()
                && !dfs_health::machines(known).contains_key(name) =>
        {
            ([server].into(), None)
        }
        _ if name.contains(':') && !name.contains('@') => {
            return Err(Failure::usage("one machine replaces one machine; name that"));
        }
        _ => (list::servers_in(known, &[name.to_owned()])?, Some(name.to_owned())),
    };
    all.extend(abandoned(known, &all, &homeless));
    let servers: BTreeSet<_> = all.iter().copied().filter(|it| it.role != Role::Storage).collect();
    if !servers.iter().map(|it| it.role).all_unique() {
        return Err(Failure::new(format!(
            "{name} has several servers of one group; let other machines take those first: dfs machine add"
        )));
    }
    let retires = super::manage::nodes_among(known, &all);
    // After a recovery, stand-ins have the other servers of a lost machine.
    let is_given_up = |node| {
        known
            .routing
            .nodes
            .get(node)
            .is_some_and(|it| it.is_retiring && !it.alive)
    };
    Ok(Seat {
        spreads_groups: servers.is_empty() && retires.iter().all(is_given_up),
        servers,
        retires,
        replaces,
    })
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct JoinTokenView {
    pub id: String,
    pub admits: String,
    pub uses_left: u32,
    pub until: String,
    pub by: String,
}

fn id_of(hash: &[u8; 32]) -> String {
    hex::encode(&hash[..6])
}

fn explain_old(error: dfs_common::Error) -> Failure {
    match error.code {
        ErrorCode::BadMessage => Failure::new("the key servers run an earlier release; see: dfs upgrade status"),
        _ => Failure::plain(error),
    }
}

pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<JoinTokenView>> {
    let client = admin.client().await?;
    let all = client.join_tokens().await.map_err(explain_old)?;
    let views = all.into_iter().map(|it| JoinTokenView {
        id: id_of(&it.hash),
        admits: it.admits,
        uses_left: it.uses_left,
        until: output::utc(it.until),
        by: it.by.to_string(),
    });
    Ok(views.collect())
}

pub(crate) async fn revoke(admin: &Admin, JoinRevocation { token }: &JoinRevocation) -> Outcome<Receipt> {
    let id = match Entrance::parse(token).and_then(|it| it.ticket) {
        Some((_, secret)) => id_of(blake3::hash(secret.0.as_bytes()).as_bytes()),
        None => token.trim().to_lowercase(),
    };
    let client = admin.client().await?;
    let all = client.join_tokens().await.map_err(explain_old)?;
    let found = all.iter().find(|it| id_of(&it.hash) == id);
    let found =
        found.ok_or_else(|| Failure::new("that is no token that can still be used; see: dfs machine tokens"))?;
    client.revoke_join_token(found.hash).await.map_err(explain_old)?;
    Ok(Receipt::new(format!("token {id} for {} is revoked", found.admits)))
}
