//! Key servers that are down or out of date, and a cluster that had none.

use std::fs;

use dfs_common::wire::keys::KeyServerRequest;
use dfs_common::wire::meta::MetaRequest;
use dfs_common::{KekVersion, VolumeId};
use dfs_tests::{DevCluster, dfs, shell};

use super::member::Member;
use super::{SERVERS, health_says, read_anew, rotate, serves, text};

#[test]
fn mounts_go_on_without_key_servers_and_new_ones_are_told_why_they_cannot() {
    let cluster = DevCluster::up();
    let joining = shell(&format!("find {}/nodes -name joining", text(&cluster.data)));
    assert_eq!(joining, "", "dev up returns before every server votes");
    let mount = cluster.mount.clone();
    for file in ["credentials", "admin"].map(|name| cluster.data.join(name).join("files.key")) {
        assert!(!file.exists(), "{}", file.display());
    }
    health_says(&cluster, "KEY_SERVICE_SOFT");
    fs::write(mount.join("first"), "one").unwrap();
    cluster.kill("keys-1");
    assert_eq!(read_anew(&cluster, "first").unwrap(), "one");

    cluster.kill("keys-2");
    fs::write(mount.join("second"), "two").unwrap();
    let refused = read_anew(&cluster, "first").unwrap_err().stderr;
    assert!(refused.contains("majority") || refused.contains("quorum"), "{refused}");
    assert_eq!(refused.lines().count(), 1, "{refused}");
    health_says(&cluster, "KEYS_UNAVAILABLE");
    health_says(&cluster, "keys-2 is down");
    cluster.start("keys-1");
    assert_eq!(read_anew(&cluster, "second").unwrap(), "two");
}

#[test]
fn a_user_keeps_a_volumes_keys_when_the_first_file_that_was_read_is_gone() {
    let mut cluster = DevCluster::up();
    let credentials = cluster.add_user("alice", &[]);
    let _ = cluster
        .admin(&["volume", "create", "dfs:/work", "--owner", "alice"])
        .expect_ok("volume create");
    let (of_host, of_user) = (cluster.mount.join("work"), cluster.mount_as(&credentials).join("work"));
    for name in ["first", "second"] {
        fs::write(of_host.join(name), name).unwrap();
    }
    assert_eq!(fs::read_to_string(of_user.join("first")).unwrap(), "first");
    fs::remove_file(of_user.join("first")).unwrap();
    // A removed file can be shown until it is purged.
    std::thread::sleep(std::time::Duration::from_secs(4));

    // Any rotation makes every mount fetch all its keys again.
    rotate(&cluster, "/");
    cluster.kill("keys-1");
    cluster.kill("keys-2");
    assert_eq!(fs::read_to_string(of_user.join("second")).unwrap(), "second");
}

#[test]
fn a_key_server_with_an_old_or_empty_disk_catches_up() {
    let cluster = DevCluster::up();
    let (nodes, old) = (cluster.data.join("nodes"), cluster.local().join("old"));
    let (nodes, old) = (text(&nodes), text(&old));
    fs::write(cluster.mount.join("file"), "content").unwrap();
    cluster.kill_together(&["keys-1"], || {});
    shell(&format!("cp -a {nodes}/keys-1 {old}"));
    cluster.start("keys-1");
    serves(&cluster, 0);
    rotate(&cluster, "/");
    for (name, damage) in [
        ("keys-1", format!("rm -r {nodes}/keys-1; mv {old} {nodes}/keys-1")),
        ("keys-2", format!("rm -r {nodes}/keys-2/data")),
    ] {
        let generation = serves(&cluster, 0)["servers"][2]["generation"].clone();
        cluster.kill_together(&[name], || {});
        shell(&damage);
        cluster.start(name);
        assert_eq!(read_anew(&cluster, "file").unwrap(), "content");
        super::status_when(&cluster, |status| {
            super::servers(status).all(|it| it["generation"] == generation && it["problem"].is_null())
        });
    }
    // A server with an empty disk has the keys a moment before it may vote.
    super::status_when(&cluster, |_| {
        let log = fs::read_to_string(cluster.data.join("log/keys-2.log")).unwrap();
        log.rfind("dfs_consensus::joining") > log.rfind("dfs_keys::server")
    });
    // Only the two that have caught up are left.
    cluster.kill_together(&SERVERS, || {});
    cluster.start("keys-1");
    cluster.start("keys-2");
    assert_eq!(read_anew(&cluster, "file").unwrap(), "content");
}

