//! Checks that take too long for CI. Each is one command, listed with its duration.

use anyhow::{Result, bail, ensure};

use crate::run::{self, cargo, harness, planted_in_client, sim};
use crate::{docs, package, releases, testing, tools};

struct Long {
    name: &'static str,
    /// Duration on two cores that do nothing else.
    takes: &'static str,
    what: &'static str,
    run: fn(&[String]) -> Result<()>,
}

const POSTGRESQL: (&str, &str) = ("pgbench", "postgresql");

const ALL: &[Long] = &[
    Long {
        name: "variants",
        takes: "12 min",
        what: "end-to-end tests of which the gate runs a smaller one of the same kind",
        run: |_| testing::variants(),
    },
    Long {
        name: "searches",
        takes: "10 min",
        what: "the searches of the gate in full: 8,000 programs, 1,000 seeds of mounts, 2,000 of clusters, 200 nodes",
        run: |_| {
            let tests = "test --release --workspace --test";
            run::run(&mut cargo(&format!("{tests} client -- model sharing:: predictions::")))?;
            run::run(&mut cargo(&format!("{tests} seeds --test directed")))?;
            sim(&with(&["--scale", "10"], &[]))?;
            sim(&with(&["--seeds", "2000"], &[]))
        },
    },
    Long {
        name: "predictions",
        takes: "1 h",
        what: "200,000 programs, each with holds and without, under limits, quotas and access lists",
        run: |_| {
            let mut tests = cargo("test --release --workspace --test client -- predictions::");
            run::run(tests.env("PREDICTED_PROGRAMS", "200000"))
        },
    },
    Long {
        name: "databases",
        takes: "20 min",
        what: "PostgreSQL, SQLite, etcd and Redis through power cuts of all servers, remount and recovery",
        run: |more| harness("databases", more),
    },
    Long {
        name: "power-cuts",
        takes: "25 min",
        what: "200 power cuts with overwrites and foreign fsyncs, every other one of all servers",
        run: |more| {
            harness(
                "faults",
                &with(
                    &["power", "--kinds", "power-all", "--events", "200", "--seconds", "14400"],
                    more,
                ),
            )
        },
    },
    Long {
        name: "turnover",
        takes: "40 min",
        what: "500,000 files of four chunks made and removed: memory and disks are as they were",
        run: |more| harness("turnover", more),
    },
    Long {
        name: "users",
        takes: "1 hour",
        what: "ten million users, a million S3 keys and 100,000 volumes; or fewer, with --users",
        run: |more| harness("users", more),
    },
    Long {
        name: "files",
        takes: "40 min",
        what: "ten million files: starts, a new metadata server and a rotation; or fewer, with --files",
        run: |more| harness("files", more),
    },
    Long {
        name: "disks",
        takes: "10 min",
        what: "starts, checkpoints and memory of a node with a full simulated hard disk of 16 TB",
        run: |_| {
            let mut tests = cargo("test --release --package dfs-storage --lib -- full_disk --nocapture");
            run::run(tests.env("FULL_DISKS", "1"))
        },
    },
    Long {
        name: "changes",
        takes: "6 min",
        what: "6,000 durable metadata changes a second by four users of the library, with p99 below 50 ms",
        run: |more| harness("changes", more),
    },
    Long {
        name: "mixed",
        takes: "6 min",
        what: "the same with four reads at the leader for each change, and 10,000 operations a second",
        run: |more| harness("changes", &with(&["--reads", "4"], more)),
    },
    Long {
        name: "costs",
        takes: "2 min",
        what: "requests, round trips, commands, syncs and processor time of five small operations",
        run: |more| harness("costs", more),
    },
    Long {
        name: "seeds",
        takes: "some hours",
        what: "100,000 seeds of the simulator",
        run: |more| sim(&with(&["--seeds", "100000"], more)),
    },
    Long {
        name: "programs",
        takes: "3 hours",
        what: "1,000,000 random programs on the client",
        run: |more| client_test(("MODEL_PROGRAMS", "1000000"), "model::random_programs", more),
    },
    Long {
        name: "sharing",
        takes: "1 hour",
        what: "100,000 seeds of the simulator of mounts; or --planted, for its planted bugs",
        run: |more| match more {
            [option] if option == "--planted" => planted_in_client("sharing::planted"),
            _ => client_test(("SHARING_SEEDS", "100000"), "sharing::mounts", more),
        },
    },
    Long {
        name: "inline",
        takes: "3 min",
        what: "600 seeds of transactions and moves of inline files, and their planted bugs",
        run: |more| run::run(testing::inline_files().args(more)),
    },
    Long {
        name: "moves",
        takes: "25 min",
        what: "50,000 seeds of the simulator with tiering; 600 of the real mover, and its planted bugs",
        run: |more| {
            run::run(&mut testing::moves())?;
            sim(&with(&["--tiering", "--seeds", "50000"], more))
        },
    },
    Long {
        name: "tiering",
        takes: "75 min",
        what: "4 GiB of cold files on seven machines: space, speeds, each pair down, damage, a loss, 40 power cuts; rules; other features; or tests by name",
        run: |more| match more {
            [] => ignored_tests(&with(&["tiering::"], more)),
            names => ignored_tests(names),
        },
    },
    Long {
        name: "soak",
        takes: "6 hours",
        what: "all features on one kept cluster, with a fault every minute: MINUTES, as often as you like, and then finish",
        run: testing::soak,
    },
    Long {
        name: "posix",
        takes: "some hours",
        what: "fsx, stress-ng, CPython, git, SQLite, pgbench, 2 and 200 mounts, a million files; or tests by name",
        run: |more| {
            tools::install_missing(&[POSTGRESQL, ("stress-ng", "stress-ng")])?;
            tools::install_with_apt(crate::steps::Lane::Front, &["libpython3.11-testsuite"])?;
            let others = [
                "keys::",
                "members::",
                "peers::",
                "users::",
                "observe::",
                "releases::",
                "import::",
                "kernel::",
                "administration::",
                "machines::",
                "upgrades::",
                "exports::",
                "api::",
            ];
            ignored_tests(&with(others.map(|module| ["--skip", module]).as_flattened(), more))
        },
    },
    Long {
        name: "kernel",
        takes: "65 min",
        what: "random programs on three mounts, with the kernel's caches, tokens, quotas, paused and replaced mounts, and killed servers",
        run: |more| {
            let mut tests = testing::ignored_end_to_end()?;
            run::run(tests.env("TOKIO_WORKER_THREADS", "4").args(with(&["kernel::"], more)))
        },
    },
    Long {
        name: "debian",
        takes: "some hours",
        what: "the tests of a mount's caches on Debian's kernel, under qemu; or tests by name",
        run: |more| match more {
            [] => testing::on_debians_kernel(&with(
                &["caches::", "fresh_attributes::", "mappings::", "sharing::"],
                more,
            )),
            names => testing::on_debians_kernel(names),
        },
    },
    Long {
        name: "access",
        takes: "20 min",
        what: "the whole access table on mounts; a rotation of 20,000 files; from PyPI and npm: OpenBao, an identity provider, JWT libraries, vectors",
        run: |more| {
            run::run(&mut testing::vectors())?;
            ignored_tests(&with(&["keys::", "members::", "peers::", "users::"], more))
        },
    },
    Long {
        name: "health",
        takes: "25 min",
        what: "raises and clears every code of `dfs health` on real clusters",
        run: |more| ignored_tests(&with(&["administration::codes::"], more)),
    },
    Long {
        name: "snapshots",
        takes: "15 min",
        what: "databases in 20 snapshots, snapshots through 40 power cuts, their cost with 500,000 files, and clones",
        run: |more| ignored_tests(&with(&["snapshots_at_length::", "clones::"], more)),
    },
    Long {
        name: "backups",
        takes: "80 min",
        what: "a lost cluster and a failback through SeaweedFS; times and memory beside restic; both from conda-forge",
        run: |more| ignored_tests(&with(&["backups_at_length::"], more)),
    },
    Long {
        name: "histories",
        takes: "1 hour",
        what: "100,000 histories of a primary, its backups and a standby",
        run: |_| {
            let mut tests = cargo("test --release --workspace --test histories -- --nocapture");
            run::run(tests.env("HISTORIES", "100000"))
        },
    },
    Long {
        name: "transfers",
        takes: "12 min",
        what: "transactions of 16 clients while they and servers are killed; or --power-cuts 40; or --planted --seconds 20 --clients 4",
        run: |more| harness("transfers", more),
    },
    Long {
        name: "gateway",
        takes: "20 min",
        what: "six clients, Chromium, HAProxy, TLS, 10,000 connections, 2,500 slow transfers, one rate over three gateways, uploads of 5 GiB",
        run: |more| {
            let mut tests = testing::ignored_end_to_end()?;
            tests.env("DFS_GATEWAY_CLIENTS", tools::install_gateway_clients()?);
            run::run(tests.args(with(&["gateway_at_length::"], more)))
        },
    },
    Long {
        name: "byzantine",
        takes: "1 hour",
        what: "50,000 seeds with twins and liars, planted bugs, each lie on real processes, stalls under bad primaries",
        run: |more| {
            let simulation = "test --release --workspace --test byzantine -- --nocapture";
            run::run(cargo(simulation).env("DFS_SEEDS", "50000"))?;
            run::run(&mut testing::planted_in_byzantine_mode())?;
            ignored_tests(&with(&["byzantine_at_length::", "liar::"], more))
        },
    },
    Long {
        name: "feed",
        takes: "3 min",
        what: "100,000 events through NATS while leader, exporter and broker are killed; replicated streams of newer versions; the manual's DuckDB queries",
        run: |more| ignored_tests(&with(&["feed::at_length"], more)),
    },
    Long {
        name: "machines",
        takes: "35 min",
        what: "the package, its boot with systemd, the image, an upgrade from 76cfdf84, growth to 24 nodes, long round trips, 1,000 simulated nodes",
        run: |more| {
            let (old, image) = (releases::build("76cfdf84")?, package::image()?);
            tools::install_missing(&[("lintian", "lintian"), ("systemd-nspawn", "systemd-container")])?;
            let mut tests = testing::ignored_end_to_end()?;
            tests
                .env("DFS_RELEASE", old)
                .env("DFS_PACKAGE", package::debian()?)
                .env("DFS_IMAGE", image);
            run::run(tests.args(with(&["machines::", "--skip", "::operations_"], more)))?;
            sim(&with(&["--scale", "50"], &[]))
        },
    },
    Long {
        name: "operations",
        takes: "1 hour",
        what: "200 random operations and faults against health; dfs recover on each survivor; links that become slow; waits after kills",
        run: |more| ignored_tests(&with(&["machines::operations_"], more)),
    },
    Long {
        name: "observe",
        takes: "50 min",
        what: "Prometheus, an OTLP collector, rsyslog, tmux, Chromium with axe-core; an SLA of 30 min with 10 faults",
        run: |more| {
            tools::install_missing(&[("rsyslogd", "rsyslog"), ("tmux", "tmux")])?;
            tools::install_chromium()?;
            // The gate's unpacked copy does not find its templates, and so does not start.
            tools::install_with_apt(crate::steps::Lane::Front, &["prometheus-alertmanager"])?;
            ignored_tests(&with(&["observe::"], more))
        },
    },
    Long {
        name: "api",
        takes: "10 min",
        what: "a client that openapi-python-client generates, and schemathesis; both from PyPI",
        run: |more| ignored_tests(&with(&["api::"], more)),
    },
    Long {
        name: "import",
        takes: "10 min",
        what: "builds release af4d57e, fills a cluster with it, and imports that with --old-program",
        run: |_| {
            let old = releases::build("af4d57e")?;
            run::run(testing::ignored_end_to_end()?.env("DFS_RELEASE", old).arg("import::"))
        },
    },
    Long {
        name: "upgrade",
        takes: "25 min",
        what: "builds aee6836f; clusters under load go forward, back and forward, one with apt and systemd; PostgreSQL on a replaced mount",
        run: |more| {
            let nspawn = ("systemd-nspawn", "systemd-container");
            tools::install_missing(&[("mmdebstrap", "mmdebstrap"), nspawn, POSTGRESQL])?;
            let mut tests = testing::ignored_end_to_end()?;
            tests.env("DFS_PACKAGE", package::debian()?);
            tests.env("DFS_RELEASE", releases::build(releases::LATEST)?);
            run::run(tests.args(with(&["upgrades::"], more)))
        },
    },
    Long {
        name: "lossy",
        takes: "25 min",
        what: "builds aee6836f, and compares large files over links with a limited rate, a small queue and 1 % loss",
        run: |_| {
            tools::install_with_apt(crate::steps::Lane::Front, &["iproute2", "nftables", "jq"])?;
            let mut script = run::command(run::root().join("tests/suites/machines/lossy.sh"), "");
            script.env("DFS_RELEASE", releases::build(releases::LATEST)?);
            run::run(script.env("DFS_BINARY", crate::build::shipped_program()?))
        },
    },
    Long {
        name: "exports",
        takes: "3 min",
        what: "NFS and SMB clients on two servers each, while a storage node is killed; smbprotocol is from PyPI",
        run: |more| {
            let servers = [("ganesha.nfsd", "nfs-ganesha"), ("smbd", "samba")];
            tools::install_missing(&servers)?;
            tools::install_with_apt(crate::steps::Lane::Front, &["nfs-ganesha-vfs", "libnfs13"])?;
            ignored_tests(&with(&["exports::nfs"], more))
        },
    },
    Long {
        name: "kubernetes",
        takes: "45 min",
        what: "the Helm chart on a real kubelet in namespaces: restarts, an upgrade, a greedy tenant and 5,000 claims",
        run: |more| {
            let packages = ["mmdebstrap", "nftables", "procps"];
            tools::install_with_apt(crate::steps::Lane::Front, &packages)?;
            ignored_tests(&with(&["exports::kubernetes"], more))
        },
    },
    Long {
        name: "fuzz",
        takes: "25 min",
        what: "damaged bytes for every decoder of disk and wire, 30 s each; or --seconds N",
        run: fuzz,
    },
    Long {
        name: "doc",
        takes: "5 min",
        what: "the links in the documentation of all crates; the gate checks those of the libraries",
        run: |_| run::run(&mut docs::of_everything()),
    },
    Long {
        name: "deny",
        takes: "10 s",
        what: "advisories, licences, bans and sources of all dependencies, by deny.toml; or the checks that you name",
        run: deny,
    },
];

