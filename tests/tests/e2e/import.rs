//! `dfs import`. rsync is the judge of whether two trees are the same.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::process::dfs_binary;
use dfs_tests::{DevCluster, Finished, run, run_in, shell, step};
use serde_json::Value;

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

fn sh(directory: &Path, line: &str) -> String {
    run_in(directory, line).expect_ok(line).stdout
}

fn source(cluster: &DevCluster, line: &str) -> PathBuf {
    let source = cluster.local().join("source");
    fs::create_dir(&source).unwrap();
    sh(&source, line);
    source
}

fn command(cluster: &DevCluster, source: &Path, target: &Path, more: &[&str]) -> Command {
    let mut import = Command::new(dfs_binary());
    import
        .arg("import")
        .args([source, target])
        .args(["-o", "json"])
        .args(more);
    import
        .env("XDG_STATE_HOME", cluster.local())
        .env("TMPDIR", cluster.local());
    import
}

fn import(cluster: &DevCluster, source: &Path, target: &Path, more: &[&str]) -> Finished {
    run(&mut command(cluster, source, target, more))
}

/// Expects a verified import, and returns how many bytes it wrote.
#[track_caller]
fn written(imported: Finished) -> u64 {
    let report: Value = serde_json::from_str(&imported.expect_ok("import").stdout).unwrap();
    assert_eq!(report["verified"], true);
    report["written_bytes"].as_u64().unwrap()
}

#[track_caller]
fn assert_refused(imported: &Finished, code: i32, words: &str) {
    assert!(
        imported.code == Some(code) && imported.stderr.contains(words),
        "{imported:?}"
    );
}

#[track_caller]
fn assert_same(source: &Path, copy: &Path) {
    let line = format!(
        "rsync -aHAXnc --delete --itemize-changes -@-1 {}/ {}/",
        text(source),
        text(copy)
    );
    assert_eq!(shell(&line), "");
    let blocks = |tree: &Path| fs::metadata(tree.join("sparse")).ok().map(|file| file.blocks());
    assert_eq!(blocks(source), blocks(copy));
}

#[test]
fn a_tree_arrives_whole_and_follows_its_source() {
    let mut cluster = DevCluster::up();
    let source = source(&cluster, &step("import-tree", &[]));
    sh(&source, &step("import-acls", &[]));
    let (target, seen) = (cluster.mount.join("new/copy"), cluster.mount_again().join("new/copy"));
    let again = |more| import(&cluster, &source, &target, more);
    assert!((9_000_000..9_100_000).contains(&written(again(&[]))));
    assert_same(&source, &seen);
    assert_eq!(written(again(&[])), 0);

    // New files must not inherit the default ACL of the directory, which is there by now.
    sh(&source, &step("import-changes", &[]));
    // Only a comparison finds this, as after a power cut.
    sh(
        &target,
        "touch -r many/6 ../time && echo X > many/6 && touch -r ../time many/6",
    );
    written(again(&[]));
    assert_same(&source, &seen);

    // What was changed in the target stays, even if the source changed later, and for good.
    sh(&target, "echo edited > many/7 && chmod 600 many/8");
    sh(
        &source,
        "echo later > many/7 && echo restored > many/9 && touch -d 2001-01-01 many/9",
    );
    for _ in 0..2 {
        assert_refused(&again(&[]), 1, "many/7: is different in the target");
        assert_eq!(
            sh(&seen, "cat many/7 many/9 && stat -c %a many/8"),
            "edited\nrestored\n600\n"
        );
    }
    written(again(&["--overwrite"]));
    assert_same(&source, &seen);
}

#[test]
fn paths_may_be_longer_than_the_kernel_takes() {
    let cluster = DevCluster::up();
    let source = source(&cluster, &step("import-deep", &[&"write"]));
    written(import(&cluster, &source, &cluster.mount, &[]));
    assert_eq!(sh(&cluster.mount, &step("import-deep", &[&"read"])), "deep\n2\n");
}

