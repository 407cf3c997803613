//! What a cluster writes to its logs: no alarms while it is healthy, and one line about a problem,
//! not one a second.

use std::fs;
use std::thread;
use std::time::Duration;

use dfs_tests::{DevCluster, run_in, step};

/// A machine that pauses every process for half a second is not healthy, so its logs prove nothing.
/// The test tries this many new clusters until one runs undisturbed.
const ATTEMPTS: usize = 4;

/// The warnings and errors in the logs.
struct Alarms {
    lines: Vec<String>,
    /// A process has logged that it was paused.
    stood_still: bool,
}

fn alarms(cluster: &DevCluster) -> Alarms {
    let mut alarms = Alarms {
        lines: Vec::new(),
        stood_still: false,
    };
    for entry in fs::read_dir(cluster.data.join("log")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let text = fs::read_to_string(&path).unwrap();
        for line in text
            .lines()
            .filter(|line| line.contains(" WARN ") || line.contains(" ERROR "))
        {
            if line.contains("stood still") {
                alarms.stood_still = true;
            } else {
                alarms.lines.push(format!("{name}: {line}"));
            }
        }
    }
    alarms
}

/// Checks the alarms, and returns their number. `None`: the machine was paused, so they prove
/// nothing.
fn judge(cluster: &DevCluster, what: &str, is_right: impl Fn(&[String]) -> bool) -> Option<usize> {
    let alarms = alarms(cluster);
    if is_right(&alarms.lines) {
        return Some(alarms.lines.len());
    }
    assert!(alarms.stood_still, "{what}:\n{}", alarms.lines.join("\n"));
    None
}

fn live_and_lose_a_server() -> Option<()> {
    let cluster = DevCluster::up();
    let _ = run_in(&cluster.mount, &step("logs-use", &[])).expect_ok("ordinary use");
    thread::sleep(Duration::from_secs(5));
    judge(
        &cluster,
        "a healthy cluster has nothing to complain of",
        <[_]>::is_empty,
    )?;

    let away = ["meta-1", "meta-2", "meta-3"]
        .into_iter()
        .find(|name| *name != cluster.leader())
        .unwrap();
    cluster.kill(away);
    thread::sleep(Duration::from_secs(6));
    let is_named = |line: &String| {
        line.starts_with("meta") && line.contains(&format!("server {} of this group", &away["meta-".len()..]))
    };
    let told = judge(
        &cluster,
        &format!("{away} is away, which is to be said once"),
        |lines| lines.len() <= 3 && lines.iter().any(is_named),
    )?;
    cluster.start(away);
    cluster.wait_healthy(Duration::from_mins(1));
    let _ = cluster.down().expect_ok("dev down");
    judge(&cluster, "neither its return nor the end is an error", |lines| {
        lines.len() == told
    })?;
    Some(())
}

#[test]
fn logs_tell_what_is_wrong_and_nothing_else() {
    let judged = (0..ATTEMPTS).any(|_| live_and_lose_a_server().is_some());
    if !judged {
        eprintln!("the logs could not be judged: in {ATTEMPTS} attempts this machine stood still each time");
    }
}

/// The peer and the trace of every request that a server has answered, from its log.
fn answered(cluster: &DevCluster, server: &str) -> Vec<(String, String)> {
    let log = fs::read_to_string(cluster.data.join(format!("log/{server}.log"))).unwrap();
    let word = |line: &str, name: &str| Some(line.split(name).nth(1)?.split_whitespace().next()?.to_owned());
    log.lines()
        .filter(|line| line.contains("answered a request"))
        .filter_map(|line| Some((word(line, " peer=")?, word(line, " trace=")?)))
        .collect()
}

#[test]
fn one_write_has_one_trace_in_the_logs_of_all_that_worked_for_it() {
    const NODES: [&str; 3] = ["storage-1", "storage-2", "storage-3"];
    let cluster = DevCluster::up();
    for node in NODES {
        cluster.kill(node);
        cluster.start_with(node, &[("RUST_LOG", "info,dfs_net=debug")]);
        cluster.wait_healthy(Duration::from_mins(1));
    }
    let _ = run_in(&cluster.mount, "head -c 100K /dev/urandom > file && sync file").expect_ok("a write");
    let answered = NODES.map(|node| answered(&cluster, node));
    let from = |role: &str, at: usize, trace: &String| {
        let mut those = answered[at].iter();
        those.any(|(peer, other)| peer.starts_with(role) && other == trace)
    };
    let of_clients = answered.iter().flatten().filter(|(peer, _)| peer.starts_with("client"));
    let followed = of_clients.clone().any(|(_, trace)| {
        let passed_on = (0..3).filter(|&at| from("storage", at, trace)).count();
        passed_on == 2 && (0..3).any(|at| from("client", at, trace))
    });
    assert!(followed, "{answered:#?}");
}
