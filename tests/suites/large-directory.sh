# Compares a directory of a million files with one of 1,000. Another mount does the looking, so that
# nothing is cached. Prints the times, and the memory of every process.

mkdir other
"$DFS" mount --cluster "$DATA/cluster.toml" --log-file "$PWD/other.log" other
trap 'umount -l other' EXIT
python3 - "${FILES:-1000000}" << 'PYTHON'
import os, random, statistics, subprocess, sys, time

most, mount = int(sys.argv[1]), os.environ["MOUNT"]

def timed(call):
    began = time.perf_counter()
    call()
    return time.perf_counter() - began

def create(path):
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY))

def shell(line):
    return subprocess.run(line, shell=True, check=True, capture_output=True, text=True).stdout

def fill(name, count):
    os.mkdir(f"{mount}/{name}")
    took = timed(lambda: any(create(f"{mount}/{name}/{number}") for number in range(count)))
    print(f"create {count}: {took:.2f} s, {took / count * 1e6:.0f} us each", flush=True)

sizes = {"small": 1000, "large": most}
for name, count in sizes.items():
    fill(name, count)
for name, count in sizes.items():
    os.stat(f"other/{name}/0")
    began = time.perf_counter()
    assert int(shell(f"ls -f other/{name} | wc -l")) == count + 2
    took = time.perf_counter() - began
    print(f"ls -f {count}: {took:.2f} s, {took / count * 1e6:.1f} us each", flush=True)

# In turn, since the machine's speed changes.
chosen = {name: random.sample(range(100, count), 200) for name, count in sizes.items()}
calls = {"lookup": os.stat, "unlink": os.unlink, "create one": create}
for what, call in calls.items():
    took = {name: [] for name in sizes}
    for at in range(200):
        for name in sizes:
            took[name].append(timed(lambda: call(f"other/{name}/{chosen[name][at]}")))
    small, large = (statistics.median(took[name]) * 1e6 for name in sizes)
    print(f"{what}: {small:.0f} us among 1000, {large:.0f} among {most}: {large / small:.2f} times")

for line in shell('"$DFS" dev ps --data "$DATA"').splitlines()[1:]:
    name, pid = line.split()[0], next(word for word in line.split() if word.isdigit())
    peak = next(line for line in open(f"/proc/{pid}/status") if line.startswith("VmHWM"))
    print(f"{name}: at most {int(peak.split()[1]) >> 10} MiB")

for name, count in {"few": 1000, "many": most // 10}.items():
    fill(name, count)
    took = timed(lambda: shell(f"rm -rf other/{name}"))
    print(f"rm -rf {count}: {took:.2f} s, {took / count * 1e6:.0f} us each", flush=True)
PYTHON
