//! Volumes keep their limits exactly, for all mounts together.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, dfs, shell};

const MIB: usize = 1 << 20;

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Writes until it is refused, and returns the length of the file.
fn fill(path: &Path) -> u64 {
    let mut file = File::create(path).unwrap();
    let block = vec![7; 64 << 10];
    loop {
        match file.write_all(&block) {
            Ok(()) => {}
            Err(error) if error.kind() == ErrorKind::QuotaExceeded => break,
            Err(error) => panic!("{error}"),
        }
    }
    file.sync_all().unwrap();
    file.metadata().unwrap().len()
}

#[test]
fn a_volume_holds_what_it_may_and_no_more() {
    let mut cluster = DevCluster::up();
    let other = cluster.mount_again();
    let volume = cluster.mount.join("volume");
    let create = ["volume", "create", text(&volume), "--bytes", "20M", "--inodes", "50"];
    let _ = dfs(create).expect_ok("volume create");
    let beside = other.join("volume");

    let used = fill(&volume.join("a"));
    assert_eq!(used, 20 * MIB as u64);
    let begun = Instant::now();
    let refused = fs::write(beside.join("b"), "x").unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::QuotaExceeded);
    assert!(begun.elapsed() < Duration::from_secs(5), "{:?}", begun.elapsed());
    let free = shell(&format!("df -B1 --output=size,avail {} | tail -1", beside.display()));
    assert_eq!(free.split_whitespace().collect::<Vec<_>>(), ["20971520", "0"]);

    // Truncated data makes room, and holes need some.
    let log = volume.join("a");
    for _ in 0..3 {
        File::options().write(true).open(&log).unwrap().set_len(0).unwrap();
        let mut file = File::options().append(true).open(&log).unwrap();
        file.write_all(&vec![4; 15 * MIB]).unwrap();
    }
    fs::write(beside.join("b"), vec![1; 4 * MIB]).unwrap();
    let grow = |length: usize| File::create(volume.join("c")).unwrap().set_len(length as u64);
    assert_eq!(grow(100 * MIB).unwrap_err().kind(), ErrorKind::QuotaExceeded);
    grow(MIB).unwrap();
    fs::remove_file(volume.join("c")).unwrap();
    fs::remove_file(volume.join("b")).unwrap();

    // What is removed makes room at once, also for the other mount.
    fs::remove_file(volume.join("a")).unwrap();
    fs::write(beside.join("b"), vec![1; 15 * MIB]).unwrap();
    fs::write(volume.join("c"), vec![2; 5 * MIB]).unwrap();
    assert_eq!(
        fs::write(volume.join("d"), "x").unwrap_err().kind(),
        ErrorKind::QuotaExceeded
    );
    let _ = dfs(["volume", "set", text(&volume), "--bytes", "none"]).expect_ok("volume set");
    fs::write(volume.join("d"), vec![3; MIB]).unwrap();

    // 50 inodes: the directory, b, c, d and 46 more.
    let made = (0..100).take_while(|number| fs::write(beside.join(format!("n{number}")), "").is_ok());
    assert_eq!(made.count(), 46);
    let error = fs::create_dir(volume.join("x")).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::QuotaExceeded);
    fs::remove_file(volume.join("n3")).unwrap();
    fs::create_dir(volume.join("x")).unwrap();

    // mv(1) copies what rename(2) refuses.
    fs::write(cluster.mount.join("outside"), "moved").unwrap();
    let error = fs::rename(cluster.mount.join("outside"), volume.join("c")).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::CrossesDevices);
    shell(&format!(
        "cd {}; mv outside volume/c; grep moved volume/c",
        cluster.mount.display()
    ));
    let list = cluster.admin(&["volume", "list"]).expect_ok("volume list").stdout;
    assert!(list.contains("/volume") && list.contains("50"), "{list}");
    fs::remove_dir_all(&beside).unwrap();
    let list = cluster.admin(&["volume", "list"]).expect_ok("volume list").stdout;
    assert!(list.contains("no volumes"), "{list}");
}

#[test]
fn a_file_of_a_removed_volume_is_restored_with_a_key_for_its_new_one() {
    let mut cluster = DevCluster::up();
    let volume = cluster.mount.join("volume");
    let _ = dfs(["volume", "create", text(&volume), "--bytes", "20M"]).expect_ok("volume create");
    let _ = dfs(["policy", "set", text(&volume), "--trash", "1h"]).expect_ok("policy set");
    let (old, new) = (volume.join("f"), cluster.mount.join("back"));
    fs::write(&old, "kept").unwrap();
    let id = fs::metadata(&old).unwrap().ino().to_string();
    fs::remove_dir_all(&volume).unwrap();
    let restore = ["trash", "restore", text(&old), "--id", &id, "--to", text(&new)];
    let _ = cluster.admin(&restore).expect_ok("trash restore");
    fs::hard_link(&new, cluster.mount.join("link")).expect("it is in the volume of its directory");
    assert_eq!(fs::read(cluster.mount_again().join("link")).unwrap(), b"kept");
}

