//! Lists chains, and compares their replicas.

use std::time::{Duration, Instant};

use clap::Args;
use dfs_client::AdminClient;
use dfs_client::admin::{ChainReport, ChunkComparison, Depth};
use dfs_command::failure::{Failure, Outcome};
use dfs_common::{BlockIndex, ChainId, ErrorCode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::cluster::status::{self, ChainView};
use crate::messages::Empty;
use crate::names::storage_name;

/// Differences that disappear within this time are writes in flight.
const CONVERGE_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug, Serialize, JsonSchema)]
pub struct ChainComparison {
    pub equal: bool,
    pub chunks: u64,
    pub chains: Vec<ChainVerifyView>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct ChainVerifyView {
    pub chain: u32,
    pub epoch: u64,
    pub compared: Vec<String>,
    pub chunks: u64,
    pub differing: Vec<DifferenceView>,
    pub unreachable: Vec<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct DifferenceView {
    pub chunk: String,
    pub replicas: Vec<ReplicaDigest>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct ReplicaDigest {
    pub name: String,
    /// `None`: this replica does not have the chunk.
    pub version: Option<String>,
    pub digest: Option<String>,
    pub blocks: Option<u32>,
    pub rotten_block: Option<u32>,
}

#[derive(Debug, Args)]
pub struct ChainRequest {
    /// Number of the chain
    pub id: u32,
}

#[derive(Debug, Args)]
pub struct ChainVerification {
    /// Chains to compare [default: all]
    pub ids: Vec<u32>,
    /// Also read and hash the stored data, not only compare what is recorded about it
    #[arg(long)]
    pub deep: bool,
}
pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<ChainView>> {
    Ok(status::view(&admin.client().await?.status().await?).chains)
}
pub(crate) async fn show(admin: &Admin, ChainRequest { id }: &ChainRequest) -> Outcome<ChainView> {
    let found = list(admin, &Empty {}).await?.into_iter().find(|chain| chain.id == *id);
    found.ok_or_else(|| {
        Failure::new(format!("there is no chain {id}; see: dfs chain list")).because(ErrorCode::NotFound)
    })
}

pub(crate) async fn verify(
    admin: &Admin,
    ChainVerification { ids, deep }: &ChainVerification,
) -> Outcome<ChainComparison> {
    let (client, depth) = (admin.client().await?, if *deep { Depth::Data } else { Depth::Seals });
    let known = client.status().await?;
    let all: Vec<_> = known.routing.chains.keys().copied().collect();
    if let Some(unknown) = ids.iter().find(|&&id| !all.contains(&ChainId(id))) {
        return Err(Failure::unknown(format!(
            "there is no chain {unknown}; see: dfs chain list"
        )));
    }
    if all.is_empty() {
        return Err(Failure::new(
            "there are no chains yet: too few storage nodes have joined",
        ));
    }
    let chosen = all
        .into_iter()
        .filter(|chain| ids.is_empty() || ids.contains(&chain.get()));
    let mut chains = Vec::new();
    for chain in chosen {
        chains.push(chain_verify_view(&verify_one(&client, chain, depth).await?));
    }

    let chunks = chains.iter().map(|chain| chain.chunks).sum();
    let equal = chains
        .iter()
        .all(|chain| chain.differing.is_empty() && chain.unreachable.is_empty());
    Ok(ChainComparison { equal, chunks, chains })
}

/// Compares the replicas of a chain. Repeats this while they differ, for up to [`CONVERGE_WITHIN`].
async fn verify_one(client: &AdminClient, chain: ChainId, depth: Depth) -> Outcome<ChainReport> {
    let start = Instant::now();
    loop {
        let report = client.verify_chain(chain, depth).await?;
        // Replicas are listed one after the other. A write in between looks like a difference, but
        // only for a moment.
        if report.differing.is_empty() || start.elapsed() > CONVERGE_WITHIN {
            return Ok(report);
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
}

fn chain_verify_view(report: &ChainReport) -> ChainVerifyView {
    ChainVerifyView {
        chain: report.chain.id.get(),
        epoch: report.chain.epoch.get(),
        compared: report.compared.iter().map(|&node| storage_name(node)).collect(),
        chunks: report.chunks,
        differing: report.differing.iter().map(difference_view).collect(),
        unreachable: report
            .unreachable
            .iter()
            .map(|(_, error)| error.detail.clone())
            .collect(),
    }
}

fn difference_view(difference: &ChunkComparison) -> DifferenceView {
    let replicas = difference.replicas.iter().map(|(node, summary)| ReplicaDigest {
        name: storage_name(*node),
        version: summary.as_ref().map(|summary| summary.version.to_string()),
        digest: summary.as_ref().map(|summary| hex::encode(summary.digest)),
        blocks: summary.as_ref().map(|summary| summary.blocks),
        rotten_block: summary.as_ref().and_then(|summary| summary.rotten).map(BlockIndex::get),
    });
    DifferenceView {
        chunk: difference.chunk.to_string(),
        replicas: replicas.collect(),
    }
}
