//! Every process of a cluster exports its metrics: few, in both formats, with the labels of
//! docs/reference/metrics.md, and they count what programs do.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, dfs, run_in, step};
use serde_json::Value;

const DOCUMENT: &str = include_str!("../../../docs/reference/metrics.md");

const SAMPLES_MAX: usize = 250;

const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0";
const CLASSIC: &str = "text/plain; version=0.0.4";

/// The samples of one process: name, labels and value.
struct Page(Vec<(String, BTreeMap<String, String>, f64)>);

impl Page {
    /// Parses a page, and fails on everything that the format does not allow.
    fn parse(text: &str, format: &str) -> Self {
        let mut types: BTreeMap<&str, &str> = BTreeMap::new();
        let mut samples = Vec::new();
        let mut lines = text.lines().peekable();
        while let Some(line) = lines.next() {
            if let Some(comment) = line.strip_prefix("# ") {
                if let Some(family) = comment.strip_prefix("TYPE ") {
                    let (name, kind) = family.split_once(' ').unwrap();
                    assert!(types.insert(name, kind).is_none(), "{name} is described twice");
                } else if comment == "EOF" {
                    assert!(format == OPENMETRICS && lines.peek().is_none(), "{comment}");
                } else {
                    assert!(comment.starts_with("HELP ") || comment.starts_with("UNIT "), "{line}");
                }
                continue;
            }
            let (line, exemplar) = line.split_once(" # ").unwrap_or((line, ""));
            assert!(
                exemplar.is_empty() || (format == OPENMETRICS && exemplar.starts_with("{trace_id=")),
                "{exemplar}"
            );
            let (series, value) = line.rsplit_once(' ').unwrap();
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            let labels = labels.strip_suffix('}').unwrap();
            let labels = labels.split(',').filter(|label| !label.is_empty()).map(|label| {
                let (name, value) = label.split_once('=').unwrap();
                let value = value
                    .strip_prefix('"')
                    .and_then(|value| value.strip_suffix('"'))
                    .unwrap();
                (name.to_owned(), value.to_owned())
            });
            let mut families = types.iter().filter(|(family, _)| name.starts_with(**family));
            let (family, kind) = families.next_back().unwrap();
            let suffix = &name[family.len()..];
            let fits = match *kind {
                "histogram" => matches!(suffix, "_bucket" | "_sum" | "_count"),
                "counter" if format == OPENMETRICS => suffix == "_total",
                "counter" => suffix.is_empty() && name.ends_with("_total"),
                _ => suffix.is_empty(),
            };
            assert!(fits, "{name} is no sample of the {kind} {family}");
            samples.push((name.to_owned(), labels.collect(), value.parse().unwrap()));
        }
        assert_eq!(text.ends_with("# EOF\n"), format == OPENMETRICS);
        Self(samples)
    }

    fn get(&self, name: &str, operation: &str) -> f64 {
        let found = self.0.iter().find(|(of, labels, _)| {
            of == name && labels.get("operation").is_none_or(|other| other == operation) && !labels.contains_key("le")
        });
        found.unwrap_or_else(|| panic!("no {name} {operation}")).2
    }

    /// Only values that the document lists, so that no label grows with the cluster.
    fn check_labels(&self) {
        for (name, labels, _) in &self.0 {
            for (label, value) in labels {
                let is_known = match label.as_str() {
                    "operation" | "error" => DOCUMENT.contains(&format!("\n| {value} | ")),
                    "le" => name.ends_with("_bucket"),
                    _ => false,
                };
                assert!(is_known, "{name} has the unknown label {label}=\"{value}\"");
            }
        }
    }
}

