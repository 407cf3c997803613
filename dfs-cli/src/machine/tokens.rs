//! `dfs machine add` and `dfs machine replace`, which change nothing until their token is used.

use std::collections::BTreeSet;

use dfs_common::time::readable_seconds;
use dfs_common::wire::machines::{MachineInvitation, Seat};
use dfs_common::wire::members::Confidential;
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::{MetaId, NodeName, Role};
use dfs_crypto::key::fresh_secret;

use super::list;
use crate::args::JoinTokenArgs;
use crate::cluster::status;
use crate::config::{self, Loaded};
use crate::failure::{Code, Failure, Outcome};
use crate::members::entrance::{Entrance, Invited};
use crate::output;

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

pub(super) async fn replace(name: &str, token: &JoinTokenArgs) -> Outcome {
    let loaded = config::find(&token.cluster)?;
    let client = loaded.connect_admin().await?;
    let seat = seat_of(&client.status().await?, name)?;
    client.close().await;
    let retires = seat.retires.iter().map(|&node| NodeName::from(node));
    let roles: Vec<_> = seat
        .servers
        .iter()
        .copied()
        .chain(retires)
        .map(|it| it.to_string())
        .collect();
    output::line(&issue(&loaded, vec![seat], token.seconds).await?);
    output::complain(&format!(
        "within {}, a machine can take over from {} with that; there: dfs join TOKEN --disk DIR",
        readable_seconds(token.seconds),
        roles.join(", ")
    ));
    Ok(Code::Ok)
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
    let (all, replaces) = match name.parse::<NodeName>() {
        Ok(server) if homeless.contains(&server) => (
            homeless.into_iter().filter(|it| it.number == server.number).collect(),
            None,
        ),
        _ if name.contains(':') && !name.contains('@') => {
            return Err(Failure::usage("one machine replaces one machine; name that"));
        }
        _ => (list::servers_in(known, &[name.to_owned()])?, Some(name.to_owned())),
    };
    let servers: BTreeSet<_> = all.iter().copied().filter(|it| it.role != Role::Storage).collect();
    if servers.iter().map(|it| it.role).collect::<BTreeSet<_>>().len() < servers.len() {
        return Err(Failure::new(format!(
            "{name} has several servers of one group; let other machines take those first: dfs machine add"
        )));
    }
    let retires = known
        .routing
        .nodes
        .keys()
        .copied()
        .filter(|&node| all.contains(&node.into()))
        .collect();
    Ok(Seat {
        servers,
        spreads_groups: false,
        retires,
        replaces,
    })
}
