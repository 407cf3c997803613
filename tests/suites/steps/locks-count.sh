#!/usr/bin/env bash
# Four processes on the mounts `$1` and `$2` increment a counter under flock.
set -euo pipefail

count() {
    for _ in $(seq 50); do
        (flock 9 && read -r n < "$1/counter" && echo "$1" "$n" && echo $((n + 1)) > "$1/counter") 9>>"$1/lock" ||
            echo "$1" failed >&2
    done
}
count "$1" & count "$1" & count "$2" & count "$2" & wait
