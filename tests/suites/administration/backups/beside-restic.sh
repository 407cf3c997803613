#!/usr/bin/env bash
# Measures backups of `$COUNT` files beside restic. A second cluster has its mount at `$OTHER` and
# its configuration in `$OTHER_CLUSTER`.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/backup-programs.sh"
. "$SCRIPTS/lib/repository.sh"

# `files STEP` writes every STEPth of `$COUNT` files. 100,000 of them have data, 2 GiB in all, of
# which half compresses. `timed` fails if dfs needs more than 256 MiB.
files() { python3 - "$V" "$COUNT" "$@" <<'END'
import multiprocessing.pool, os, random, sys
top, count, step = sys.argv[1], *map(int, sys.argv[2:])
def write(first):
    os.makedirs(f"{top}/{first // 10000}/{first // 200}", exist_ok=True)
    for n in range(first, first + 200, step):
        size = random.randrange(21475) + 1 if n % (count // 100000) == 0 else 0
        with open(f"{top}/{n // 10000}/{n // 200}/{n}", "wb") as file:
            file.write(os.urandom(size) + (b"some text %d " % n * (size // 12 + 1))[:size])
multiprocessing.pool.ThreadPool(8).map(write, range(0, count, 200))
END
}
timed() { sync -f "$L"; python3 - "$@" <<'END'
import os, subprocess, sys, time
began, process = time.monotonic(), subprocess.Popen(sys.argv[2:], stdout=subprocess.DEVNULL)
_, status, usage = os.wait4(process.pid, 0)
print(f"{sys.argv[1]}: {time.monotonic() - began:.1f} s, {usage.ru_maxrss // 1024} MiB")
sys.exit(status != 0 or (sys.argv[2] == "dfs" and usage.ru_maxrss > 256 * 1024))
END
}
V=$M/v; dfs volume create "$V"; dfs backup init "$R"

export RESTIC_REPOSITORY=$L/restic RESTIC_PASSWORD=x RESTIC_CACHE_DIR=$L/cache; restic version; restic init -q
cold() { dfs umount "$M"; dfs mount "$M"; }
files 1
for round in first second; do
    cold; timed "dfs, $round backup" dfs backup create "$V" --to "$R"; cold; timed "restic, $round backup" restic backup -q "$V"
    du -sm "$R" restic; [ $round = second ] || files 100
done
timed 'dfs, check' dfs backup check "$R"; timed 'restic, check' restic check -q --read-data
timed 'dfs, restore to a local directory' dfs backup restore "$R" by-dfs
timed 'restic, restore to a local directory' restic restore -q latest --target by-restic; diff -r by-dfs "by-restic$V"; rm -r by-*
SECONDS=0; dfs backup restore --cluster "$OTHER_CLUSTER" "$R" "$OTHER/v" --follow > followed & follower=$!
peak() { awk '$1 == "VmHWM:" {print int($2 / 1024)}' /proc/$follower/status; }
PATIENCE=1800 soon grep -q entries followed; echo "dfs, restore into a cluster: $SECONDS s, $(peak) MiB"
dfs backup create "$V" --to "$R" --every 15s > /dev/null &
for n in 1 2; do
    files 100; echo $n > "$V/mark"; SECONDS=0; PATIENCE=600 soon grep -qx $n "$OTHER/v/mark"
    echo "the standby has a change of 1 % after $SECONDS s, $(peak) MiB"
done
[ "$(peak)" -le 256 ]
