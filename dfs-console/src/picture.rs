//! The picture of machines, their disks and the chains, from `dfs status`.

use std::collections::BTreeMap;

use dfs_common::units::readable_size;
use serde_json::Value;

use crate::cells::{Bar, list, mood, plain};

/// Of a larger cluster, it shows those that are worst off.
const MACHINES_MAX: usize = 48;
const CHAINS_MAX: usize = 96;

#[derive(Debug, Default)]
pub(crate) struct Picture {
    pub(crate) machines: Vec<Machine>,
    pub(crate) chains: Vec<Chain>,
    pub(crate) machines_left_out: usize,
    pub(crate) chains_left_out: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Machine {
    pub(crate) name: String,
    pub(crate) mood: &'static str,
    pub(crate) servers: Vec<Part>,
    pub(crate) disks: Vec<Part>,
}

/// A server, or a member of a chain.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) name: String,
    pub(crate) state: String,
    pub(crate) mood: &'static str,
    pub(crate) bar: Option<Bar>,
    pub(crate) detail: String,
}

#[derive(Debug)]
pub(crate) struct Chain {
    pub(crate) id: String,
    pub(crate) mood: &'static str,
    pub(crate) members: Vec<Part>,
    /// Of its repair.
    pub(crate) bar: Option<Bar>,
}

impl Part {
    fn of(server: &Value) -> Self {
        let state = plain(&server["state"]);
        Self {
            name: plain(&server["name"]),
            mood: mood(&state),
            state,
            bar: None,
            detail: String::new(),
        }
    }

    pub(crate) fn number(&self) -> &str {
        self.name.rsplit('-').next().unwrap_or_default()
    }
}

fn rank(mood: &str) -> Option<usize> {
    ["poor", "good"].iter().position(|it| *it == mood)
}

fn worst<'p>(parts: impl Iterator<Item = &'p Part>) -> &'static str {
    parts.map(|it| it.mood).min_by_key(|it| rank(it)).unwrap_or("good")
}

/// Returns how many it has dropped. The others keep their places, so that the picture stays calm.
fn limit<T>(all: &mut Vec<T>, most: usize, mood: impl Fn(&T) -> &'static str) -> usize {
    let left_out = all.len().saturating_sub(most);
    if left_out > 0 {
        all.sort_by_key(|it| rank(mood(it)));
        all.truncate(most);
    }
    left_out
}

pub(crate) fn picture(status: &Value) -> Picture {
    let mut chains: Vec<_> = list(&status["chains"]).iter().map(|it| chain(it, status)).collect();
    let mut machines = BTreeMap::<String, Machine>::new();
    for server in list(&status["meta"]["members"]).iter().chain(list(&status["keys"])) {
        machines
            .entry(plain(&server["machine"]))
            .or_default()
            .servers
            .push(Part::of(server));
    }
    for node in list(&status["storage"]) {
        machines
            .entry(plain(&node["machine"]))
            .or_default()
            .disks
            .push(disk(node, &chains));
    }
    let machines = machines.into_iter().map(|(name, machine)| Machine {
        name,
        mood: worst(machine.servers.iter().chain(&machine.disks)),
        ..machine
    });
    let mut machines: Vec<_> = machines.collect();
    Picture {
        machines_left_out: limit(&mut machines, MACHINES_MAX, |it| it.mood),
        chains_left_out: limit(&mut chains, CHAINS_MAX, |it| it.mood),
        machines,
        chains,
    }
}

fn disk(node: &Value, chains: &[Chain]) -> Part {
    let mut disk = Part::of(node);
    let places = chains
        .iter()
        .flat_map(|it| &it.members)
        .filter(|it| it.name == disk.name);
    let behind = places.filter(|it| it.mood != "good").count();
    if disk.mood == "good" && behind > 0 {
        (disk.state, disk.mood) = (format!("filling {behind}"), "poor");
    } else if disk.mood == "good" && node["duty"] != "active" {
        (disk.state, disk.mood) = (plain(&node["duty"]), "poor");
    }
    let [used, total] = ["used_bytes", "total_bytes"].map(|key| node[key].as_u64().unwrap_or(0));
    if total > 0 {
        disk.bar = Some(Bar::of_limit(used, total));
        disk.detail = format!("{} of {}", readable_size(used), readable_size(total));
    }
    disk
}

fn chain(chain: &Value, status: &Value) -> Chain {
    let members: Vec<_> = list(&chain["members"]).iter().map(Part::of).collect();
    let serving = members.iter().filter(|it| it.mood == "good").count();
    let resync = list(&status["resyncs"]).iter().find(|it| it["chain"] == chain["id"]);
    let progress = resync.and_then(|it| it["bytes_done"].as_u64().zip(it["bytes_total"].as_u64()));
    Chain {
        id: plain(&chain["id"]),
        mood: match serving {
            _ if serving == members.len() => "good",
            0 | 1 => "bad",
            _ => "poor",
        },
        members,
        bar: progress.map(|(done, total)| Bar::of_progress(done, total)),
    }
}
