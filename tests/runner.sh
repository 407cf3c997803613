#!/usr/bin/env bash
# cargo-nextest starts each test through this: runner.sh PROGRAM ARGUMENTS...
#
# A test that fails leaves its output and its cluster's logs in a directory of $DFS_TEST_FAILURES.
#
# A machine with two cores would give every process one worker thread, and a large one never would.
# So a hash of its name puts each test into half 0 or 1. The halves in $DFS_TEST_FOUR_WORKERS get
# four workers, and the others one.
set -u
if [ "${2:-}" != --exact ]; then exec "$@"; fi
name=$3

read -r hash _ < <(cksum <<< "$name")
case $DFS_TEST_FOUR_WORKERS in
*$((hash % 2))*) export TOKIO_WORKER_THREADS=4 ;;
*) export TOKIO_WORKER_THREADS=1 ;;
esac

mkdir -p "$DFS_TEST_FAILURES"
kept=$(mktemp -d "$DFS_TEST_FAILURES/${name//::/.}.XXXX") || exit
export DFS_TEST_LOGS=$kept

# After a timeout the whole process group gets a signal, and the output matters most.
trap : TERM INT
"$@" > "$kept/output" 2>&1
code=$?
cat "$kept/output"
if [ $code = 0 ]; then
    rm -rf "$kept"
else
    echo "It ran with TOKIO_WORKER_THREADS=$TOKIO_WORKER_THREADS. Output and logs are in $kept" | tee -a "$kept/output"
fi
exit $code
