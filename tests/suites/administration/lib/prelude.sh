# shellcheck shell=bash
# Every script starts with this. tests/tests/e2e/administration/mod.rs runs them in the scratch
# directory `$L`, with a cluster's mount in `$M`, its data in `$D` and this suite in `$SCRIPTS`.
#
# `fails TEXT COMMAND` wants a failure that says TEXT, `says TEXT COMMAND` any end with that text,
# and `soon COMMAND` repeats a command until it succeeds. Mounts below the working directory end
# with the script.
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
# shellcheck disable=SC2015 # Either failure prints the message.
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
