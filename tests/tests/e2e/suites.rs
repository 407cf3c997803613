//! Third-party test suites of file systems. `cargo xtask` installs them.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use dfs_tests::{DevCluster, dfs, shell};
use rustix::fs::{CWD, RenameFlags, renameat_with};

/// Runs the tests of `pjdfstest` whose names contain one of the patterns, or all of them, in a new
/// directory below `mount`. Returns the summary. No test may fail.
fn pjdfstest(cluster: &DevCluster, mount: &Path, patterns: &[&str]) -> String {
    pjdfstest_except(cluster, mount, patterns, |_| false)
}

fn pjdfstest_except(cluster: &DevCluster, mount: &Path, patterns: &[&str], may_fail: fn(&str) -> bool) -> String {
    const CONFIGURATION: &str = r#"
        [features]
        posix_fallocate = {}
        rename_ctime = {}
        utimensat = {}
        utime_now = {}
        [settings]
        naptime = 0.001
        [dummy_auth]
        entries = [["nobody", "nogroup"], ["daemon", "daemon"]]
    "#;
    let (directory, other) = (mount.join("pjdfstest"), cluster.data.join("other"));
    for path in [&directory, &other] {
        fs::create_dir(path).unwrap();
        fs::set_permissions(path, Permissions::from_mode(0o777)).unwrap();
    }
    let configuration = cluster.data.join("pjdfstest.toml");
    fs::write(&configuration, CONFIGURATION).unwrap();
    let found = Command::new("pjdfstest")
        .args([
            Path::new("-c"),
            &configuration,
            Path::new("-p"),
            &directory,
            Path::new("-s"),
            &other,
        ])
        .args(patterns)
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&found.stdout);
    // The list of the cases that passed would hide the others in a shortened log.
    let others: Vec<&str> = text.lines().filter(|line| !line.ends_with(" ok")).collect();
    let failed = others.iter().filter_map(|line| line.strip_suffix("FAILED"));
    let mut failed = failed.map(str::trim).peekable();
    assert!(
        (found.status.success() || failed.peek().is_some()) && failed.all(may_fail),
        "{}",
        others.join("\n")
    );
    let summary = others.iter().find(|line| line.starts_with("Summary"));
    summary.map_or_default(ToString::to_string)
}

/// `pjdfstest` checks every errno and every time that POSIX demands of calls with names and
/// attributes.
#[test]
fn pjdfstest_finds_nothing() {
    let cluster = DevCluster::up();
    let summary = pjdfstest(&cluster, &cluster.mount, &[]);
    // The others need a file system that can be mounted read-only, or another kernel.
    assert!(summary.contains(" 384 passed"), "{summary}");
}

#[test]
fn pjdfstest_finds_nothing_in_a_volume() {
    let cluster = DevCluster::up();
    let volume = cluster.mount.join("volume");
    let _ = dfs(["volume", "create", volume.to_str().unwrap(), "--bytes", "8T"]).expect_ok("volume create");
    fs::set_permissions(&volume, Permissions::from_mode(0o755)).unwrap();
    // The paths of its sockets must fit into 108 bytes.
    let short = cluster.mount.with_file_name("v");
    symlink(&volume, &short).unwrap();
    let summary = pjdfstest(&cluster, &short, &[]);
    assert!(summary.contains(" 384 passed"), "{summary}");
}

/// Only a trusted host may make device nodes and setgid programs.
#[test]
fn pjdfstest_finds_nothing_else_on_a_mapped_host() {
    let mut cluster = DevCluster::up();
    // The paths of its sockets must fit into 108 bytes.
    let home = cluster.mount.with_file_name("b");
    let add = [
        "host",
        "add",
        "box",
        "--uids",
        "0-65535:300000",
        "--to",
        home.to_str().unwrap(),
    ];
    let _ = cluster.admin(&add).expect_ok("host add");
    fs::set_permissions(&cluster.mount, Permissions::from_mode(0o777)).unwrap();
    let mount = cluster.mount_with(&home, "m", &[]);
    let needs_trust = |case: &str| {
        ["::block", "::char", "::clear_isgid_bit"]
            .iter()
            .any(|end| case.ends_with(end))
    };
    let summary = pjdfstest_except(&cluster, &mount, &[], needs_trust);
    assert!(summary.contains(" 297 passed"), "{summary}");
}

