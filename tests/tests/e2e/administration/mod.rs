//! What administrators type does what it says, on what it names. The tests are shell scripts.

mod backup_histories;
mod backups;
mod backups_at_length;
mod byzantine;
mod byzantine_at_length;
mod clones;
mod codes;
mod feed;
mod gateway;
mod gateway_at_length;
mod key_servers;
mod liar;
mod paths;
mod repeated_copies;
mod snapshots;
mod snapshots_at_length;
mod text;
mod transactions;

use std::process::Command;

use dfs_tests::process::path_with_dfs;
use dfs_tests::{DevCluster, run};

/// `fails TEXT COMMAND` wants a failure that says TEXT, `says TEXT COMMAND` any end with that text,
/// and `soon COMMAND` repeats a command until it succeeds. Mounts below the working directory end
/// with the script.
const PRELUDE: &str = r#"
set -eEuo pipefail
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
finish() {
    cd /
    jobs -p | xargs -r kill -9 2> /dev/null || true
    awk -v below="$L/" 'index($2, below) == 1 {print $2}' /proc/mounts | sort -r | while read -r at; do
        dfs umount --force "$at" 2> /dev/null || umount -l "$at" || true
    done
}
trap finish EXIT
says() { local text=$1 said; shift; said=$("$@" 2>&1) || true; grep -q -- "$text" <<< "$said" || { echo "$* says: $said" >&2; false; }; }
fails() { local text=$1 said; shift; ! said=$("$@" 2>&1) && grep -q -- "$text" <<< "$said" || { echo "$* says: $said" >&2; false; }; }
is() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'" >&2; false; }; }
soon() { local end=$((SECONDS + ${PATIENCE:-40})); until "$@" > /dev/null 2>&1; do [ $SECONDS -lt $end ] || { "$@"; return; }; sleep .2; done; }
lacks() { local said; said=$(dfs health detail || true); [ -n "$said" ] && ! grep "$1" <<< "$said"; }
raised() { soon says "$1" dfs health detail; }
cleared() { soon lacks "$1"; }
stop() { for name; do dfs dev kill "$name" --data "$D" > /dev/null; done; }
start() { for name; do dfs dev start "$name" --data "$D" > /dev/null; done; }
serve() { local role=${1##*/}; dfs "${role%-*}" --config "$1/node.toml" >> "$D/log/$role-by-hand.log" 2>&1 & }
anew() { mkdir -p anew; dfs mount anew; local code=0; (cd anew; "$@") || code=$?; dfs umount anew; return $code; }
pid() { dfs dev ps --data "$D" -o json | jq ".[] | select(.name == \"$1\").pid"; }
port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }
"#;

/// Runs a script in the cluster's scratch directory `$L`. `$M` is its mount, and `$D` its data.
#[track_caller]
pub(crate) fn script(cluster: &DevCluster, text: &str) {
    let _ = run(&mut bash(cluster, text)).expect_ok("the script");
}

/// The same without a time limit. It prints as it goes.
#[track_caller]
pub(crate) fn long_script(cluster: &DevCluster, text: &str) {
    assert!(bash(cluster, text).status().unwrap().success());
}

fn bash(cluster: &DevCluster, text: &str) -> Command {
    let local = cluster.local();
    let mut bash = Command::new("bash");
    bash.args(["-c", &format!("{PRELUDE}{text}")]).current_dir(&local);
    bash.env("PATH", path_with_dfs(&local))
        .env("HOME", &local)
        .env("DFS_CLUSTER", cluster.config());
    bash.env("L", &local).env("M", &cluster.mount).env("D", &cluster.data);
    bash
}
