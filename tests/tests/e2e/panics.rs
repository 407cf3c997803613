//! A bug in dfs must cost one process a moment, and nobody any data.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, shell};

/// Appends lines, and makes each durable before the next. Returns their number.
fn append_until(stop: &AtomicBool, path: &Path) -> u64 {
    let mut file = OpenOptions::new().create(true).append(true).open(path).unwrap();
    let mut lines = 0;
    while !stop.load(Ordering::Relaxed) {
        writeln!(file, "line {lines}").unwrap();
        file.sync_all().unwrap();
        lines += 1;
        if lines % 50 == 0 {
            fs::write(path.with_extension(lines.to_string()), b"x").unwrap();
        }
    }
    lines
}

fn wait_for(what: &str, cluster: &DevCluster, mut is_so: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !is_so() {
        assert!(
            begun.elapsed() < Duration::from_secs(20),
            "{what}: {}",
            cluster.admin(&["health", "detail"]).stdout
        );
        thread::sleep(Duration::from_millis(50));
    }
}

/// Ends the writer when an assertion fails too. Otherwise the test would hang.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn panics_of_key_servers(logs: &Path) -> usize {
    let text = shell(&format!("cat {}/keys-*.log", logs.display()));
    text.matches("was told to panic; please report it").count()
}

#[test]
fn a_process_that_panics_is_named_and_its_work_goes_on() {
    let (cluster, panics) = DevCluster::up_with_panics();
    let stop = AtomicBool::new(false);
    let log = cluster.mount.join("log");
    let logs = cluster.data.join("log");
    let lines = thread::scope(|scope| {
        let stopper = StopOnDrop(&stop);
        let writer = scope.spawn(|| append_until(&stop, &log));
        for task in ["storage", "meta", "mount", "storage", "meta"] {
            cluster.wait_healthy(Duration::from_secs(30));
            cluster.wait_settled(Duration::from_secs(30));
            let mut taken = panics_of_key_servers(&logs);
            fs::write(panics.join(task), b"").unwrap();
            // Health names a server `meta-2`, and a mount `mount HOST:PATH`.
            wait_for(task, &cluster, || {
                // Key servers run the same consensus task, so one of them may take the request.
                let now_taken = panics_of_key_servers(&logs);
                if std::mem::replace(&mut taken, now_taken) < now_taken {
                    fs::write(panics.join(task), b"").unwrap();
                }
                if panics.join(task).exists() {
                    return false;
                }
                let health = cluster.admin(&["health", "detail"]).stdout;
                health
                    .lines()
                    .any(|line| line.trim_start().starts_with(task) && line.contains("in dfs within the last hour"))
            });
        }
        drop(stopper);
        writer.join().unwrap()
    });
    cluster.wait_healthy(Duration::from_secs(30));
    let expected: Vec<String> = (0..lines).map(|line| format!("line {line}\n")).collect();
    assert!(lines > 100, "{lines} lines");
    assert_eq!(fs::read_to_string(&log).unwrap(), expected.concat());
    cluster.wait_at_rest(Duration::from_secs(30));
    cluster.verify_replicas();
    let named = shell(&format!(
        "grep -l 'a bug in dfs: .*was told to' {}/*.log",
        logs.display()
    ));
    assert!(named.lines().count() >= 3, "logs with the panic and its place: {named}");
}
