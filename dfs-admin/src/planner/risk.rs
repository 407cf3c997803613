//! Which node is most likely to bring the system down, and what would stop.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use clap::Args;
use dfs_client::AdminClient;
use dfs_command::{Failure, Outcome};
use dfs_common::NodeName;
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::wire::observe::{Answer, Question};
use dfs_planner::live::{self, LiveNode, LoadSource};
use dfs_planner::{Loss, Ranked, Share, Stop, Subject, System, Topology, rank};
use schemars::JsonSchema;
use serde::Serialize;
use tokio::task::JoinSet;

use super::advice::{self, Advice};
use crate::admin::Admin;

#[derive(Debug, Serialize, JsonSchema)]
pub struct RiskView {
    pub nodes: Vec<NodeRisk>,
    /// What has stopped already.
    pub stopped: Vec<Stop>,
    /// What stops if a node, a rack or two nodes fail.
    pub losses: Vec<Loss>,
    pub advice: Vec<Advice>,
    /// What the reader should know about these figures.
    pub notes: Vec<String>,
    #[serde(skip)]
    pub chains: usize,
    #[serde(skip)]
    pub words: Words,
}

/// Words that differ between a topology file and a running cluster.
#[derive(Debug)]
pub struct Words {
    pub rack: &'static str,
    pub about: &'static str,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct NodeRisk {
    #[serde(flatten)]
    pub node: Ranked,
    #[serde(flatten)]
    pub about: About,
}

#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum About {
    InFile {
        services: Vec<String>,
    },
    Live {
        load_source: LoadSource,
        /// Signs of a failure.
        signs: Vec<String>,
    },
}

#[derive(Debug, Args)]
pub struct RiskRequest {
    /// Assume this CPU load of a node, such as storage-2=85
    #[arg(long)]
    pub cpu: Vec<String>,
}

/// `storage-2=85`.
fn measured(text: &str) -> Outcome<(NodeName, Share)> {
    let parts = text.split_once('=');
    let parsed = parts.and_then(|(name, load)| Some((name.parse().ok()?, load.parse().ok()?)));
    parsed.ok_or_else(|| {
        Failure::usage(format!(
            "--cpu {text:?}: write a node and its load, such as storage-2=85"
        ))
    })
}

fn view(nodes: Vec<NodeRisk>, subjects: &[Subject], system: &System, words: Words, notes: Vec<String>) -> RiskView {
    RiskView {
        nodes,
        stopped: system.stopped(),
        losses: system.losses(),
        advice: advice::for_nodes(subjects),
        notes,
        chains: system.chains(),
        words,
    }
}

pub fn of_file(topology: &Topology) -> RiskView {
    let subjects = topology.subjects();
    let by_name: BTreeMap<_, _> = topology.nodes().iter().map(|node| (node.name.as_str(), node)).collect();
    let nodes: Vec<NodeRisk> = rank(subjects.clone())
        .into_iter()
        .map(|node| NodeRisk {
            about: About::InFile {
                services: by_name[node.subject.name.as_str()].services.clone(),
            },
            node,
        })
        .collect();
    let differing = nodes.iter().filter_map(|NodeRisk { node, .. }| {
        let other = Subject {
            cpu_load: by_name[node.subject.name.as_str()].other_cpu_load?,
            ..node.subject.clone()
        };
        Some(format!(
            "{}: the CPU load {} gives the risk {:.3}, and its other_cpu_load {} gives {:.3}.",
            other.name,
            node.subject.cpu_load,
            node.risk,
            other.cpu_load,
            other.risk()
        ))
    });
    let notes = differing.collect();
    let words = Words {
        rack: "rack",
        about: "SERVICES",
    };
    view(nodes, &subjects, topology.system(), words, notes)
}

pub(crate) async fn of_cluster(admin: &Admin, RiskRequest { cpu }: &RiskRequest) -> Outcome<RiskView> {
    let given: Vec<_> = cpu.iter().map(|text| measured(text)).collect::<Outcome<_>>()?;

    let client = admin.client().await?;
    let status = client.status().await?;
    let servers = client.servers().await.into_iter();
    let loads: JoinSet<_> = servers.map(|server| load(client.clone(), server)).collect();
    let loads = loads.join_all().await;

    of_status(&status, &loads.into_iter().flatten().chain(given).collect())
}

/// The share of its cores that a server uses during the next second.
async fn load(client: AdminClient, server: (NodeName, SocketAddr)) -> Option<(NodeName, Share)> {
    let used = async || match client.observe(server, Question::Cpu).await {
        Ok(Answer::Cpu { ns_per_core }) => Some((Duration::from_nanos(ns_per_core), Instant::now())),
        _ => None,
    };
    let (before, begun) = used().await?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let (after, ended) = used().await?;
    let share = after.checked_sub(before)?.div_duration_f64(ended - begun);
    Some((server.0, share.min(1.0).try_into().ok()?))
}

fn of_status(status: &ClusterStatus, cpu: &BTreeMap<NodeName, Share>) -> Outcome<RiskView> {
    let system = live::system(status);
    let known = live::nodes(status, &system, cpu);
    let is_known = |name: &NodeName| known.iter().any(|node| node.subject.name == name.to_string());
    if let Some(name) = cpu.keys().find(|name| !is_known(name)) {
        return Err(Failure::usage(format!(
            "--cpu: {name} is not in the cluster; see: dfs status"
        )));
    }
    let subjects: Vec<Subject> = known.iter().map(|node| node.subject.clone()).collect();
    let assumed = known.iter().any(|node| node.load_source == LoadSource::Assumed);
    let has_signs = known.iter().any(|node| !node.signs.is_empty());
    let mut by_name: BTreeMap<String, LiveNode> = known
        .into_iter()
        .map(|node| (node.subject.name.clone(), node))
        .collect();
    let nodes = rank(subjects.clone()).into_iter().filter_map(|node| {
        let LiveNode { load_source, signs, .. } = by_name.remove(&node.subject.name)?;
        let about = About::Live { load_source, signs };
        Some(NodeRisk { node, about })
    });
    let mut notes = Vec::new();
    if assumed {
        notes.push(
            "Not known: the CPU load of servers that have not told it. \"50 % ?\" is an assumption; give the load that \
             you have measured with --cpu NAME=PERCENT."
                .to_owned(),
        );
    }
    if has_signs {
        notes.push("What to do about signs of failure: dfs health detail".to_owned());
    }
    notes.push("Not known: earlier failures, except bugs in dfs within the last hour.".to_owned());
    let words = Words {
        rack: "machine",
        about: "SIGNS OF FAILURE",
    };
    Ok(view(nodes.collect(), &subjects, &system, words, notes))
}
