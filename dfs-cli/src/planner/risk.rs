//! `dfs risk`: which node is most likely to bring the system down, and what would stop.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use dfs_client::AdminClient;
use dfs_common::NodeName;
use dfs_common::wire::meta::ClusterStatus;
use dfs_common::wire::observe::{Answer, Question};
use dfs_planner::live::{self, LiveNode, LoadSource};
use dfs_planner::{EXAMPLE, Loss, Ranked, Share, Stop, Subject, System, rank};
use serde::Serialize;
use tokio::task::JoinSet;

use super::advice::{self, Advice};
use super::text::{WIDTH, add_row, print_wrapped};
use super::{file, losses};
use crate::args::{ClusterArgs, RiskArgs};
use crate::cluster::status;
use crate::failure::{Code, Failure, Outcome};
use crate::output::{self, Table};
use crate::system::runtime;

/// What `-o json` prints. The names are an interface.
#[derive(Debug, Serialize)]
struct View {
    nodes: Vec<NodeView>,
    /// What has stopped already.
    stopped: Vec<Stop>,
    /// What stops if a node, a rack or two nodes fail.
    losses: Vec<Loss>,
    advice: Vec<Advice>,
    /// What the reader should know about these figures.
    notes: Vec<String>,
    #[serde(skip)]
    chains: usize,
    #[serde(skip)]
    words: Words,
}

/// Words that differ between a topology file and a running cluster.
#[derive(Debug)]
struct Words {
    rack: &'static str,
    about: &'static str,
}

#[derive(Debug, Serialize)]
struct NodeView {
    #[serde(flatten)]
    node: Ranked,
    #[serde(flatten)]
    about: About,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum About {
    InFile {
        services: Vec<String>,
    },
    Live {
        load_source: LoadSource,
        /// Signs of a failure.
        signs: Vec<String>,
    },
}

pub(crate) fn run(arguments: &RiskArgs) -> Outcome {
    if arguments.example {
        output::document(EXAMPLE.trim_end());
        return Ok(Code::Ok);
    }
    let view = match &arguments.topology {
        Some(path) => of_file(path)?,
        None => of_cluster(&arguments.show.cluster, &arguments.cpu)?,
    };
    output::print(arguments.show.output, &view, || print(&view))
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

fn view(nodes: Vec<NodeView>, subjects: &[Subject], system: &System, words: Words, notes: Vec<String>) -> View {
    View {
        nodes,
        stopped: system.stopped(),
        losses: system.losses(),
        advice: advice::for_nodes(subjects),
        notes,
        chains: system.chains(),
        words,
    }
}

fn of_file(path: &Path) -> Outcome<View> {
    let topology = file::read(path)?;
    let subjects = topology.subjects();
    let by_name: BTreeMap<_, _> = topology.nodes().iter().map(|node| (node.name.as_str(), node)).collect();
    let nodes: Vec<NodeView> = rank(subjects.clone())
        .into_iter()
        .map(|node| NodeView {
            about: About::InFile {
                services: by_name[node.subject.name.as_str()].services.clone(),
            },
            node,
        })
        .collect();
    let differing = nodes.iter().filter_map(|NodeView { node, .. }| {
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
    Ok(view(nodes, &subjects, topology.system(), words, notes))
}

fn of_cluster(cluster: &ClusterArgs, cpu: &[String]) -> Outcome<View> {
    let given: Vec<_> = cpu.iter().map(|text| measured(text)).collect::<Outcome<_>>()?;
    let (status, loads) = runtime::block_on(async {
        let client = status::connect(cluster).await?;
        let status = client.status().await?;
        let servers = client.servers().await.into_iter();
        let loads: JoinSet<_> = servers.map(|server| load(client.clone(), server)).collect();
        let loads = loads.join_all().await;
        client.close().await;
        Outcome::Ok((status, loads))
    })?;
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

fn of_status(status: &ClusterStatus, cpu: &BTreeMap<NodeName, Share>) -> Outcome<View> {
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
        Some(NodeView { node, about })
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

fn print(view: &View) {
    let mut table = Table::new(&[
        "RANK",
        "NODE",
        "RISK",
        "LEVEL",
        "FAILURE",
        "LOAD",
        "CRITICALITY",
        "REDUNDANCY",
        view.words.about,
    ]);
    let longest = view
        .nodes
        .iter()
        .map(|view| view.node.subject.name.chars().count())
        .max();
    let name = longest.unwrap_or(0).max(4);
    // The widths of the columns before the last, and the gaps between them.
    let fixed = 4 + name + 6 + 8 + 9 + 8 + 11 + 10 + 8 * 2;
    for NodeView { node, about } in &view.nodes {
        let subject = &node.subject;
        let (load_source, about) = match about {
            About::InFile { services } => (LoadSource::Measured, services),
            About::Live { load_source, signs } => (*load_source, signs),
        };
        let question = if load_source == LoadSource::Assumed { " ?" } else { "" };
        let load = format!("{}{question}", subject.cpu_load);
        add_row(
            &mut table,
            &[
                (&node.rank.to_string(), 4),
                (&subject.name, name),
                (&format!("{:.3}", node.risk), 6),
                (node.level.as_str(), 8),
                (&subject.failure.to_string(), 9),
                (&load, 8),
                (&format!("{:.2}", subject.criticality), 11),
                (&subject.redundancy.to_string(), 10),
                (&about.join(", "), WIDTH.saturating_sub(fixed).max(12)),
            ],
        );
    }
    table.print();
    for note in &view.notes {
        print_wrapped(note);
    }
    if !view.stopped.is_empty() {
        let stopped = losses::describe(&view.stopped, view.chains);
        output::paragraph(&format!("Stopped already: {stopped}"));
    }
    output::line("");
    losses::print(&view.losses, view.words.rack, view.chains);
    output::line("");
    advice::print(&view.advice);
}