fn ignored_tests(more: &[String]) -> Result<()> {
    run::run(testing::ignored_end_to_end()?.args(more))
}

/// Runs a test of the client with a count, which is the one argument if there is one.
fn client_test((variable, count): (&str, &str), test: &str, more: &[String]) -> Result<()> {
    let count = match more {
        [] => count,
        [count] if count.parse::<u64>().is_ok() => count,
        _ => bail!("the only argument is a number, {count} by default"),
    };
    let mut tests = cargo("test --release --workspace --test client -- --nocapture");
    run::run(tests.arg(test).env(variable, count))
}

/// Tests of private decoders are in a module `decoders`, or their names begin with `damaged_`.
fn fuzz(more: &[String]) -> Result<()> {
    let seconds = match more {
        [] => "30",
        [option, seconds] if option == "--seconds" && seconds.parse::<u32>().is_ok() => seconds.as_str(),
        _ => bail!("usage: cargo xtask long fuzz [--seconds N]"),
    };
    for tests in ["--test decoders", "--tests -- decoders:: tests::damaged_"] {
        run::run(cargo(&format!("test --release --workspace {tests}")).env("FUZZ_SECONDS", seconds))?;
    }
    Ok(())
}

/// The gate leaves out the advisories, because they come from GitHub.
fn deny(checks: &[String]) -> Result<()> {
    ensure!(
        tools::install_prebuilt(crate::steps::Lane::Front, crate::pins::CARGO_DENY),
        "this needs: cargo install --locked cargo-deny"
    );
    run::run(cargo("deny check").args(checks))
}