#[test]
fn a_cluster_without_key_servers_gets_them_and_its_shared_key_becomes_useless() {
    let cluster = DevCluster::up_with(&["--keys", "0"]);
    fs::write(cluster.mount.join("file"), "content").unwrap();
    let refused = cluster.admin(&["keys", "status"]).stderr;
    assert!(refused.contains("dfs keys setup"), "{refused}");
    let _ = cluster.down().expect_ok("dev down");
    let shared = cluster.local().join("shared");
    let (data, to) = (text(&cluster.data), text(&shared));
    shell(&format!(
        "mkdir {to}; cp -a {data}/cluster.toml {data}/credentials {to}"
    ));

    let servers = (1..=3).map(|id| format!("{id}=127.0.0.1:{}", crate::ports::free_port()));
    let setup = ["keys", "setup", data].map(str::to_owned);
    let _ = dfs(setup.into_iter().chain(servers)).expect_ok("keys setup");
    let _ = cluster.start_all().expect_ok("dev up");
    assert_eq!(fs::read_to_string(cluster.mount.join("file")).unwrap(), "content");
    let _ = cluster
        .admin(&["keys", "rotate", "--all", "--wait"])
        .expect_ok("keys rotate");
    fs::remove_file(cluster.data.join("credentials/files.key")).unwrap();
    assert_eq!(read_anew(&cluster, "file").unwrap(), "content");

    let mut cluster = cluster;
    let before = cluster.mount_as(&shared);
    assert!(fs::read(before.join("file")).is_err());
}

#[test]
fn key_servers_are_restored_from_one_backup_that_is_older_than_the_metadata() {
    let cluster = DevCluster::up();
    let (nodes, old) = (cluster.data.join("nodes"), cluster.local().join("old"));
    let (nodes, old) = (text(&nodes), text(&old));
    fs::write(cluster.mount.join("file"), "content").unwrap();
    let _ = dfs(["umount", text(&cluster.mount)]).expect_ok("umount");
    let restart_after = |line: &str| {
        cluster.kill_together(&SERVERS, || {});
        shell(line);
        for name in SERVERS {
            cluster.start(name);
        }
        serves(&cluster, 0);
    };
    restart_after(&format!(
        "cp -a {nodes}/{} {old}; rm -r {nodes}/keys-?/data",
        super::leader(&cluster)
    ));
    let refused = read_anew(&cluster, "file").unwrap_err().stderr;
    assert!(refused.contains("have lost the keys of volume 0"), "{refused}");

    // As if versions up to 8 had been destroyed since.
    let (volume, floor) = (VolumeId::DEFAULT, KekVersion(9));
    let server = Member::new(&cluster, format!("{nodes}/keys-1/credentials").as_ref());
    server
        .meta(&MetaRequest::Keys(KeyServerRequest::SetFloor { volume, floor }))
        .unwrap();
    restart_after(&format!(
        "rm -r {nodes}/keys-?/data; cp -a {old}/data {nodes}/$(grep -o 'keys-[123]' {old}/data/node.json)"
    ));
    assert!(rotate(&cluster, "/").contains("the keys of 1 files"));
    assert_eq!(read_anew(&cluster, "file").unwrap(), "content");
}

#[test]
fn a_key_server_that_is_paused_or_has_a_full_disk_stops_nothing() {
    let cluster = DevCluster::up();
    cluster.kill_together(&["keys-3"], || {});
    let _disk = dfs_tests::loop_disk::LoopDisk::under(&cluster, "keys-3", "ext4", 300);
    cluster.start("keys-3");
    serves(&cluster, 0);
    fs::write(cluster.mount.join("file"), "content").unwrap();

    // To the others, a paused process is like a cut network: nothing answers, and nothing refuses.
    let pid = cluster.pid(&super::leader(&cluster));
    shell(&format!("kill -STOP {pid}"));
    let read = read_anew(&cluster, "file");
    let rotated = cluster.admin(&["keys", "rotate", "/", "--wait"]);
    shell(&format!("kill -CONT {pid}"));
    assert_eq!(read.unwrap(), "content");
    let _ = rotated.expect_ok("keys rotate");
    let agree = || {
        super::status_when(&cluster, |status| {
            let generation = &status["servers"][0]["generation"];
            super::servers(status).all(|it| it["generation"] == *generation && it["problem"].is_null())
        })
    };
    agree();

    let filler = cluster.data.join("nodes/keys-3/data/filler");
    shell(&format!(
        "cat /dev/zero > {0} 2>/dev/null || sync {0}",
        filler.display()
    ));
    rotate(&cluster, "/");
    assert_eq!(read_anew(&cluster, "file").unwrap(), "content");
    fs::remove_file(filler).unwrap();
    agree();
    cluster.kill_together(&SERVERS, || {});
    cluster.start("keys-1");
    cluster.start("keys-3");
    assert_eq!(read_anew(&cluster, "file").unwrap(), "content");
    let _ = cluster.down();
}
