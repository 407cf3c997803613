//! Who runs which release, and the end of an upgrade (docs/guides/upgrading.md).

use std::collections::BTreeMap;
use std::net::SocketAddr;

use clap::Args;
use dfs_client::AdminClient;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::PROTOCOL_VERSION;
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::wire::observe::{Answer, Question};
use dfs_common::wire::upgrade::{Finalize, Program, Silent, Speaker};
use dfs_common::{ErrorCode, NodeName, Role};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::task::JoinSet;

use crate::admin::Admin;
use crate::messages::{Empty, Receipt};

#[derive(Debug, Serialize, JsonSchema)]
pub struct UpgradeView {
    /// The cluster's.
    pub protocol: u32,
    /// No process speaks a later protocol than the cluster.
    pub finalized: bool,
    pub can_finalize: bool,
    /// A server with another build than this command's, which the cluster can spare.
    pub next: Option<String>,
    pub advice: String,
    pub servers: Vec<ProcessView>,
    pub sessions: Vec<ProcessView>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct ProcessView {
    pub name: String,
    pub machine: Option<String>,
    pub version: Option<String>,
    pub build: Option<String>,
    /// `None`: it does not answer.
    pub protocol: Option<u32>,
    /// Why the cluster cannot spare this server now.
    pub needed_for: Option<String>,
}

#[derive(Debug, Args)]
pub struct FinalizeRequest {
    /// Do not wait for servers and mounts that are silent; they need the new release to return
    #[arg(long)]
    pub force: bool,
}

impl ProcessView {
    fn new(name: String, speaker: Option<Speaker>) -> Self {
        let protocol = speaker
            .as_ref()
            .map(|it| it.program.as_ref().map_or(it.protocol, |it| it.protocol));
        let program = speaker.and_then(|it| it.program).filter(Program::is_plausible);
        Self {
            name,
            machine: None,
            version: program.as_ref().map(|it| it.version.clone()),
            build: program.map(|it| it.build),
            protocol,
            needed_for: None,
        }
    }
}

pub(crate) async fn show(admin: &Admin, _: &Empty) -> Outcome<UpgradeView> {
    let client = &admin.client().await?;
    let servers = servers(client).await?;
    let upgrade = client.upgrade_status().await?;
    let sessions = client.sessions().await?.into_iter();
    let sessions = sessions.map(|it| ProcessView::new(it.label, upgrade.sessions.get(&it.session).cloned()));
    Ok(judge(upgrade.protocol, servers, sessions.collect()))
}

/// In the order of their restarts: the leader last, so that there is only one election.
pub(crate) async fn servers(client: &AdminClient) -> Outcome<Vec<ProcessView>> {
    let (mut asking, status): (_, ClusterStatus) = (JoinSet::new(), client.status().await?);
    // That list lacks the storage nodes if the leader has just changed.
    let mut servers: BTreeMap<_, _> = client.servers().await.into_iter().collect();
    servers.extend(status.routing.nodes.iter().map(|(&id, node)| (id.into(), node.address)));
    let leader = status.leader.map(NodeName::from);
    for server in servers {
        asking.spawn(ask(client.clone(), server, leader));
    }
    let answers: Outcome<Vec<_>> = asking.join_all().await.into_iter().collect();
    let mut answers = answers?;
    answers.sort_by_key(|(name, _)| {
        (
            Some(*name) == leader,
            name.role == Role::Meta,
            name.role == Role::Keys,
            *name,
        )
    });
    let rows = answers.into_iter().map(|(name, speaker)| ProcessView {
        machine: status.routing.locations.get(&name).map(|at| at.machine.clone()),
        needed_for: dfs_health::needed_for(&status, name),
        ..ProcessView::new(name.to_string(), speaker)
    });
    Ok(rows.collect())
}

async fn ask(
    client: AdminClient,
    server: (NodeName, SocketAddr),
    leader: Option<NodeName>,
) -> Outcome<(NodeName, Option<Speaker>)> {
    let speaker = match client.observe(server, Question::Program).await {
        Ok(Answer::Program(program)) => Some(Speaker {
            protocol: program.protocol,
            program: Some(program),
        }),
        // The leader has just accepted this certificate, so it refuses the role. Another server may
        // refuse the connection, and then counts as silent.
        Err(error) if error.code == ErrorCode::Unauthorized && Some(server.0) == leader => {
            return Err(Failure::plain(error));
        }
        _ => None,
    };
    Ok((server.0, speaker))
}

fn judge(protocol: u32, servers: Vec<ProcessView>, sessions: Vec<ProcessView>) -> UpgradeView {
    let (own, all) = (dfs_tasks::program(), || servers.iter().chain(&sessions));
    let newest = all().filter_map(|it| it.protocol).max().unwrap_or(protocol);
    let is_other = |row: &&ProcessView| row.protocol.is_some() && row.build.as_ref() != Some(&own.build);
    let next = servers.iter().filter(is_other).find(|it| it.needed_for.is_none());
    let blocked = servers
        .iter()
        .filter(is_other)
        .find_map(|it| Some((&it.name, it.needed_for.as_ref()?)));
    let behind = all().find(|it| it.protocol != Some(newest));
    let finalized = newest <= protocol;
    let refused = servers.iter().find(|it| it.protocol.is_some_and(|own| own < protocol));
    let advice = match (next, blocked, behind) {
        _ if let Some(it) = refused => format!(
            "{} runs an earlier release, and is refused until it is upgraded",
            it.name
        ),
        (Some(next), ..) => format!("{} runs another build than this dfs, and is safe to restart", next.name),
        (_, Some((name, why)), _) => format!("wait before you restart {name}: {why}"),
        _ if finalized => "all servers that answer run this build, and there is nothing to finalize".into(),
        (.., Some(it)) if it.protocol.is_none() => format!("{} does not answer; finalizing waits for it", it.name),
        (.., Some(it)) => format!(
            "{} runs the release before; replace its program, or mount again",
            it.name
        ),
        _ => "all run the new release, and can still go back; when you are sure: dfs upgrade finalize".into(),
    };
    UpgradeView {
        protocol,
        finalized,
        can_finalize: !finalized && behind.is_none(),
        next: next.map(|it| it.name.clone()),
        advice,
        servers,
        sessions,
    }
}

pub(crate) async fn finalize(admin: &Admin, request: &FinalizeRequest) -> Outcome<Receipt> {
    let (protocol, silent) = (
        PROTOCOL_VERSION,
        if request.force {
            Silent::Ignored
        } else {
            Silent::Awaited
        },
    );
    admin
        .client()
        .await?
        .finalize_upgrade(Finalize { protocol, silent })
        .await
        .map_err(Failure::plain)?;
    Ok(Receipt::new(format!(
        "the cluster has protocol {protocol}, and refuses earlier programs"
    )))
}