/// Appends the arguments of the command line. They come last, so they override the first ones.
fn with(first: &[&str], more: &[String]) -> Vec<String> {
    let first = first.iter().map(|word| (*word).to_owned());
    first.chain(more.iter().cloned()).collect()
}

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let name = arguments.first().map_or("--help", String::as_str);
    if matches!(name, "--help" | "-h") {
        eprintln!("{}", usage());
        return Ok(());
    }
    match ALL.iter().find(|long| long.name == name) {
        Some(long) => (long.run)(&arguments[1..]),
        None => bail!("there is no long command {name:?}\n{}", usage()),
    }
}

fn usage() -> String {
    let line = |long: &Long| format!("  {:<11} {:<11} {}", long.name, long.takes, long.what);
    let lines: Vec<String> = ALL.iter().map(line).collect();
    format!(
        "usage: cargo xtask long NAME [ARGUMENTS; for a list, NAME --help]\n{}",
        lines.join("\n")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_differ_and_help_has_all_of_them() {
        for (at, long) in ALL.iter().enumerate() {
            assert!(usage().contains(long.name));
            assert!(ALL[..at].iter().all(|other| other.name != long.name));
        }
    }

    #[test]
    fn what_is_given_comes_last() {
        let given = with(&["--rounds", "10"], &["--rounds".to_owned(), "3".to_owned()]);
        assert_eq!(given, ["--rounds", "10", "--rounds", "3"]);
    }
}
