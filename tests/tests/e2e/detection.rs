//! Failures that silence alone would reveal late or never: links that are cut in one direction or
//! only between two nodes, and a disk that has become slow. Every server has a host of its own; see
//! `hosts`.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::actors::Actor;
use dfs_tests::history::Appender;
use dfs_tests::{HostCluster, shell};
use serde_json::Value;

/// The target is one second. A machine that is also busy with a build may take a little longer.
const STALL_MAX: Duration = Duration::from_millis(1_600);

fn wait_for(what: &str, bound: Duration, mut so: impl FnMut() -> bool) {
    let start = Instant::now();
    while !so() {
        assert!(start.elapsed() < bound, "{what}: not within {bound:?}");
        thread::sleep(Duration::from_millis(50));
    }
}

/// A way to cut a server off, and which server.
type Cut = (&'static str, fn(&HostCluster, usize), fn(&HostCluster) -> String);

fn first_storage(_: &HostCluster) -> String {
    "storage-2".to_owned()
}

#[test]
fn cut_cables_cost_about_a_second_in_every_direction() {
    // Otherwise all servers would share one disk, and wait for it together when something else uses
    // it.
    let mut cluster = HostCluster::in_memory(1);
    let mount = cluster.mount_points().remove(0);
    let log = mount.join("log");
    let mut writer = Appender::start(&log);
    wait_for("appends", Duration::from_secs(5), || writer.acknowledged() > 5);
    let cuts: [Cut; 5] = [
        ("storage node deaf", |cluster, host| cluster.deafen(host), first_storage),
        ("storage node mute", |cluster, host| cluster.mute(host), first_storage),
        (
            "two storage nodes parted",
            |cluster, host| cluster.part(host, host + 1),
            first_storage,
        ),
        ("leader deaf", |cluster, host| cluster.deafen(host), HostCluster::leader),
        ("leader mute", |cluster, host| cluster.mute(host), HostCluster::leader),
    ];
    for (what, cut, victim) in cuts {
        let victim = victim(&cluster);
        let users = [
            ("metadata user", Actor::metadata_user(mount.clone())),
            ("follower", Actor::follower(log.clone(), Arc::default())),
            ("reader", Actor::reader(&mount).unwrap()),
        ];
        thread::sleep(Duration::from_millis(500));
        let before = writer.acknowledged();
        for (_, user) in &users {
            user.begin();
        }
        // Printed when the test fails, to compare it with the servers' logs.
        println!("{what} ({victim}): cut at {}", shell("date -u +%T.%6N").trim());
        cut(&cluster, cluster.host(&victim));
        thread::sleep(Duration::from_millis(2_500));
        let stalls = users.iter().map(|(name, user)| (*name, user.longest()));
        let stalls: Vec<_> = stalls.chain([("writer", writer.longest())]).collect();
        assert!(
            stalls.iter().all(|(_, stall)| *stall < STALL_MAX),
            "{what} ({victim}): {stalls:?}\n{}",
            cluster.logs()
        );
        for (name, user) in &users {
            assert_eq!(user.errors(), Vec::<String>::new(), "{what} ({victim}), the {name}");
        }
        assert!(writer.acknowledged() > before, "{what} ({victim})");
        if what.contains("parted") {
            let health = cluster.admin(&["health", "detail"]);
            assert!(health.stdout.contains("do not hear each other"), "{}", health.stdout);
        }
        drop(users);
        for host in 1..=6 {
            cluster.hosts.clear_rules(host);
        }
        cluster.wait_healthy(Duration::from_secs(20)).unwrap();
    }
    assert_eq!(writer.errors(), 0);
    writer.stop();
    writer.check();
    let _ = cluster.admin(&["chain", "verify", "--deep"]).expect_ok("chain verify");
}

#[test]
fn an_admin_verb_does_not_take_a_late_handshake_for_a_dead_node() {
    let cluster = HostCluster::in_memory(1);
    fs::write(cluster.mount_points().remove(0).join("file"), vec![7; 300_000]).unwrap();
    // The command's host and the node cannot reach each other for longer than one handshake may
    // take. All other links work.
    cluster.part(7, cluster.host("storage-2"));
    let verdict = thread::scope(|scope| {
        let verb = scope.spawn(|| cluster.admin(&["chain", "verify"]));
        thread::sleep(Duration::from_secs(2));
        assert!(!verb.is_finished(), "it has said something already");
        cluster.hosts.clear_rules(7);
        cluster.hosts.clear_rules(cluster.host("storage-2"));
        verb.join().unwrap()
    });
    let _ = verdict.expect_ok("chain verify");
    // A node that stays silent is named, once.
    cluster.part(7, cluster.host("storage-2"));
    let start = Instant::now();
    let verdict = cluster.admin(&["chain", "verify"]);
    let said = format!("{}{}", verdict.stdout, verdict.stderr);
    assert!(said.contains("not compared: storage-2 at "), "{said}");
    assert!(start.elapsed() < Duration::from_secs(20), "{:?}", start.elapsed());
}

/// An `strace` that delays every sync of a process.
struct SlowDisk(Child);

impl SlowDisk {
    fn of(pid: u32, sync: Duration) -> Self {
        let child = Command::new("strace")
            .args(["-f", "-qq", "-o", "/dev/null", "-e", "trace=fdatasync,fsync", "-e"])
            .arg(format!("inject=fdatasync,fsync:delay_enter={}", sync.as_micros()))
            .args(["-p", &pid.to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("strace is installed");
        Self(child)
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        // SIGKILL would leave the process stopped.
        shell(&format!("kill -INT {} || true", self.0.id()));
        let _ = self.0.wait();
    }
}

/// The second member of the chain that has the end of the file.
fn second_member(cluster: &HostCluster, file: &Path) -> String {
    let place = cluster.admin(&["where", file.to_str().unwrap(), "-o", "json"]);
    let place: Value = serde_json::from_str(&place.expect_ok("where").stdout).unwrap();
    let last = place["chunks"].as_array().unwrap().last().unwrap();
    last["chain"]["members"][1]["name"].as_str().unwrap().to_owned()
}

#[test]
fn a_disk_a_hundred_times_slower_than_its_peers_leaves_and_health_says_why() {
    // Otherwise the peers would wait for the one disk of this machine whenever something else uses
    // it, and no node would be far slower than they are.
    let mut cluster = HostCluster::in_memory(1);
    let mount = cluster.mount_points().remove(0);
    let log = mount.join("log");
    let mut writer = Appender::start(&log);
    wait_for("appends", Duration::from_secs(5), || writer.acknowledged() > 100);
    // This question also ends the mount's hold on the file. From now on only the first two members
    // sync, and the measurements of the third one grow too old to be compared with.
    let victim = second_member(&cluster, &log);
    thread::sleep(Duration::from_millis(2_500));
    let slow = SlowDisk::of(
        cluster.servers[cluster.index(&victim)].pid().unwrap(),
        Duration::from_millis(200),
    );
    let is_aside = || {
        let health = cluster.admin(&["health", "detail"]).stdout;
        health.contains(&format!("{victim} stands aside")) && health.contains("slower than its peers")
    };
    wait_for("a slow node stands aside", Duration::from_secs(5), is_aside);
    thread::sleep(Duration::from_millis(300));
    // From here on nobody waits for the slow node.
    let before = (Instant::now(), writer.acknowledged());
    thread::sleep(Duration::from_secs(2));
    let took = before.0.elapsed() / u32::try_from(writer.acknowledged() - before.1).unwrap().max(1);
    assert!(took < Duration::from_millis(60), "an append takes {took:?}");
    drop(slow);
    cluster.wait_healthy(Duration::from_secs(25)).unwrap();
    assert_eq!(writer.errors(), 0);
    writer.stop();
    writer.check();
    let said = fs::read_to_string(cluster.scratch().join(format!("{victim}.log"))).unwrap();
    assert!(said.contains("asked to stand aside"), "{said}");
    assert!(said.contains("the disk was slow to sync the store"), "{said}");
}

/// A vote takes two syncs, and the Raft engine does not count one that takes 0.2 s.
#[test]
fn a_leader_is_elected_although_every_sync_takes_a_quarter_of_a_second() {
    let mut cluster = HostCluster::in_memory(1);
    let mount = cluster.mount_points().remove(0);
    let leader = cluster.leader();
    let others = ["meta-1", "meta-2", "meta-3"]
        .into_iter()
        .filter(|name| *name != leader);
    let pids = others.map(|name| cluster.servers[cluster.index(name)].pid().unwrap());
    let _slow: Vec<_> = pids.map(|pid| SlowDisk::of(pid, Duration::from_millis(250))).collect();
    let make_durably = |name: &str| {
        let start = Instant::now();
        fs::create_dir(mount.join(name)).unwrap();
        fs::File::open(&mount).unwrap().sync_all().unwrap();
        start.elapsed()
    };
    let mut tries = 0..;
    wait_for("slow syncs", Duration::from_secs(10), || {
        make_durably(&format!("before-{:?}", tries.next())) >= Duration::from_millis(250)
    });
    make_durably("again");
    cluster.kill(cluster.index(&leader));
    let took = make_durably("after");
    println!("the first change took {took:?}");
    assert!(took < Duration::from_secs(15), "{took:?}");
}

/// To others that watch a process over TCP, such a firewall looks like the death of the process.
#[test]
fn a_firewall_that_rejects_tcp_makes_nobody_dead() {
    let cluster = HostCluster::in_memory(1);
    let standing = || (cluster.leader(), cluster.epochs());
    let before = standing();
    for name in [before.0.as_str(), "storage-2"] {
        let host = cluster.host(name);
        let reject = "meta l4proto tcp counter reject with tcp reset".to_owned();
        cluster.hosts.set_rules(host, &[reject], &[]);
        cluster.hosts.break_connections(host);
        thread::sleep(Duration::from_secs(2));
        assert!(cluster.hosts.counted(host) > 0, "nobody watches {name}");
        assert_eq!(standing(), before, "after {name}\n{}", cluster.logs());
    }
}
