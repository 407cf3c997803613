//! Join tokens. `dfs machine add` and `dfs machine replace` change nothing until theirs is used.

use std::collections::BTreeSet;

use dfs_common::time::readable_seconds;
use dfs_common::wire::machines::{MachineInvitation, Seat};
use dfs_common::wire::members::Confidential;
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{ErrorCode, MetaId, NodeName, Role};
use dfs_crypto::key::fresh_secret;
use serde::Serialize;

use super::consent::Consent;
use super::list;
use crate::args::{ClusterArgs, JoinTokenArgs, ShowArgs};
use crate::cluster::status;
use crate::config::{self, Loaded};
use crate::failure::{Code, Failure, Outcome};
use crate::members::entrance::{Entrance, Invited};
use crate::output::{self, Table};

pub(super) async fn issue(loaded: &Loaded, seats: Vec<Seat>, seconds: u32) -> Outcome<String> {
    let (mut entrance, secret) = (Entrance::of(&loaded.config)?, hex::encode(fresh_secret()?));
    let hash = *blake3::hash(secret.as_bytes()).as_bytes();
    let client = loaded.connect_admin().await?;
    let invited = client.invite_machines(MachineInvitation { hash, seconds, seats }).await;
    invited.map_err(Failure::plain)?;
    entrance.follow_moves(&client).await?;
    client.close().await;
    entrance.ticket = Some((Invited::Machine, Confidential(secret)));
    Ok(entrance.to_string())
}

pub(super) async fn add(seats: Vec<Seat>, token: &JoinTokenArgs) -> Outcome {
    let count = match seats.len() {
        1 => "one machine".to_owned(),
        count => format!("{count} machines"),
    };
    output::line(&issue(&config::find(&token.cluster)?, seats, token.seconds).await?);
    output::complain(&format!(
        "{count} can join with that within {}; there: dfs join TOKEN --disk DIR",
        readable_seconds(token.seconds)
    ));
    Ok(Code::Ok)
}

pub(super) async fn replace(name: &str, consent: Consent, token: &JoinTokenArgs) -> Outcome {
    let loaded = config::find(&token.cluster)?;
    let client = loaded.connect_admin().await?;
    let known = client.status().await.map_err(|error| match error.code {
        ErrorCode::NotLeader | ErrorCode::Timeout | ErrorCode::Unreachable => {
            error.context("start the metadata servers, or if most are lost for good, run dfs recover")
        }
        _ => error,
    })?;
    let seat = seat_of(&known, name)?;
    client.close().await;
    let retires = seat.retires.iter().map(|&node| NodeName::from(node));
    let roles: Vec<_> = seat
        .servers
        .iter()
        .copied()
        .chain(retires)
        .map(|it| it.to_string())
        .collect();
    let silent: Vec<_> = dfs_health::silent_servers(&known)
        .map(|(it, _)| it.to_string())
        .collect();
    let working: Vec<_> = roles.iter().filter(|it| !silent.contains(it)).cloned().collect();
    if !working.is_empty() {
        output::complain(&format!(
            "these servers work, and a join with the token ends them where they are: {}",
            working.join(", ")
        ));
        consent.obtain()?;
    }
    let disks = if seat.replaces.is_some() {
        "--disk DIR"
    } else {
        "--disk DIR, or --no-disk on a machine that has joined before"
    };
    output::line(&issue(&loaded, vec![seat], token.seconds).await?);
    output::complain(&format!(
        "within {}, a machine can take over from {} with that; there: dfs join TOKEN {disks}",
        readable_seconds(token.seconds),
        roles.join(", ")
    ));
    Ok(Code::Ok)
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
    if servers.iter().map(|it| it.role).collect::<BTreeSet<_>>().len() < servers.len() {
        return Err(Failure::new(format!(
            "{name} has several servers of one group; let other machines take those first: dfs machine add"
        )));
    }
    let retires: BTreeSet<_> = known
        .routing
        .nodes
        .keys()
        .copied()
        .filter(|&node| all.contains(&node.into()))
        .collect();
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

#[derive(Debug, Serialize)]
struct TokenView {
    id: String,
    admits: String,
    uses_left: u32,
    until: String,
    by: String,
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

pub(super) async fn list(show: &ShowArgs) -> Outcome {
    let client = status::connect(&show.cluster).await?;
    let all = client.join_tokens().await.map_err(explain_old)?;
    client.close().await;
    let views = all.into_iter().map(|it| TokenView {
        id: id_of(&it.hash),
        admits: it.admits,
        uses_left: it.uses_left,
        until: output::utc(it.until),
        by: it.by.to_string(),
    });
    let views: Vec<_> = views.collect();
    output::print(show.output, &views, || {
        let mut table = Table::new(&["ID", "ADMITS", "USES LEFT", "UNTIL", "BY"]);
        for it in &views {
            table.row([&it.id, &it.admits, &it.uses_left.to_string(), &it.until, &it.by].map(String::clone));
        }
        table.print();
    })
}

pub(super) async fn revoke(token: &str, cluster: &ClusterArgs) -> Outcome {
    let id = match Entrance::parse(token).and_then(|it| it.ticket) {
        Some((_, secret)) => id_of(blake3::hash(secret.0.as_bytes()).as_bytes()),
        None => token.trim().to_lowercase(),
    };
    let client = status::connect(cluster).await?;
    let all = client.join_tokens().await.map_err(explain_old)?;
    let found = all.iter().find(|it| id_of(&it.hash) == id);
    let found =
        found.ok_or_else(|| Failure::new("that is no token that can still be used; see: dfs machine tokens"))?;
    client.revoke_join_token(found.hash).await.map_err(explain_old)?;
    client.close().await;
    output::line(&format!("token {id} for {} is revoked", found.admits));
    Ok(Code::Ok)
}
