//! Has a release write the clusters that every later program must open.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dfs_tests::step;

use super::RELEASES;
use super::describe::describe;
use super::site::Site;

/// Synced to a file that is still open when the cluster is killed.
pub(super) const APPENDED: &str = "one\ntwo\n";

#[test]
#[ignore = "run by: cargo xtask fixture"]
fn a_release_writes_its_clusters() {
    let variable = |name| PathBuf::from(std::env::var_os(name).expect(name));
    let (program, directory) = (variable("DFS_RELEASE"), variable("DFS_RELEASE_CLUSTERS"));
    let written = tempfile::tempdir_in(RELEASES).unwrap();
    for (kind, arguments) in [
        ("with-key-servers", ""),
        ("without-key-servers", "--keys 0"),
        ("byzantine", "--byzantine"),
    ] {
        write(&program, arguments, &written.path().join(kind));
    }
    fs::create_dir_all(directory.parent().unwrap()).unwrap();
    fs::rename(written.keep(), directory).unwrap();
}

/// The applied state of a metadata server is written in the background, so a power cut takes it
/// back to any earlier moment. Here meta-2 has applied nothing of its log, and meta-3 lacks the
/// last entries. meta-1 has snapshots.
fn write(program: &Path, arguments: &str, to: &Path) {
    let site = Site::new(program, Duration::ZERO);
    site.up(arguments);
    site.sh("dfs dev down && sed -i 's/^data = .*/&\\nsnapshot_every = 40/' data/nodes/meta-1/node.toml");
    site.up("");
    keep_state(&site, "meta-2");
    site.sh(&format!("{RELEASES}/fill.sh"));
    site.sh(&step("releases-fill-features", &[&RELEASES]));
    // A clean stop leaves checkpoints of the stores, and what follows is only in their logs.
    site.sh("dfs dev down");
    site.up("");
    keep_state(&site, "meta-3");
    site.sh(&step("releases-late-changes", &[]));
    let description = describe(&site);

    let mut appended = File::options()
        .append(true)
        .create(true)
        .open(site.path("mnt/appended"))
        .unwrap();
    for line in APPENDED.split_inclusive('\n') {
        appended.write_all(line.as_bytes()).unwrap();
        appended.sync_all().unwrap();
    }
    site.sh("pids=$(dfs dev ps -o json | jq .[].pid) && kill -STOP $pids && kill -KILL $pids");
    drop(appended);
    site.sh("dfs dev down --force");

    site.sh("ls data/nodes/meta-1/data/*/snapshots/*");
    for name in ["meta-2", "meta-3"] {
        let state = format!("data/nodes/{name}/data/state");
        site.sh(&format!("rm -r {state} && mv {name} {state}"));
    }
    // Servers make their ballast again, and the rest names this machine.
    site.sh("rm -r data/nodes/*/data/ballast data/log data/run data/dev.toml data/metrics.json");
    site.sh("find data -type f -size +64k -exec fallocate --dig-holes {} ';'");
    let archive = to.with_extension("tar.xz");
    site.sh(&format!(
        "tar --sparse --sort=name --numeric-owner -cJf {} data kept",
        archive.display()
    ));
    fs::write(to.with_extension("json"), format!("{description:#}\n")).unwrap();
}

fn keep_state(site: &Site, name: &str) {
    site.sh(&step("releases-keep-state", &[&name]));
    site.wait_healthy();
}
