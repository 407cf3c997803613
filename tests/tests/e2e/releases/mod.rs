//! What a release has stored opens, whole, in this program (docs/internals/compatibility.md).
//!
//! `tests/releases/clusters/COMMIT` has clusters that a release wrote, and what that release said
//! about them. They run in a network namespace, where their ports are free, and with their clock
//! set to the day on which they were written, when their certificates and tokens are valid.

mod describe;
mod site;
mod write;

use std::fs;
use std::path::Path;
use std::time::Duration;

use dfs_tests::step;
use serde_json::Value;
use site::Site;

const RELEASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/releases");

/// One test for each stored cluster.
macro_rules! clusters {
    ($($test:ident: $cluster:literal,)*) => {
        const CLUSTERS: &[&str] = &[$($cluster),*];
        $(#[test]
        fn $test() {
            opens_whole($cluster);
        })*
    };
}

clusters! {
    release_76cfdf84_with_key_servers_opens_whole: "76cfdf84/with-key-servers",
    release_76cfdf84_without_key_servers_opens_whole: "76cfdf84/without-key-servers",
    release_aee6836f_in_byzantine_mode_opens_whole: "aee6836f/byzantine",
    release_aee6836f_with_key_servers_opens_whole: "aee6836f/with-key-servers",
    release_aee6836f_without_key_servers_opens_whole: "aee6836f/without-key-servers",
}

#[test]
fn every_stored_cluster_has_a_test() {
    let stored = dfs_tests::shell(&format!("cd {RELEASES}/clusters && LC_ALL=C ls */*.tar.xz"));
    assert_eq!(stored.split_terminator(".tar.xz\n").collect::<Vec<_>>(), CLUSTERS);
}

fn opens_whole(cluster: &str) {
    let cluster = Path::new(RELEASES).join("clusters").join(cluster);
    let expected: Value = serde_json::from_slice(&fs::read(cluster.with_extension("json")).unwrap()).unwrap();
    let site = Site::new(dfs_tests::process::dfs_binary(), Duration::from_hours(1));
    site.sh(&format!("tar -xJf {}", cluster.with_extension("tar.xz").display()));
    site.up("");
    if cluster.ends_with("byzantine") {
        every_voter_has_everything(&site, &expected);
    } else {
        every_leader_has_everything(&site, &expected);
    }
    // The mount that was killed with the cluster would delay a snapshot until its session expires.
    site.sh(&step("releases-evict", &[]));
    // Releases before aee6836f have no such list.
    for script in fs::read_to_string(site.path("kept/features"))
        .unwrap_or_default()
        .lines()
    {
        site.sh(&format!("{RELEASES}/features/{script} check"));
    }
    everything_works(&site);
}

/// An answer needs three equal ones, so while one server is down all others must have it.
fn every_voter_has_everything(site: &Site, expected: &Value) {
    for absent in ["meta-4", "meta-1"] {
        site.sh(&format!("dfs dev kill {absent}"));
        dfs_tests::drop_caches(&site.path("mnt"));
        describe::compare(site, expected);
        site.sh(&format!("dfs dev start {absent}"));
        site.wait_healthy();
    }
}

/// The three metadata servers were killed at different points, and only a leader answers.
fn every_leader_has_everything(site: &Site, expected: &Value) {
    let leader = || site.sh("(dfs status -o json || true) | jq -j .meta.leader");
    let mut servers = ["meta-1", "meta-2", "meta-3"];
    for _ in 0..servers.len() {
        let [wanted, one, other] = servers;
        for _ in 0..5 {
            let present = leader();
            if present == wanted {
                break;
            }
            // A server that has missed a change cannot be elected.
            let behind = if present == one { other } else { one };
            site.sh(&step("releases-elect", &[&behind, &present]));
            site.wait_healthy();
        }
        assert_eq!(leader(), wanted);
        dfs_tests::drop_caches(&site.path("mnt"));
        describe::compare(site, expected);
        servers.rotate_left(1);
    }
}

fn everything_works(site: &Site) {
    let refusal = |line: &str| site.sh(&format!("! ({line}) 2>&1"));
    assert_eq!(site.sh("cat mnt/appended"), write::APPENDED);
    site.sh("dfs verify mnt && dfs chain verify --deep && dfs scrub start --wait");

    site.sh("dfs trash restore mnt/project/removed");
    assert_eq!(site.sh("cat mnt/project/removed"), "removed\n");

    site.sh("mkdir alice bob site");
    for user in ["alice", "bob"] {
        site.sh(&format!("dfs mount --cluster kept/{user}/cluster.toml {user}"));
    }
    assert_eq!(
        site.sh("echo new > alice/project/new && cat alice/project/plan mnt/project/new"),
        "plan\nnew\n"
    );
    assert!(refusal("cat bob/project/plan").contains("Permission denied"));
    assert!(refusal("dd if=/dev/zero of=alice/project/large bs=1M count=2 conv=fsync").contains("quota exceeded"));

    let mount = |token: &str| format!("dfs mount --cluster kept/alice/cluster.toml --token kept/{token}.token site");
    assert!(refusal(&mount("revoked")).contains("token"));
    assert_eq!(site.sh(&format!("{} && cat site/plan", mount("valid"))), "plan\n");

    if site.path("data/nodes/keys-1").exists() {
        site.sh("dfs keys rotate mnt/project --wait && dfs verify mnt/project");
    }
    site.sh("dfs audit export trail && dfs audit verify trail --ca data/credentials/ca.pem");
    let is_put_inline = || {
        site.sh("mkdir -p mnt/by-txn && dfs txn run mnt/by-txn -- sh -c 'echo line >> small'");
        site.sh("dfs where mnt/by-txn/small -o json | jq -j .inline") == "true"
    };
    assert!(!is_put_inline());
    assert!(refusal("dfs volume set mnt/project --inline 2K").contains("dfs upgrade finalize"));
    let is_open = "(dfs health || true) | grep -c UPGRADE_OPEN";
    site.sh(&format!("{is_open} && dfs upgrade finalize --force && ! {is_open}"));
    assert!(is_put_inline());
    // What this program has written to the old directories opens too.
    site.sh(&step("releases-stop", &[]));
    site.up("");
    assert_eq!(site.sh("cat mnt/project/new mnt/project/plan"), "new\nplan\n");
    assert_eq!(site.sh("cat mnt/by-txn/small"), "line\nline\n");
}
