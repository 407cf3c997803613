//! Starts scrub rounds on storage nodes, and shows the damage that they find.

use std::time::Duration;

use clap::Args;
use dfs_client::AdminClient;
use dfs_command::output::utc;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::storage::{Damage, DamageOutcome, FoundBy, ScrubReport};
use dfs_common::{ChainId, DataId, NodeName, StorageId};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::names::storage_name;
use crate::report;

/// Interval between checks of a round that the user waits for.
const LOOK: Duration = Duration::from_millis(200);

/// Damage that is found at the end of a round is usually mended a moment later.
const MEND_WITHIN: Duration = Duration::from_secs(10);

#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct ScrubView {
    pub node: String,
    /// Why the node did not answer.
    pub unreachable: Option<String>,
    pub running: bool,
    pub began: Option<String>,
    pub ended: Option<String>,
    pub rounds: u64,
    pub checked_bytes: u64,
    pub total_bytes: u64,
    pub rate_bytes: u64,
    pub found: u64,
    pub mended: u64,
    pub open: u64,
    pub lost: u64,
    pub errors: Vec<DamageView>,
}

#[derive(Clone, Debug, Default, Serialize, JsonSchema)]
pub struct DamageView {
    pub time: String,
    pub node: String,
    pub chain: Option<u32>,
    pub chunk: Option<String>,
    #[serde(skip)]
    pub data: Option<DataId>,
    /// The file to which the chunk belongs. Only `errors` looks it up.
    pub inode: Option<u64>,
    pub found_by: &'static str,
    pub what: String,
    pub outcome: String,
}

#[derive(Debug, Args)]
pub struct ScrubStart {
    /// Return when the round is finished (exit code 1 if any damage is not mended)
    #[arg(long)]
    pub wait: bool,
    #[command(flatten)]
    pub of: ScrubRequest,
}

#[derive(Debug, Args)]
pub struct ScrubRequest {
    /// Only this storage node [default: all]
    #[arg(long, value_name = "N")]
    pub node: Option<u32>,
}

pub(crate) fn outcome_text(outcome: DamageOutcome) -> String {
    match outcome {
        DamageOutcome::Open => "being mended".into(),
        DamageOutcome::Mended { from } => format!("mended from {}", storage_name(from)),
        DamageOutcome::Replaced => "replaced".into(),
        DamageOutcome::Rebuilt => "rebuilt".into(),
        DamageOutcome::Lost => "lost: no sound copy".into(),
    }
}

fn error_view(node: StorageId, damage: &Damage) -> DamageView {
    DamageView {
        time: utc(damage.at),
        node: storage_name(node),
        chain: damage.chain.map(ChainId::get),
        chunk: damage.chunk.map(|chunk| chunk.to_string()),
        data: damage.chunk.map(|chunk| chunk.data),
        inode: None,
        found_by: match damage.found_by {
            FoundBy::Start => "start",
            FoundBy::Read => "read",
            FoundBy::Scrub => "scrub",
            FoundBy::Compaction => "compaction",
        },
        what: damage.what.clone(),
        outcome: outcome_text(damage.outcome),
    }
}

fn node_view(node: StorageId, report: dfs_common::Result<ScrubReport>) -> ScrubView {
    let unreachable = report.as_ref().err().map(|error| error.detail.clone());
    let report = report.unwrap_or_default();
    ScrubView {
        node: storage_name(node),
        unreachable,
        running: report.running,
        began: report.began.map(utc),
        ended: report.ended.map(utc),
        rounds: report.rounds,
        checked_bytes: report.checked_bytes,
        total_bytes: report.total_bytes,
        rate_bytes: report.rate_bytes,
        found: report.found,
        mended: report.mended,
        open: report.open,
        lost: report.lost,
        errors: report.damage.iter().map(|damage| error_view(node, damage)).collect(),
    }
}

