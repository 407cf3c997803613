"""Provokes failures, and lets `dfs why` explain each. With "all", also those that depend
on timing or take 30 s."""
import glob, re
from cluster import *


def explain(title, codes, act, what="--last-error"):
    began = time.strftime("%FT%TZ", time.gmtime())
    try:
        act()
    except OSError as error:
        why = ask(f"why {what}")
        print(f"== {title}\n{dfs('why ' + why['trace'])}", flush=True)
        assert why["error"] in codes.split() and why["errno"] == error.errno, (error, why)
        assert why["time"] >= began and why["inode"] and why["cause"] and why["next"], why
        return why
    raise AssertionError(f"{title}: no error")


def pid_of(mount):
    return int(subprocess.check_output(["pgrep", "-f", f"dfs mount.* {mount}"]))


def read(path):
    with open(path, "rb") as file:
        return file.read()


explain("name too long", "NameTooLong", lambda: write(f"{MOUNT}/{'n' * 300}"))
dfs(f"volume create {MOUNT}/small --bytes 1M")
why = explain("quota", "QuotaExceeded", lambda: write(f"{MOUNT}/small/large", 4 << 20))
assert why["path"] == "/small/large" and ask(f"why {MOUNT}/small/large")["error"] == "QuotaExceeded"

alice = user("alice")
write(f"{MOUNT}/secret")
os.chmod(f"{MOUNT}/secret", 0o600)
hers = mount("alice", alice)
explain("permission", "AccessDenied", lambda: read(f"{hers}/secret"))

os.mkdir(f"{MOUNT}/lent")
write(f"{MOUNT}/lent/file")
with open("token", "w") as file:
    file.write(dfs(f"token issue {MOUNT}/lent --permissions read --for 3s --as alice"))
lent = mount("lent", f"{alice} --token {LOCAL}/token")
time.sleep(5)
explain("expired token", "Unauthorized AccessDenied", lambda: read(f"{lent}/file"))

second = mount("second")
held = os.open(f"{second}/held", os.O_CREAT | os.O_WRONLY)
os.write(held, b"x")
dfs(f"session evict {next(it['session'] for it in ask('session list') if second in it['mount'])}")
time.sleep(1)
explain("evicted session", "SessionExpired", lambda: (os.write(held, b"x"), os.fsync(held)))
os.closerange(held, held + 1)

dfs(f"volume create {MOUNT}/gone")
write(f"{MOUNT}/gone/file")
dfs("shred --volume /gone --yes")
third = mount("third")
explain("key refused", "NoKey", lambda: read(f"{third}/gone/file"))

# A mount tries again when a chain changes, so a program only waits.
write(f"{MOUNT}/waits")
# Nobody waits for the last member.
head = ask(f"where {MOUNT}/waits")["chunks"][0]["chain"]["members"][0]["name"]
with Paused(pid(head)):
    line = [DFS, "trace", "run", "dd", "if=/dev/zero", f"of={MOUNT}/waits", "count=1", "conv=fsync"]
    trace = subprocess.run(line, capture_output=True, text=True, check=True).stderr.split()[-1]
why = ask(f"why {trace}")
print(f"== a chain changes\n{dfs('why ' + trace)}", flush=True)
assert why["error"] is None and why["took_ns"] > 50e6 and " went to " in why["cause"], why
heal()

write(f"{MOUNT}/rotten", 777_000)
until("the copies", lambda: subprocess.run([DFS, "verify", f"{MOUNT}/rotten"]).returncode == 0)
for path in glob.glob(f"{DATA}/nodes/storage-*/data/chunks/segment-*"):
    with open(path, "r+b") as file:
        data = file.read()
        starts = [found.start() for found in re.finditer(b"dfsR", data)]
        for begin, end in zip(starts, starts[1:] + [len(data.rstrip(b"\0"))]):
            if 700_000 < end - begin < 800_000:
                os.pwrite(file.fileno(), b"rot", begin + 300_000)
explain("corrupt on all", "Corrupt", lambda: read(f"{third}/rotten"))

if "all" in sys.argv:
    # A paused mount loses its write lease with an append in its memory, and another one appends.
    write(f"{MOUNT}/log")
    held, paused = os.open(f"{second}/log", os.O_WRONLY | os.O_APPEND), pid_of(second)
    for _ in range(3):
        os.fsync(held)
        os.write(held, b"y")
    with Paused(paused), open(f"{MOUNT}/log", "ab") as file:
        file.write(b"z")
    explain("lease lost", "UnsyncedLost HoldLost", lambda: os.fsync(held))
    os.closerange(held, held + 1)

    dev("kill storage-1")
    dev("kill storage-2")
    explain("below min replicas", "TooFewReplicas", lambda: write(f"{MOUNT}/few"))
    with Paused(*(pid(f"meta-{number}") for number in (1, 2, 3))):
        explain("timeout", "Timeout Unreachable NotLeader", lambda: os.stat(f"{third}/unknown"))