/// The suite's paths lead through a symbolic link that points to two mounts in turn. So one mount
/// changes a mode or an owner, and the other one has to show and enforce it at once.
#[test]
fn pjdfstest_finds_nothing_in_modes_and_owners_over_two_mounts() {
    let mut cluster = DevCluster::up();
    let mounts = [cluster.mount.clone(), cluster.mount_again()];
    let (link, next) = (cluster.local().join("mount"), cluster.local().join("next"));
    symlink(&mounts[0], &link).unwrap();
    symlink(&mounts[1], &next).unwrap();
    let summary = thread::scope(|scope| {
        let suite = scope.spawn(|| pjdfstest(&cluster, &link, &["chmod", "chown"]));
        while !suite.is_finished() {
            renameat_with(CWD, &next, CWD, &link, RenameFlags::EXCHANGE).unwrap();
            thread::sleep(Duration::from_micros(50));
        }
        suite.join().unwrap()
    });
    assert!(summary.contains(" 56 passed"), "{summary}");
}

/// `fsx` compares a file with a copy in memory after thousands of random reads, writes, truncations
/// and mappings.
fn fsx(seeds: u64, operations: u64) {
    const TOGETHER: u64 = 4;
    const WEIGHTS: [&str; 14] = [
        "close_open",
        "invalidate",
        "mapread",
        "mapwrite",
        "read",
        "write",
        "truncate",
        "fsync",
        "fdatasync",
        "posix_fallocate",
        "punch_hole",
        "sendfile",
        "posix_fadvise",
        "copy_file_range",
    ];
    let cluster = DevCluster::up();
    let configuration = cluster.data.join("fsx.toml");
    let weights = WEIGHTS.join(" = 1.0\n");
    fs::write(&configuration, format!("flen = 1048576\n[weights]\n{weights} = 1.0\n")).unwrap();
    let run = |seed: u64| {
        shell(&format!(
            "fsx -q -f {} -N {operations} -S {seed} -P {} {}/fsx-{seed}",
            configuration.display(),
            cluster.data.display(),
            cluster.mount.display()
        ))
    };
    thread::scope(|scope| {
        for first in 1..=TOGETHER {
            scope.spawn(move || {
                (first..=seeds)
                    .step_by(TOGETHER as usize)
                    .for_each(|seed| drop(run(seed)));
            });
        }
    });
    println!("fsx: {seeds} seeds of {operations} operations");
}

#[test]
fn fsx_reads_what_it_wrote() {
    fsx(2, 2_000);
}

#[test]
#[ignore = "long: cargo xtask long posix"]
fn fsx_reads_what_it_wrote_with_a_hundred_seeds() {
    fsx(100, 10_000);
}

/// Runs a script of tests/suites on a new cluster. It fails if its programs do.
fn script(name: &str) {
    run_script(&DevCluster::up_on_disk(), name, &[]);
}

fn script_with(name: &str, settings: &[(&str, &str)]) {
    run_script(&DevCluster::up(), name, settings);
}

fn run_script(cluster: &DevCluster, name: &str, settings: &[(&str, &str)]) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("suites").join(name);
    let mut bash = Command::new("bash");
    bash.args(["-euo", "pipefail"]).arg(script).current_dir(cluster.local());
    bash.envs(settings.iter().copied());
    bash.env("MOUNT", &cluster.mount).env("DATA", &cluster.data);
    let status = bash.env("DFS", dfs_tests::process::dfs_binary()).status().unwrap();
    assert!(status.success(), "{name}: {status}");
}

#[test]
fn of_two_mounts_that_make_the_same_rename_only_one_succeeds() {
    script_with("two-mounts.sh", &[("CASES", "mail_folders taken_directories")]);
}

#[test]
fn a_reader_of_a_growing_file_gets_no_zeros() {
    script_with("two-mounts.sh", &[("CASES", "followers"), ("ROUNDS", "400")]);
}

#[test]
fn a_reader_of_a_file_that_is_truncated_gets_no_zeros() {
    script_with("two-mounts.sh", &[("CASES", "rewritten_direct"), ("ROUNDS", "100")]);
}

#[test]
#[ignore = "long: cargo xtask long posix"]
fn programs_on_two_mounts_share_files_as_on_one() {
    script("two-mounts.sh");
}

#[test]
#[ignore = "long: cargo xtask long posix"]
fn stress_ng_passes_as_on_the_local_disk() {
    script("stress-ng.sh");
}

#[test]
#[ignore = "long: cargo xtask long posix"]
fn cpython_passes_as_on_the_local_disk() {
    script("cpython.sh");
}

#[test]
#[ignore = "long: cargo xtask long posix"]
fn git_and_sqlite_work_from_four_processes() {
    script("git-and-sqlite.sh");
}

#[test]
#[ignore = "long: cargo xtask long posix"]
fn pgbench_loses_nothing_while_servers_die() {
    script("pgbench.sh");
}

#[test]
#[ignore = "long: cargo xtask long posix"]
fn two_hundred_mounts_share_a_directory() {
    script("many-mounts.sh");
}

#[test]
#[ignore = "long: cargo xtask long posix"]
fn a_directory_takes_a_million_files() {
    script("large-directory.sh");
}
