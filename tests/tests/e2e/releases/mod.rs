//! What a release has stored opens, whole, in this program (docs/guides/upgrading.md).
//!
//! `tests/releases/clusters/COMMIT` has clusters that a release wrote, and what that release said
//! about them. They run in a network namespace, where their ports are free, and with their clock
//! set to the day on which they were written, when their certificates and tokens are valid.
#![expect(clippy::print_stdout, reason = "a failure shows which cluster it was, and its logs")]

mod describe;
mod site;
mod write;

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use site::Site;

const RELEASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/releases");

#[test]
fn every_release_with_key_servers_opens_whole() {
    every_release("with-key-servers");
}

#[test]
fn every_release_without_key_servers_opens_whole() {
    every_release("without-key-servers");
}

fn every_release(kind: &str) {
    let clusters = Path::new(RELEASES).join("clusters");
    assert!(clusters.join("76cfdf84").is_dir(), "the first release is missing");
    for release in fs::read_dir(clusters).unwrap() {
        let cluster = release.unwrap().path().join(kind);
        println!("{}", cluster.display());
        let expected: Value = serde_json::from_slice(&fs::read(cluster.with_extension("json")).unwrap()).unwrap();
        let site = Site::new(dfs_tests::process::dfs_binary(), Duration::from_hours(1));
        site.sh(&format!("tar -xJf {}", cluster.with_extension("tar.xz").display()));
        site.up("");
        every_leader_has_everything(&site, &expected);
        everything_works(&site);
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
            site.sh(&format!(
                "dfs dev kill {behind} && touch mnt && sync mnt && dfs dev kill {present} && dfs dev start {behind} && \
                 dfs volume list && dfs dev start {present}"
            ));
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

    site.sh(
        "mkdir alice bob site && for user in alice bob; do dfs mount --cluster kept/$user/cluster.toml $user; done",
    );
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
    // What this program has written to the old directories opens too.
    site.sh("for at in alice bob site; do dfs umount $at; done && dfs dev down");
    site.up("");
    assert_eq!(site.sh("cat mnt/project/new mnt/project/plan"), "new\nplan\n");
}
