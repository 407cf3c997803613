//! Removed files and directories can be restored.

use std::fs;
use std::path::Path;
use std::thread;
use std::time::Duration;

use dfs_tests::tree::{difference, fingerprint};
use dfs_tests::{DevCluster, dfs, shell, step};

fn set_trash(directory: &Path, time: &str) {
    let _ = dfs(["policy", "set", directory.to_str().unwrap(), "--trash", time]).expect_ok("policy set");
}

fn list(cluster: &DevCluster, path: &Path) -> Vec<serde_json::Value> {
    let listed = cluster.admin(&["trash", "list", path.to_str().unwrap(), "-o", "json"]);
    serde_json::from_str(&listed.expect_ok("trash list").stdout).unwrap()
}

#[test]
fn a_removed_tree_comes_back_with_its_data() {
    let mut cluster = DevCluster::up();
    let (first, other) = (cluster.mount.clone(), cluster.mount_again());
    let home = first.join("home");
    fs::create_dir(&home).unwrap();
    set_trash(&home, "1h");
    let project = home.join("project");
    shell(&step("trash-project", &[&project.display()]));
    // Removals and restorations change the times of directories.
    let forget_times = || shell(&format!("find {} -type d -exec touch -d @0 {{}} +", project.display()));
    forget_times();
    let before = fingerprint(&project);
    fs::remove_dir_all(&project).unwrap();
    assert!(!other.join("home/project").exists());

    let listed = list(&cluster, &first);
    assert_eq!(listed.len(), 1, "{listed:?}");
    assert_eq!(listed[0]["path"].as_str().unwrap(), project.to_str().unwrap());
    assert!(listed[0]["length_bytes"].as_u64().unwrap() > 3 << 20, "{listed:?}");
    let restored = cluster.admin(&["trash", "restore", project.to_str().unwrap()]);
    assert!(restored.expect_ok("trash restore").stdout.contains("is back, with 5"));
    forget_times();
    for mount in [&first, &other] {
        if let Some(different) = difference(&before, &fingerprint(&mount.join("home/project"))) {
            panic!("{different}");
        }
    }
    assert_eq!(list(&cluster, &first), Vec::<serde_json::Value>::new());

    // A file that lived for a moment, an overwritten one, and one removed twice.
    let file = home.join("file");
    fs::write(&file, "one").unwrap();
    fs::remove_file(&file).unwrap();
    fs::write(&file, "two").unwrap();
    fs::write(home.join("new"), "three").unwrap();
    fs::rename(home.join("new"), &file).unwrap();
    let versions = list(&cluster, &home);
    assert_eq!(versions.len(), 2, "{versions:?}");
    let refused = cluster.admin(&["trash", "restore", file.to_str().unwrap()]);
    assert!(refused.stderr.contains("exists"), "{}", refused.stderr);
    for (version, text) in versions.iter().zip(["one", "two"]) {
        let to = home.join(text);
        let id = version["id"].to_string();
        let (file, target) = (file.to_str().unwrap(), to.to_str().unwrap());
        let restored = cluster.admin(&["trash", "restore", file, "--id", &id, "--to", target]);
        let _ = restored.expect_ok("trash restore --to");
        assert_eq!(fs::read_to_string(other.join("home").join(text)).unwrap(), text);
    }
}

#[test]
fn the_trash_is_emptied_by_time_and_by_hand() {
    let cluster = DevCluster::up();
    let mount = cluster.mount.clone();
    let (short, long, none) = (mount.join("short"), mount.join("long"), mount.join("none"));
    for (directory, time) in [(&short, "2s"), (&long, "1d"), (&none, "off")] {
        fs::create_dir(directory).unwrap();
        set_trash(directory, time);
        fs::write(directory.join("file"), "data").unwrap();
        fs::remove_file(directory.join("file")).unwrap();
    }
    assert_ne!(list(&cluster, &mount), Vec::<serde_json::Value>::new());
    assert_eq!(list(&cluster, &none), Vec::<serde_json::Value>::new());
    let is_gone = || list(&cluster, &short).is_empty();
    assert!((0..100).any(|_| is_gone() || {
        thread::sleep(Duration::from_millis(200));
        false
    }));
    let file = short.join("file");
    let refused = cluster.admin(&["trash", "restore", file.to_str().unwrap()]);
    assert!(refused.stderr.contains("is not in the trash"), "{}", refused.stderr);
    assert_eq!(list(&cluster, &mount).len(), 1);
    let _ = cluster
        .admin(&["trash", "empty", mount.to_str().unwrap()])
        .expect_ok("trash empty");
    assert_eq!(list(&cluster, &mount), Vec::<serde_json::Value>::new());
}
