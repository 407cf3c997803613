//! `dfs chain`: lists chains, watches them change, and compares their replicas.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use dfs_admin::admin::Admin;
use dfs_admin::cluster::chain::{ChainComparison, ReplicaDigest};
use dfs_admin::cluster::status::{self, ChainView, ResyncView};
use dfs_command::{Code, Failure, Format, Outcome, ShowArgs, block_on, config, output};
use dfs_common::ErrorCode;
use dfs_health::Health;
use itertools::Itertools;
use serde::Serialize;

use crate::args::ChainVerb;
use crate::calling;

/// How many differing chunks of a chain a table lists; JSON lists all.
const DIFFERENCES_SHOWN: usize = 10;

/// When `watch` ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Until {
    FirstLook,
    Healthy,
    Interrupted,
}

pub(crate) fn run(verb: &ChainVerb) -> Outcome {
    match verb {
        ChainVerb::List(show) => calling::list(show, Admin::chain_list, |all| super::tables::print_chains(all)),
        ChainVerb::Show(it) => it.print(Admin::chain_show, |one| {
            super::tables::print_chains(std::slice::from_ref(one));
        }),
        ChainVerb::Watch {
            once,
            until_healthy,
            interval,
            show,
        } => {
            if !(0.05..=3600.0).contains(interval) {
                return Err(Failure::usage("--interval must lie between 0.05 and 3600 seconds"));
            }
            let until = match (once, until_healthy) {
                (true, _) => Until::FirstLook,
                (false, true) => Until::Healthy,
                (false, false) => Until::Interrupted,
            };
            block_on(watch(show, Duration::from_secs_f64(*interval), until))
        }
        ChainVerb::Verify(it) => {
            let is_equal = it.answer(Admin::chain_verify, print_verify)?.equal;
            Ok(if is_equal { Code::Ok } else { Code::Failed })
        }
    }
}

/// One update of `watch`.
#[derive(Debug, Serialize)]
struct Look<'a> {
    health: Health,
    chains: &'a [ChainView],
    resyncs: &'a [ResyncView],
}

async fn watch(show: &ShowArgs, interval: Duration, until: Until) -> Outcome {
    let client = config::find(&show.cluster)?.connect_admin().await?;
    let mut rates = Rates::default();
    let start = Instant::now();
    let print_timed = |text: &str| output::line(&format!("{:7.1} s  {text}", start.elapsed().as_secs_f64()));
    loop {
        let view = match client.status().await {
            Ok(status) => status::view(&status),
            // Elections and restarts are what the user is watching for, so continue.
            Err(error) if until != Until::FirstLook && error.code != ErrorCode::Unauthorized => {
                if show.output == Format::Table {
                    print_timed(&format!("no answer: {}", error.detail));
                }
                pause(interval).await?;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        match show.output {
            // One object per line, so that a program can read the stream.
            Format::Json => output::line(&serde_json::to_string(&Look {
                health: view.health,
                chains: &view.chains,
                resyncs: &view.resyncs,
            })?),
            Format::Table => {
                print_timed(&format!("health {}", output::coloured(&view.health.to_string())));
                super::tables::print_chains(&view.chains);
                for resync in &view.resyncs {
                    let rate = rates.of(resync, Instant::now());
                    let rate = rate.map_or_else(String::new, |rate| format!(", {}/s", output::bytes(rate)));
                    output::line(&format!("{}{rate}", super::tables::resync_line(resync)));
                }
                output::line("");
            }
        }
        if until == Until::FirstLook || (until == Until::Healthy && view.health == Health::Ok) {
            client.close().await;
            return Ok(Code::Ok);
        }
        pause(interval).await?;
    }
}

async fn pause(interval: Duration) -> Outcome<()> {
    tokio::select! {
        () = tokio::time::sleep(interval) => Ok(()),
        _ = tokio::signal::ctrl_c() => Err(Failure::new("interrupted")),
    }
}

/// Bytes per second of each resync, from one update to the next.
#[derive(Debug, Default)]
struct Rates(BTreeMap<(u32, String), (u64, Instant)>);

impl Rates {
    /// Bytes per second since the last update; `None` at the first one.
    fn of(&mut self, resync: &ResyncView, now: Instant) -> Option<u64> {
        let before = self
            .0
            .insert((resync.chain, resync.to.clone()), (resync.bytes_done, now));
        before.map(|(bytes, at)| {
            let millis = now.duration_since(at).as_millis().max(1);
            (u128::from(resync.bytes_done.saturating_sub(bytes)) * 1000 / millis) as u64
        })
    }
}

fn describe_replica(replica: &ReplicaDigest) -> String {
    let name = &replica.name;
    let (Some(version), Some(digest)) = (&replica.version, &replica.digest) else {
        return format!("{name} does not have it");
    };
    let rotten = replica
        .rotten_block
        .map_or(String::new(), |block| format!(" block {block} rotten"));
    format!("{name} v{version} {}{rotten}", digest.get(..8).unwrap_or(digest))
}

fn print_verify(view: &ChainComparison) {
    for chain in &view.chains {
        let print = |text: &str| output::line(&format!("chain {}: {text}", chain.chain));
        for difference in chain.differing.iter().take(DIFFERENCES_SHOWN) {
            let replicas = difference.replicas.iter().map(describe_replica).join(", ");
            print(&format!("chunk {} differs: {replicas}", difference.chunk));
        }
        let more = chain.differing.len().saturating_sub(DIFFERENCES_SHOWN);
        if more > 0 {
            print(&format!("{more} more chunks differ"));
        }
        for reason in &chain.unreachable {
            print(&format!("not compared: {reason}"));
        }
        if chain.compared.len() < 2 {
            print(&format!("only {} replica in sync", chain.compared.len()));
        }
    }
    if view.equal {
        output::line(&format!(
            "all replicas are equal: {} chunks on {} chains",
            view.chunks,
            view.chains.len()
        ));
    }
}
