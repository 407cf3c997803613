#!/usr/bin/env bash
# Raises and clears the health codes of machines.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/codes.sh"

mkdir late; LD_PRELOAD=$(ls /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME=+1h FAKETIME_DONT_FAKE_MONOTONIC=1 dfs mount late
survives CLOCK_SKEW; dfs umount late; cleared CLOCK_SKEW

taken=$(dfs node show storage-2 -o json | jq -r '.address | sub(".*:"; "")'); stop storage-2
python3 -m http.server --bind 127.0.0.1 "$taken" > /dev/null 2>&1 & squatter=$!; sleep 1; start storage-2
survives PORT_TAKEN; kill $squatter; cleared PORT_TAKEN

mkdir panics; stop storage-1; DFS_TEST_PANICS=$L/panics start storage-1; touch panics/storage; write file
survives PANICKED; restart storage-1; cleared PANICKED

stop keys-1 keys-2 keys-3; survives KEYS_UNAVAILABLE; says '0 of 3 run' dfs health
dfs credentials renew "$D" storage-3 --for 60s; restart storage-3; raised CERT_EXPIRES
start keys-1 keys-2 keys-3; cleared KEYS_UNAVAILABLE; cleared CERT_EXPIRES