#[test]
fn users_and_groups_keep_their_quotas_on_all_mounts() {
    let mut cluster = DevCluster::up();
    let (volume, other) = (cluster.mount.join("volume"), cluster.mount_again().join("volume"));
    let alice = cluster.add_user("alice", &[]);
    let alice = cluster.mount_as(&alice).join("volume");
    let run = |line: &str| {
        let line = line.replace("VOLUME", text(&volume));
        cluster
            .admin(&line.split(' ').collect::<Vec<_>>())
            .expect_ok(&line)
            .stdout
    };
    run("volume create VOLUME --owner alice");
    run("group add staff --gid 77");
    run("quota set VOLUME --user alice --bytes 4M --inodes 4");
    run("quota set VOLUME --group staff --bytes 3M");
    assert_eq!(fill(&alice.join("a")), 4 * MIB as u64);
    let is_full = |result: std::io::Result<()>| result.is_err_and(|error| error.kind() == ErrorKind::QuotaExceeded);
    let append = |path: &Path| File::options().append(true).open(path).unwrap().write_all(b"x");
    assert!(
        is_full(append(&other.join("a"))),
        "a file counts against its owner, whoever writes"
    );
    fs::create_dir(alice.join("b")).unwrap();
    fs::create_dir(alice.join("c")).unwrap();
    assert!(is_full(fs::create_dir(alice.join("d"))));

    // A mount that has the file open follows a change of its group by another.
    let mut open = File::create(volume.join("shared")).unwrap();
    open.write_all(&vec![1; MIB]).unwrap();
    std::os::unix::fs::chown(other.join("shared"), None, Some(77)).unwrap();
    let block = vec![2; 64 << 10];
    assert!((0..100).any(|_| is_full(open.write_all(&block))));
    open.sync_all().unwrap();
    assert_eq!(open.metadata().unwrap().len(), 3 * MIB as u64);
    drop(open);

    let listed: serde_json::Value = serde_json::from_str(&run("quota list VOLUME -o json")).unwrap();
    for (name, bytes, inodes) in [("alice", 4 * MIB, 4), ("staff", 3 * MIB, 1)] {
        let row = listed
            .as_array()
            .unwrap()
            .iter()
            .find(|row| row["name"] == name)
            .unwrap();
        assert!(row["used_bytes"] == bytes && row["used_inodes"] == inodes, "{row}");
    }
    run("quota set VOLUME --user alice --bytes none");
    append(&alice.join("a")).unwrap();
    let shown = run("volume show VOLUME/b");
    assert!(shown.contains("owner        alice"), "{shown}");
    assert!(
        cluster
            .admin(&["volume", "remove", text(&volume)])
            .stderr
            .contains("--with-files")
    );
    run("volume remove VOLUME --with-files");
    assert!(run("volume list").contains("no volumes"));
}

#[test]
fn commands_take_the_directory_of_a_volume_as_a_mount_shows_it() {
    let (cluster, other) = (DevCluster::up(), DevCluster::up());
    let at = |name: &str| format!("{}/{name}", cluster.mount.display());
    let refused = cluster.admin(&["volume", "create", &at("home/bob"), "--owner", "nobody-here"]);
    assert!(!refused.ok() && !cluster.mount.join("home").exists(), "{refused:?}");
    for each in [&cluster, &other] {
        let volume = format!("{}/home/alice", each.mount.display());
        let _ = each.admin(&["volume", "create", &volume]).expect_ok("create");
    }
    std::fs::create_dir(at("home/alice/below")).unwrap();
    for (name, volume) in [(at("home/alice/"), 1), ("/home/alice".to_owned(), 1), (at(""), 0)] {
        let said = cluster.admin(&["keys", "rotate", &name]).expect_ok(&name).stdout;
        assert!(said.starts_with(&format!("volume {volume} has a new key")), "{said}");
    }
    for (asked, name, words) in [
        (&cluster, "home/alice/below", "is not the directory of a volume"),
        (&other, "home/alice", "another cluster"),
    ] {
        let refused = asked.admin(&["shred", "--yes", "--volume", &at(name)]);
        assert!(refused.code == Some(2) && refused.stderr.contains(words), "{refused:?}");
    }
}
