//! Empty machines join by token, each in a network namespace of its own.

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use dfs_tests::hosts::{Hosts, address};
use dfs_tests::{Finished, Running, dfs, run};

use super::{eventually, refused, text};

/// Machine 1 has one metadata server, one key server and the administrator.
struct Machines {
    running: Vec<Running>,
    hosts: Hosts,
    root: tempfile::TempDir,
}

impl Machines {
    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn on(&self, number: usize, arguments: &[&str]) -> Finished {
        run(self.hosts.command(number).args(arguments))
    }

    fn admin(&self, arguments: &[&str]) -> Finished {
        let config = self.path("cluster/cluster.toml");
        self.on(1, &[arguments, &["--cluster", text(&config)]].concat())
    }

    fn start(&mut self, number: usize, role: &str, home: &Path) {
        let mut server = self.hosts.command(number);
        server.args([role, "--config", text(&home.join("node.toml"))]);
        self.running.push(Running::start(&mut server));
    }

    fn token(&self, arguments: &[&str]) -> String {
        self.admin(arguments).expect_ok("a token").stdout.trim().to_owned()
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        let _ = dfs(["umount", "--force", text(&self.path("mnt"))]);
    }
}

#[test]
fn storage_nodes_and_a_host_join_with_tokens_that_count_once() {
    let mut it = Machines {
        running: Vec::new(),
        hosts: Hosts::new(5),
        root: tempfile::tempdir_in("/var/tmp").unwrap(),
    };
    let (meta, keys) = (format!("1={}:7100", address(1)), format!("1={}:7300", address(1)));
    let _ = dfs(["init", text(&it.path("cluster")), "--meta", &meta, "--keys", &keys]).expect_ok("init");
    for role in ["meta", "keys"] {
        it.start(1, role, &it.path(&format!("cluster/nodes/{role}-1")));
    }
    for number in 2..=4 {
        let token = it.token(&["node", "token", &format!("{}={}:7200", number - 1, address(number))]);
        let home = it.path(&format!("machine-{number}"));
        let _ = it.on(number, &["join", &token, text(&home)]).expect_ok("join");
        it.start(number, "storage", &home);
    }

    let (token, home, other) = (it.token(&["client", "token"]), it.path("host"), it.path("other"));
    let join = |token: &str, home: &Path| it.on(5, &["join", token, text(home)]);
    let changed = |at: usize| {
        let digit = if &token[at..=at] == "0" { "1" } else { "0" };
        format!("{}{digit}{}", &token[..at], &token[at + 1..])
    };
    refused(&join(&changed("dfs1.".len()), &home), "so it was told nothing");
    refused(&join(&changed(token.find('@').unwrap() - 1), &home), "is unknown");
    refused(&join(&token[..40], &home), "not a join token");
    let said = join(&token, &home).expect_ok("join").stdout;
    assert!(said.contains("This machine is client-2"), "{said}");
    refused(&join(&token, &other), "has been used");
    let short = it.token(&["client", "token", "--for", "1s"]);
    thread::sleep(Duration::from_millis(1_200));
    refused(&join(&short, &other), "has expired");

    eventually("a warning of the only metadata server", || {
        it.admin(&["health"]).stdout.contains("MACHINE_ESSENTIAL")
    });
    let muted = it.admin(&["health", "mute", "MACHINE_ESSENTIAL", "--for", "1h"]);
    let _ = muted.expect_ok("mute");
    eventually("three storage nodes", || it.admin(&["health"]).ok());
    let (config, mount) = (home.join("cluster.toml"), it.path("mnt"));
    fs::create_dir(&mount).unwrap();
    let _ = it
        .on(5, &["mount", "--cluster", text(&config), text(&mount)])
        .expect_ok("mount");
    fs::write(mount.join("file"), "content").unwrap();
    fs::File::open(mount.join("file")).unwrap().sync_all().unwrap();
    refused(
        &it.on(5, &["client", "token", "--cluster", text(&config)]),
        "may not admit",
    );

    let _ = join(&it.token(&["client", "token", "--admin"]), &other).expect_ok("join");
    let config = other.join("cluster.toml");
    let trail = it
        .on(5, &["audit", "search", "--cluster", text(&config)])
        .expect_ok("audit")
        .stdout;
    for part in ["invite", "join", &address(5), "has been used"] {
        assert!(trail.contains(part), "{part}: {trail}");
    }
    let _ = it.admin(&["cert", "revoke", "storage-3"]).expect_ok("cert revoke");
    eventually("the revoked node to leave", || {
        it.admin(&["health", "detail"]).stdout.contains("storage-3")
    });
    fs::write(mount.join("file"), "more").unwrap();
    fs::File::open(mount.join("file")).unwrap().sync_all().unwrap();
}