fn fetch(address: &str, format: &str) -> Page {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    write!(stream, "GET /metrics HTTP/1.1\r\nHost: dfs\r\nAccept: {format}\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    assert!(head.starts_with("HTTP/1.1 200 OK") && head.contains(format), "{head}");
    Page::parse(body, format)
}

/// The address of each process, by name.
fn addresses(cluster: &DevCluster) -> BTreeMap<String, String> {
    let data = cluster.data.to_str().unwrap();
    let listed = dfs(["dev", "ps", "--data", data, "-o", "json"]).expect_ok("dev ps");
    let listed: Value = serde_json::from_str(&listed.stdout).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let rows = listed.as_array().unwrap().iter();
    rows.map(|row| (text(&row["name"]), text(&row["metrics"]))).collect()
}

/// How many requests of mounts the metadata servers answer during `work`: reads and leases
/// together, or changes if those are more. Heartbeats and consensus go by the clock, and would
/// count how slow the machine is.
pub(crate) fn metadata_requests(cluster: &DevCluster, work: impl FnOnce()) -> f64 {
    let count = || [&["read", "lease"][..], &["change"]].map(|classes| requests_so_far(cluster, classes));
    let before = count();
    work();
    let after = count();
    assert!(after[0] > 0.0 && after[1] > 0.0, "nothing is counted");
    (after[0] - before[0]).max(after[1] - before[1])
}

fn requests_so_far(cluster: &DevCluster, classes: &[&str]) -> f64 {
    let servers = addresses(cluster)
        .into_iter()
        .filter(|(name, _)| name.starts_with("meta"));
    let samples = servers.flat_map(|(_, address)| fetch(&address, CLASSIC).0);
    let counts = samples.filter(|(name, ..)| name == "dfs_metadata_request_duration_seconds_count");
    let counts = counts.filter(|(_, labels, _)| classes.contains(&labels["operation"].as_str()));
    counts.map(|(.., count)| count).sum()
}

#[test]
fn every_process_counts_what_programs_do() {
    let cluster = DevCluster::up();
    let addresses = addresses(&cluster);
    assert_eq!(addresses.len(), 10);
    let targets = fs::read_to_string(cluster.data.join("metrics.json")).unwrap();
    let targets: Value = serde_json::from_str(&targets).unwrap();
    for target in targets.as_array().unwrap() {
        let name = target["labels"]["node"].as_str().unwrap();
        assert_eq!(target["targets"][0].as_str(), Some(addresses[name].as_str()));
    }
    let fetch_all = || -> BTreeMap<&String, Page> {
        let pages = addresses.iter();
        pages
            .map(|(name, address)| (name, fetch(address, OPENMETRICS)))
            .collect()
    };
    let before = fetch_all();
    for (name, page) in &before {
        assert!(page.0.len() < SAMPLES_MAX, "{name} exports {} samples", page.0.len());
        page.check_labels();
        assert_eq!(fetch(&addresses[*name], CLASSIC).0.len(), page.0.len());
    }

    let work = step("metrics-work", &[]);
    let _ = run_in(&cluster.mount, &work).expect_ok("work on the mount");
    // A page may be a tenth of a second old.
    thread::sleep(Duration::from_millis(200));
    let after = fetch_all();
    let more = |role: &str, metric: &str, operation: &str| -> f64 {
        let names = after.keys().filter(|name| name.starts_with(role));
        names
            .map(|name| after[name].get(metric, operation) - before[name].get(metric, operation))
            .sum()
    };
    for (role, work, operations) in [
        (
            "mount",
            "dfs_mount_operation",
            &[
                ("create", 21),
                ("write", 20),
                ("fsync", 20),
                ("remove", 1),
                ("rename", 1),
            ][..],
        ),
        ("meta", "dfs_metadata_request", &[("change", 1), ("heartbeat", 1)]),
        ("meta", "dfs_consensus_step", &[("propose", 1)]),
        ("meta", "dfs_disk_operation", &[("sync", 1)]),
        ("storage", "dfs_chain_request", &[("mutate", 20), ("forward", 20)]),
        ("storage", "dfs_disk_operation", &[("write", 60), ("sync", 1)]),
    ] {
        for &(operation, least) in operations {
            let count = more(role, &format!("{work}_duration_seconds_count"), operation);
            assert!(
                count >= f64::from(least),
                "{work} {operation}: {count}, at least {least}"
            );
            let seconds = more(role, &format!("{work}_duration_seconds_sum"), operation);
            assert!(
                seconds > 0.0 && seconds < 60.0 * count,
                "{work} {operation} took {seconds} s"
            );
        }
    }
    assert!((200.0 * 1024.0..1e6).contains(&more("mount", "dfs_mount_written_bytes_total", "")));
    assert!(more("storage", "dfs_network_received_bytes_total", "") > 3.0 * 200.0 * 1024.0);
    let leaders: f64 = after
        .iter()
        .filter(|(name, _)| name.starts_with("meta"))
        .map(|(_, page)| page.get("dfs_metadata_leads", ""))
        .sum();
    assert!((leaders - 1.0).abs() < f64::EPSILON, "{leaders} leaders");
    // A file that does not exist is no error.
    assert!(more("mount", "dfs_mount_operation_errors_total", "lookup") < 1.0);
}

#[test]
fn a_mount_whose_port_is_taken_works_and_exports_later() {
    let mut cluster = DevCluster::up();
    // Not a port from which the kernel lets connections begin: one to itself would succeed.
    let taken = (20_000..30_000).find_map(|port| TcpListener::bind(("127.0.0.1", port)).ok());
    let taken = taken.unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let log = cluster.local().join("mount.log");
    let option = format!("metrics={address}");
    let (data, log_file) = (cluster.data.clone(), log.to_str().unwrap());
    let mount = cluster.mount_with(&data, "metrics", &["-o", &option, "--log-file", log_file]);
    let _ = run_in(&mount, "echo 1 > file && sync file").expect_ok("a write");
    let said = fs::read_to_string(&log).unwrap();
    let complaints: Vec<_> = said.lines().filter(|line| line.contains("not exported")).collect();
    assert!(
        matches!(&complaints[..], [line] if line.contains(&address) && line.contains("--metrics")),
        "{said}"
    );
    drop(taken);
    let end = Instant::now() + Duration::from_secs(20);
    while TcpStream::connect(&address).is_err() {
        assert!(Instant::now() < end, "not exported: {said}");
        thread::sleep(Duration::from_millis(100));
    }
    assert!(fetch(&address, CLASSIC).get("dfs_mount_operation_duration_seconds_count", "write") >= 1.0);
}