#[test]
fn an_import_that_is_killed_continues_within_a_file() {
    const LENGTH: u64 = 120_000_000;
    let cluster = DevCluster::up();
    let source = source(&cluster, &format!("head -c {LENGTH} /dev/urandom > large"));
    let target = cluster.mount.join("copy");
    // Slow reads keep it from finishing before it is killed.
    let mut slow = Command::new("strace");
    slow.args([
        "-f",
        "-qq",
        "-o",
        "/dev/null",
        "-e",
        "trace=pread64",
        "-e",
        "inject=pread64:delay_enter=200000",
    ]);
    slow.args(["setpriv", "--pdeathsig", "KILL"])
        .arg(dfs_binary())
        .arg("import")
        .args([&source, &target]);
    let mut first = slow
        .env("XDG_STATE_HOME", cluster.local())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let (start, line) = (Instant::now(), "find . -name '.dfs-import-*' -size +5M");
    while sh(&cluster.mount, line).is_empty() {
        assert!(start.elapsed() < Duration::from_mins(1), "nothing is copied");
        thread::sleep(Duration::from_millis(100));
    }
    assert_refused(&import(&cluster, &source, &target, &[]), 1, "another import");
    first.kill().unwrap();
    first.wait().unwrap();
    sh(&target, "flock . true && [ ! -e large ]");
    assert!(written(import(&cluster, &source, &target, &[])) <= LENGTH - (5 << 20));
    assert_same(&source, &target);
}

#[test]
fn bad_input_is_refused_and_nothing_is_lost() {
    let mut cluster = DevCluster::up();
    let second = cluster.mount_again();
    let source = source(
        &cluster,
        "echo theirs > same && echo new > new && echo file > directory",
    );
    let (mount, local) = (&cluster.mount, cluster.local());
    sh(
        mount,
        "mkdir -p used/directory && echo mine > used/same && touch -d 2001-01-01 used/same && echo only > used/only",
    );
    for (source, target, code, words) in [
        (&local.join("missing"), &mount.join("copy"), 2, "No such file"),
        (&cluster.data, &mount.join("copy"), 2, "add --old-program"),
        (&source.join("new"), &mount.join("copy"), 2, "is not a directory"),
        (&source, &mount.join("used/same"), 2, "is not a directory"),
        (&source, &local.join("copy"), 1, "is not on a mount of dfs"),
        (
            &mount.join("used"),
            &mount.join("used/copy"),
            2,
            "must not contain each other",
        ),
    ] {
        assert_refused(&import(&cluster, source, target, &[]), code, words);
    }
    for (program, words) in [
        ("/missing", "No such file"),
        ("true", "this is not a dfs"),
        (text(dfs_binary()), "no cluster.toml"),
    ] {
        assert_refused(
            &import(&cluster, &source, &mount.join("copy"), &["--old-program", program]),
            2,
            words,
        );
    }
    assert_eq!(sh(mount, "ls"), "used\n");

    let mixed = import(&cluster, &source, &mount.join("used"), &[]);
    assert_refused(&mixed, 1, "same: is different in the target");
    assert_refused(&mixed, 1, "directory: is a directory in the target");
    assert_eq!(sh(mount, "cat used/same used/only used/new"), "mine\nonly\nnew\n");

    let nested = import(&cluster, &mount.join("used"), &second.join("used/in"), &[]);
    assert_refused(&nested, 1, "in: is the target itself");
}

#[test]
fn a_user_imports_into_a_volume_and_continues_when_it_has_room() {
    let mut cluster = DevCluster::up();
    let source = source(&cluster, &step("import-setuid", &[]));
    let credentials = cluster.add_user("alice", &["--role", "engineer"]);
    let volume = cluster.mount.join("home/alice");
    let limit = |cluster: &DevCluster, verb, bytes| {
        let _ = cluster
            .admin(&["volume", verb, text(&volume), "--bytes", bytes, "--owner", "alice"])
            .expect_ok(verb);
    };
    limit(&cluster, "create", "6M");
    let target = cluster.mount_as(&credentials).join("home/alice/copy");
    assert_refused(
        &import(&cluster, &source, &target, &["--no-owners"]),
        1,
        "quota exceeded",
    );
    limit(&cluster, "set", "100M");
    written(import(&cluster, &source, &target, &["--no-owners"]));
    sh(&source, &format!("diff -r . {}/copy", text(&volume)));
    assert_eq!(sh(&volume, "stat -c %a copy/1"), "755\n");

    let with_owners = import(&cluster, &source, &target.with_file_name("owned"), &[]);
    assert_refused(&with_owners, 1, "--no-owners");
    assert_eq!(sh(&volume, "stat -c %a owned/1"), "755\n");
}

