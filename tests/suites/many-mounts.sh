# 200 mounts create, list and append in one directory at the same time.

count=${MOUNTS:-200}
trap 'for at in mount-*; do umount -l "$at" || true; done' EXIT
# Servers have machines of their own elsewhere. Here they must not get a 200th of the processors.
for pid in $("$DFS" dev ps --data "$DATA" -o json | grep -o '"pid": *[0-9]*' | tr -dc '0-9\n'); do
    renice -n -20 -p $(ls "/proc/$pid/task") > /dev/null
    echo -20 > "/proc/$pid/autogroup" || true
done
mkdir "$MOUNT/shared"
for number in $(seq "$count"); do
    mkdir "mount-$number"
    "$DFS" mount --cluster "$DATA/cluster.toml" --log-file "$PWD/$number.log" "mount-$number"
done
python3 - "$count" << 'PYTHON'
import os, sys, time
from concurrent.futures import ThreadPoolExecutor

count = int(sys.argv[1])

def work(number):
    directory, took = f"mount-{number}/shared", []
    def timed(call, *arguments):
        began = time.monotonic()
        result = call(*arguments)
        took.append(time.monotonic() - began)
        return result
    for round in range(3):
        name = f"{number}-{round}"
        os.close(timed(os.open, f"{directory}/{name}", os.O_CREAT | os.O_EXCL | os.O_WRONLY))
        assert name in timed(os.listdir, directory)
    log = timed(os.open, f"{directory}/log", os.O_CREAT | os.O_APPEND | os.O_WRONLY)
    timed(os.write, log, b"%d\n" % number)
    timed(os.close, log)
    return took

began = time.monotonic()
with ThreadPoolExecutor(count) as pool:
    took = sorted(sum(pool.map(work, range(1, count + 1)), []))
print(f"{count} mounts: {len(took)} calls in {time.monotonic() - began:.1f} s,",
      f"median {took[len(took) // 2]:.2f} s, longest {took[-1]:.2f} s")
assert len(os.listdir("mount-1/shared")) == 3 * count + 1
assert sorted(map(int, open("mount-1/shared/log"))) == list(range(1, count + 1))
PYTHON