/// The nodes that the arguments select.
async fn nodes(client: &AdminClient, of: &ScrubRequest) -> Outcome<Vec<StorageId>> {
    let known: Vec<StorageId> = client.status().await?.routing.nodes.keys().copied().collect();
    match of.node {
        None => Ok(known),
        Some(number) if known.contains(&StorageId(number)) => Ok(vec![StorageId(number)]),
        Some(number) => Err(Failure::unknown(format!(
            "there is no storage-{number} in the cluster; see: dfs status"
        ))),
    }
}

#[derive(Clone, Copy)]
enum Request {
    Start,
    Report,
}

async fn ask(client: &AdminClient, nodes: &[StorageId], request: Request) -> Vec<ScrubView> {
    let mut views = Vec::with_capacity(nodes.len());
    for &node in nodes {
        let report = match request {
            Request::Start => client.start_scrub(node).await,
            Request::Report => client.scrub_report(node).await,
        };
        views.push(node_view(node, report));
    }
    views
}

pub(crate) async fn start(admin: &Admin, ScrubStart { wait, of }: &ScrubStart) -> Outcome<Vec<ScrubView>> {
    let client = admin.client().await?;
    let nodes = nodes(&client, of).await?;
    // Otherwise each node's refusal would pass for silence.
    admin.check_role().await?;
    let mut views = ask(&client, &nodes, Request::Start).await;
    let (mut time_left, progress) = (MEND_WITHIN, report::Progress::new("checking"));
    loop {
        let sum = |part: fn(&ScrubView) -> u64| views.iter().map(part).sum();
        progress.show(sum(|view| view.checked_bytes), sum(|view| view.total_bytes));
        let running = views.iter().any(|view| view.running);
        let mending = views.iter().any(|view| view.open > view.lost);
        if !wait || (!running && (!mending || time_left.is_zero())) {
            break;
        }
        if !running {
            time_left = time_left.saturating_sub(LOOK);
        }
        tokio::time::sleep(LOOK).await;
        views = ask(&client, &nodes, Request::Report).await;
    }
    Ok(views)
}

/// The damage that metadata servers found, as rows beside those of the storage nodes.
async fn metadata(client: &AdminClient) -> Vec<ScrubView> {
    let mut views = Vec::new();
    for (server, found) in client.meta_damage().await {
        let node = NodeName::from(server).to_string();
        let unreachable = found.as_ref().err().map(|error| error.detail.clone());
        let errors = found.unwrap_or_default().into_iter().map(|damage| DamageView {
            time: utc(damage.at),
            node: node.clone(),
            found_by: "start",
            what: damage.what,
            outcome: "rebuilt".into(),
            ..DamageView::default()
        });
        let errors: Vec<_> = errors.collect();
        let count = errors.len() as u64;
        views.push(ScrubView {
            node,
            unreachable,
            found: count,
            mended: count,
            errors,
            ..ScrubView::default()
        });
    }
    views
}

/// Adds the inodes, which storage nodes do not know.
async fn find_files(client: &AdminClient, views: &mut [ScrubView]) -> Outcome<()> {
    let errors: Vec<_> = views.iter_mut().flat_map(|view| &mut view.errors).collect();
    let data: Vec<_> = errors.iter().filter_map(|error| error.data).collect();
    let owners = client.data_owners(&data).await?;
    for error in errors {
        error.inode = error.data.and_then(|data| Some(owners.get(&data)?.get()));
    }
    Ok(())
}

pub(crate) async fn status(admin: &Admin, request: &ScrubRequest) -> Outcome<Vec<ScrubView>> {
    let client = admin.client().await?;
    Ok(ask(&client, &nodes(&client, request).await?, Request::Report).await)
}

pub(crate) async fn errors(admin: &Admin, request: &ScrubRequest) -> Outcome<Vec<ScrubView>> {
    let (client, mut views) = (admin.client().await?, status(admin, request).await?);
    find_files(&client, &mut views).await?;
    if request.node.is_none() {
        views.extend(metadata(&client).await);
    }
    Ok(views)
}
