//! The audit trail names who did what and who was refused, and nobody changes an exported one
//! unnoticed.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, dfs};
use serde_json::Value;

/// Records with these words, oldest first.
fn search(cluster: &DevCluster, arguments: &[&str]) -> Vec<Value> {
    let found = cluster.admin(&[&["audit", "search", "-o", "json"], arguments].concat());
    serde_json::from_str(&found.expect_ok("audit search").stdout).unwrap()
}

fn actions(records: &[Value]) -> Vec<String> {
    let word = |record: &Value, key: &str| record[key].as_str().unwrap_or_default().to_owned();
    records
        .iter()
        .map(|record| {
            format!(
                "{} {} {}",
                word(record, "by"),
                word(record, "action"),
                word(record, "path")
            )
        })
        .collect()
}

#[test]
fn an_auditor_sees_who_was_refused_and_finds_one_changed_byte() {
    let mut cluster = DevCluster::up();
    let (project, plan) = (cluster.mount.join("project"), cluster.mount.join("project/plan"));
    fs::create_dir(&project).unwrap();
    fs::set_permissions(&project, fs::Permissions::from_mode(0o777)).unwrap();
    fs::write(&plan, "secret").unwrap();
    let credentials = cluster.add_user("alice", &["--role", "analyst"]);
    let alice = cluster.mount_as(&credentials);
    assert_eq!(fs::read_to_string(alice.join("project/plan")).unwrap(), "secret");
    let _ = dfs(["acl", "set", project.to_str().unwrap(), "role:engineer=read"]).expect_ok("acl set");
    fs::set_permissions(&plan, fs::Permissions::from_mode(0o600)).unwrap();
    let until = Instant::now() + Duration::from_secs(2);
    while fs::read(alice.join("project/plan")).is_ok() {
        assert!(Instant::now() < until, "alice still reads");
    }
    assert!(fs::remove_file(alice.join("project/plan")).is_err());
    let config = credentials.join("cluster.toml");
    let refused = dfs(["audit", "tail", "--cluster", config.to_str().unwrap()]);
    assert!(
        refused.code != Some(0) && refused.stderr.contains("Unauthorized"),
        "{refused:?}"
    );

    let until = Instant::now() + Duration::from_secs(2);
    let denied = loop {
        let denied = actions(&search(&cluster, &["--user", "alice", "--denied"]));
        if denied.iter().any(|it| it.starts_with("user:alice request")) {
            break denied;
        }
        assert!(Instant::now() < until, "{denied:?}");
    };
    assert!(denied.iter().any(|it| it.contains("/project/plan")), "{denied:?}");
    let path = project.to_str().unwrap();
    let changes = actions(&search(&cluster, &["--path", path, "--user", "client-1"]));
    assert!(
        changes.contains(&"client-1/0 set-access /project".to_owned()),
        "{changes:?}"
    );
    fs::remove_dir_all(&project).unwrap();
    let gone = actions(&search(&cluster, &["--path", path]));
    assert!(gone.contains(&"client-1/0 remove /project/plan".to_owned()), "{gone:?}");

    // Two servers are a majority.
    cluster.kill(&cluster.leader());
    let file = cluster.data.join("trail");
    let file = file.to_str().unwrap();
    let until = Instant::now() + Duration::from_secs(20);
    while cluster.admin(&["audit", "export", file]).code != Some(0) {
        assert!(Instant::now() < until, "no export");
    }
    let ca = cluster.data.join("credentials/ca.pem");
    let witness = cluster.data.join("nodes/meta-2/data/checkpoints");
    let verify = |file: &str| {
        let witness = witness.to_str().unwrap();
        dfs([
            "audit",
            "verify",
            file,
            "--ca",
            ca.to_str().unwrap(),
            "--witness",
            witness,
        ])
    };
    let good = verify(file).expect_ok("audit verify").stdout;
    assert!(good.contains("2 of 3 metadata servers"), "{good}");

    let text = fs::read_to_string(file).unwrap();
    let line = text
        .lines()
        .find(|line| line.contains("user:alice") && line.contains("denied"))
        .unwrap();
    let number = line.split(' ').next().unwrap();
    let forged = text.replace(line, &line.replace("user:alice", "user:aliCe"));
    assert_ne!(forged, text);
    fs::write(file, forged).unwrap();
    let bad = verify(file);
    assert_eq!(bad.code, Some(1), "{bad:?}");
    assert!(bad.stderr.contains(&format!("record {number} was changed")), "{bad:?}");
}

#[test]
fn opens_are_recorded_where_a_volume_asks_for_it_and_archives_continue_each_other() {
    let mut cluster = DevCluster::up();
    let mount = cluster.mount.clone();
    let run = |cluster: &DevCluster, line: &str| {
        let line = line.replace("MOUNT", mount.to_str().unwrap());
        cluster
            .admin(&line.split(' ').collect::<Vec<_>>())
            .expect_ok(&line)
            .stdout
    };
    for name in ["quiet", "watched"] {
        run(&cluster, &format!("volume create MOUNT/{name}"));
        fs::set_permissions(mount.join(name), fs::Permissions::from_mode(0o755)).unwrap();
        fs::write(mount.join(name).join("file"), "content").unwrap();
    }
    let alice = cluster.add_user("alice", &[]);
    let alice = cluster.mount_as(&alice);
    run(&cluster, "audit archive MOUNT/archive");
    run(&cluster, "volume set MOUNT/watched --record-opens true");
    std::thread::sleep(Duration::from_secs(2));
    // The second round finds everything in the caches.
    for at in [&mount, &alice, &mount, &alice] {
        for name in ["quiet/file", "watched/file"] {
            fs::read(at.join(name)).unwrap();
        }
    }
    let (by_host, by_user) = ("client-1/0 open /watched/file", "user:alice open /watched/file");
    let expected = [
        by_host,
        by_user,
        "user:alice get-capability /watched/file",
        by_host,
        by_user,
    ];
    let until = Instant::now() + Duration::from_secs(3);
    loop {
        let mut opens = actions(&search(&cluster, &[]));
        opens.retain(|it| it.contains(" open ") || it.contains(" get-capability "));
        opens.dedup();
        if opens == expected {
            break;
        }
        assert!(Instant::now() < until, "{opens:?}");
    }

    run(&cluster, "audit archive MOUNT/archive");
    let files = || dfs_tests::shell(&format!("ls {}/archive/*", mount.display()));
    let (archived, mut next) = (files(), 0);
    assert_eq!(archived.lines().count(), 2);
    for file in archived.lines() {
        let said = dfs(["audit", "verify", file]).expect_ok("audit verify").stdout;
        assert!(said.contains(&format!("from number {next} on")), "{said}");
        next += said.split(' ').next().unwrap().parse::<u64>().unwrap();
    }
    std::thread::sleep(Duration::from_millis(1_100));
    assert_eq!(
        run(&cluster, "audit archive MOUNT/archive --keep 1s")
            .matches("is removed")
            .count(),
        2
    );
    assert!(files().contains(&format!("/{next:012}-")), "{}", files());
}
