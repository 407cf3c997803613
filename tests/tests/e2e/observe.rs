//! The commands that show what a real cluster does. Most checks are in tests/suites/observe.
#![allow(clippy::print_stdout, reason = "the long runs show what they have measured")]

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::process::dfs_binary;
use dfs_tests::{DevCluster, Finished, dfs, shell};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

fn json(finished: Finished) -> Value {
    let finished = finished.expect_ok("a command that prints JSON");
    serde_json::from_str(&finished.stdout).unwrap()
}

/// Runs a script of tests/suites/observe with its arguments, or one such as `../upgrade/mount`.
pub(crate) fn script(cluster: &DevCluster, line: &str) {
    let (name, arguments) = line.split_once(' ').unwrap_or((line, ""));
    let mut python = Command::new("timeout");
    python.args([
        "-s",
        "INT",
        "-k",
        "10",
        if ["sla", "alerts"].contains(&name) {
            "2400"
        } else {
            "900"
        },
        "python3",
        "-B",
    ]);
    python.arg(format!("{}/suites/observe/{name}.py", env!("CARGO_MANIFEST_DIR")));
    python.env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/suites/observe"));
    python.args([dfs_binary(), &cluster.data, &cluster.mount]);
    let done = python.args(arguments.split_whitespace()).output().unwrap();
    print!("{}", String::from_utf8_lossy(&done.stdout));
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

#[test]
fn why_names_the_thing_the_cause_and_the_next_step() {
    script(&DevCluster::up(), "why");
}

#[test]
fn top_tells_who_does_what_and_logs_follow_their_schema() {
    script(&DevCluster::up(), "top");
}

#[test]
fn an_sla_report_shows_an_outage_and_can_be_recomputed() {
    script(&DevCluster::up(), "sla 1 6");
}

#[test]
fn the_console_does_what_commands_do_and_a_viewer_changes_nothing() {
    script(&DevCluster::up(), "console");
}

#[test]
fn users_of_the_console_see_and_do_what_their_roles_allow() {
    script(&DevCluster::up(), "logins");
}

#[test]
#[ignore = "long: cargo xtask long observe"]
fn real_tools_get_what_they_expect() {
    let pictures = concat!(env!("CARGO_TARGET_TMPDIR"), "/screenshots");
    fs::create_dir_all(pictures).unwrap();
    let cluster = DevCluster::up_with(&["--storage", "5", "--gateway"]);
    script(&cluster, &format!("console browser {pictures}"));
    drop(cluster);
    for line in ["why all", "top tmux", "collector", "load", "alerts"] {
        script(&DevCluster::up_on_disk(), line);
    }
}

#[test]
#[ignore = "long: cargo xtask long observe"]
fn rsyslog_ships_the_logs() {
    script(&DevCluster::up(), "shipping");
}

#[test]
#[ignore = "long: cargo xtask long observe"]
fn an_sla_of_half_an_hour_with_ten_faults() {
    script(&DevCluster::up_on_disk(), "sla 10 180");
}

#[test]
fn the_failover_demonstration_loses_nothing() {
    let cluster = DevCluster::up();
    let printed = dfs(["plan", "demo", "--data", cluster.data.to_str().unwrap(), "-o", "json"]);
    crate::interface::check_json("plan demo", || printed.clone());
    let timelines = json(printed);
    let timelines = timelines.as_array().unwrap();
    assert_eq!(timelines.len(), 4);
    for it in timelines {
        let times =
            ["detected_ms", "isolated_ms", "promoted_ms", "recovered_ms"].map(|stage| it[stage].as_u64().unwrap());
        assert!(
            times.is_sorted() && it["wrong"] == 0 && it["writes"].as_u64() > Some(0),
            "{it}"
        );
    }
}

#[test]
fn a_profile_shows_what_programs_did_meanwhile() {
    let mut cluster = DevCluster::up();
    let mount = cluster.mount.to_str().unwrap().to_owned();
    fs::write(cluster.mount.join("before"), "x").unwrap();
    let profile = thread::spawn({
        let mount = mount.clone();
        move || json(dfs(["profile", &mount, "--seconds", "3", "-o", "json"]))
    });
    thread::sleep(Duration::from_secs(1));
    for number in 0..20 {
        let file = fs::File::create(cluster.mount.join(format!("file-{number}"))).unwrap();
        file.sync_all().unwrap();
    }
    let profile = profile.join().unwrap();
    let rows = profile["operations"].as_array().unwrap();
    let count = |name: &str| {
        rows.iter()
            .find(|row| row["operation"] == name)
            .map(|row| &row["count"])
    };
    assert_eq!(
        (count("create"), count("fsync")),
        (Some(&20.into()), Some(&20.into())),
        "{profile:#}"
    );
    assert_eq!(count("write"), None, "that was before: {profile:#}");
    let times: Vec<_> = rows.iter().map(|row| row["total_seconds"].as_f64().unwrap()).collect();
    assert!(times.is_sorted_by(|a, b| a >= b), "{profile:#}");

    let refusal = |mount: &Path| {
        let refused = dfs(["profile", mount.to_str().unwrap(), "--seconds", "1"]);
        assert!(
            refused.code == Some(1) && refused.stderr.lines().count() == 1,
            "{refused:?}"
        );
        refused.stderr
    };
    let silent = cluster.mount_again();
    assert!(refusal(&silent).contains("exports no metrics"));
    let targets: Value = serde_json::from_slice(&fs::read(cluster.data.join("metrics.json")).unwrap()).unwrap();
    let mut targets = targets.as_array().unwrap().iter();
    let target = targets.find(|target| target["labels"]["node"] == "mount").unwrap();
    let address = target["targets"][0].as_str().unwrap();
    let credentials = cluster.data.clone();
    let second = cluster.mount_with(&credentials, "second", &["--metrics", address]);
    assert!(refusal(&second).contains("its own address"));
    let elsewhere = dfs(["profile", "/proc"]);
    assert!(elsewhere.stderr.contains("not on a mount of dfs"), "{elsewhere:?}");
}

#[test]
fn a_benchmark_leaves_nothing_behind() {
    let cluster = DevCluster::up();
    let mount = cluster.mount.to_str().unwrap();
    let is_empty = || fs::read_dir(&cluster.mount).unwrap().next().is_none();
    let first = dfs(["bench", mount, "--seconds", "2", "-o", "json"]).expect_ok("bench");
    let result: Value = serde_json::from_str(&first.stdout).unwrap();
    let rows = result["rows"].as_array().unwrap();
    assert_eq!(rows.len(), 8);
    assert!(
        rows.iter().all(|row| row["operations"].as_u64() > Some(0)),
        "{result:#}"
    );
    assert!(is_empty());

    let saved = cluster.local().join("first.json");
    fs::write(&saved, &first.stdout).unwrap();
    let compared = dfs(["bench", mount, "--seconds", "1", "--compare", saved.to_str().unwrap()]);
    let compared = compared.expect_ok("bench --compare").stdout;
    assert!(
        compared.contains("RATIO") && compared.lines().count() == 10,
        "{compared}"
    );

    let mut endless = Command::new(dfs_binary())
        .args(["bench", mount, "--seconds", "600"])
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let begun = Instant::now();
    while is_empty() {
        assert!(begun.elapsed() < Duration::from_secs(10), "it does not begin");
        thread::sleep(Duration::from_millis(50));
    }
    thread::sleep(Duration::from_millis(300));
    let pid = i32::try_from(endless.id()).ok().and_then(Pid::from_raw).unwrap();
    kill_process(pid, Signal::INT).unwrap();
    assert_eq!(endless.wait().unwrap().code(), Some(1));
    assert!(is_empty(), "an interrupted benchmark removes its files");
}

/// Bytes of each secret that are looked for.
const PART: usize = 32;

/// The beginning of every line in the files with keys and certificates of a cluster, also as the
/// bytes that hex digits stand for.
fn secrets(cluster: &DevCluster) -> HashSet<Vec<u8>> {
    let places = "ca credentials admin nodes/*/credentials root.key";
    let files = shell(&format!("cd {} && find {places} -type f", cluster.data.display()));
    let mut secrets = HashSet::new();
    for file in files.lines() {
        let text = fs::read_to_string(cluster.data.join(file)).unwrap();
        for line in text
            .lines()
            .filter(|line| line.len() >= PART && !line.starts_with("-----"))
        {
            secrets.insert(line.as_bytes()[..PART].to_vec());
            let digits = (0..line.len() / 2).map(|at| u8::from_str_radix(&line[2 * at..2 * at + 2], 16));
            let bytes = digits.collect::<Result<Vec<u8>, _>>().ok();
            secrets.extend(bytes.filter(|bytes| bytes.len() == PART));
        }
    }
    secrets
}

fn find(text: &[u8], secrets: &HashSet<Vec<u8>>) -> Vec<String> {
    let found = text.windows(PART).filter(|window| secrets.contains(*window));
    found
        .map(|window| String::from_utf8_lossy(window).into_owned())
        .collect()
}

/// Makes a bundle, and returns its bytes and the directory to which it is unpacked.
fn bundle(cluster: &DevCluster, name: &str) -> (Vec<u8>, PathBuf) {
    let file = cluster.local().join(format!("{name}.tar"));
    let _ = cluster
        .admin(&["debug", "bundle", "--to", file.to_str().unwrap()])
        .expect_ok("debug bundle");
    let to = cluster.local().join(name);
    shell(&format!(
        "mkdir {0} && tar -C {0} --strip-components=1 -xf {1}",
        to.display(),
        file.display()
    ));
    (fs::read(&file).unwrap(), to)
}

#[test]
fn a_bundle_has_what_helps_and_no_secret() {
    let cluster = DevCluster::up();
    fs::write(cluster.mount.join("file"), "x").unwrap();
    let read = |directory: &Path, name: &str| fs::read_to_string(directory.join(name)).unwrap();
    let (bytes, unpacked) = bundle(&cluster, "whole");
    let index = read(&unpacked, "index.txt");
    let is_well = |line: &&str| line.starts_with("ok ");
    for part in ["cluster/", "config/", "metrics/", "logs/var/", "machine/proc/"] {
        let lines: Vec<_> = index
            .lines()
            .filter(|line| line.contains(&format!("  {part}")))
            .collect();
        assert!(!lines.is_empty() && lines.iter().all(is_well), "{part}:\n{index}");
    }
    assert_eq!(
        index.lines().filter(|line| line.contains(" metrics/")).count(),
        10,
        "{index}"
    );
    assert!(read(&unpacked, "cluster/sessions.json").contains(cluster.mount.to_str().unwrap()));

    let secrets = secrets(&cluster);
    assert!(secrets.len() > 50, "{}", secrets.len());
    let id = cluster.status().unwrap()["cluster"]
        .as_str()
        .unwrap()
        .as_bytes()
        .to_vec();
    assert!(!find(&bytes, &[id].into()).is_empty(), "what is in it is found");
    assert_eq!(find(&bytes, &secrets), [""; 0]);

    // Without a leader, and with a storage node that is away.
    for name in ["meta-1", "meta-2", "storage-3"] {
        cluster.kill(name);
    }
    let (bytes, unpacked) = bundle(&cluster, "half");
    let index = read(&unpacked, "index.txt");
    assert!(index.contains("missing  cluster/sessions.json: "), "{index}");
    let data = cluster.data.display();
    for name in ["meta-1", "meta-3", "storage-3"] {
        assert!(
            index.contains(&format!("ok       logs{data}/log/{name}.log")),
            "{index}"
        );
    }
    assert_eq!(find(&bytes, &secrets), [""; 0]);
}