/// Fills a cluster with the program `old`, and imports it. Returns the cluster's directory.
fn import_a_cluster_of(old: &Path, cluster: &DevCluster) -> PathBuf {
    /// Stops the old cluster if the test fails while it runs.
    struct Stop<'a>(&'a Path, String);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            let _ = run_in(self.0, &self.1);
        }
    }
    let (local, source) = (cluster.local(), source(cluster, &step("import-tree", &[])));
    let dfs = format!("XDG_STATE_HOME=$PWD {}", text(old));
    let _stop = Stop(&local, format!("{dfs} dev down --force --data old"));
    sh(
        &local,
        &format!("mkdir mnt && {dfs} dev up mnt --data old && rsync -aHXS source/ mnt/"),
    );
    sh(
        &local,
        &format!(
            "{dfs} policy set mnt/deep --profile analytics --conflict app && {dfs} policy set mnt/large --write ALL --conflict keep-both"
        ),
    );
    let policies = |tree: &Path| sh(tree, &step("import-policies", &[]));
    let expected = policies(&local.join("mnt"));
    let (directory, target, more) = (
        local.join("old"),
        cluster.mount.join("copy"),
        ["--old-program", text(old)],
    );
    assert_refused(
        &import(cluster, &directory, &target, &more),
        1,
        "stop the cluster first",
    );
    // rsync 3.2 leaves the times of a directory alone if its seconds are right.
    sh(&local, "cd source && find . -exec touch -h -r {} ../mnt/{} ';'");
    sh(&local, &format!("{dfs} dev down --data old"));

    written(import(cluster, &directory, &target, &more));
    assert_same(&source, &target);
    assert_eq!(policies(&target), expected);
    assert!(expected.contains("keep-both") && expected.contains("ONE"), "{expected}");
    let left = format!(
        "! grep dfs-import- /proc/mounts | grep {0} && ! pgrep -f '{0}/dfs-[i]mport-' && ! ls -d dfs-i*",
        text(&local)
    );
    sh(&local, &left);
    directory
}

#[track_caller]
fn assert_refused_untouched(cluster: &DevCluster, directory: &Path) {
    let state = || sh(directory, "find . -printf '%p %s %T@\\n' | sort");
    let (before, mount) = (state(), cluster.local().join("mnt"));
    assert_refused(
        &dfs_tests::dfs(["dev", "up", text(&mount), "--data", text(directory)]),
        1,
        "dfs import --old-program",
    );
    assert_eq!(state(), before);
    for role in ["meta", "storage"] {
        let config = directory.join(format!("nodes/{role}-1/node.toml"));
        assert_refused(
            &dfs_tests::dfs([role, "--config", text(&config)]),
            1,
            "dfs import --old-program",
        );
    }
}

#[test]
fn a_stopped_cluster_is_read_with_its_own_program() {
    let cluster = DevCluster::up();
    let directory = import_a_cluster_of(dfs_binary(), &cluster);
    sh(
        &directory,
        r#"sed -i -E 's/"format": [0-9]+/"format": 1/' nodes/*/data/node.json"#,
    );
    assert_refused_untouched(&cluster, &directory);
}

#[test]
#[ignore = "long: cargo xtask long import"]
fn a_cluster_of_release_af4d57e_is_imported() {
    let cluster = DevCluster::up();
    let old = PathBuf::from(std::env::var_os("DFS_RELEASE").expect("the dfs of af4d57e"));
    let directory = import_a_cluster_of(&old, &cluster);
    assert_refused_untouched(&cluster, &directory);
    // The refusals have not spoilt it.
    let again = import(
        &cluster,
        &directory,
        &cluster.mount.join("copy"),
        &["--old-program", text(&old)],
    );
    assert_eq!(written(again), 0);
}
