"""Replaces a mount's program five times while pgbench runs on it."""

import atexit
import glob
import os
import re
import shutil
import subprocess
import tempfile
import time

from cluster import DFS, LOCAL, MOUNT, dfs, start

BIN = sorted(glob.glob("/usr/lib/postgresql/*/bin"))[-1]
sockets, data = tempfile.mkdtemp(), f"{MOUNT}/postgres"
atexit.register(shutil.rmtree, sockets)
os.mkdir(data)
os.chmod(os.path.dirname(MOUNT), 0o755)
for path in (sockets, data):
    shutil.chown(path, "postgres")
AS = {"user": "postgres", "cwd": "/", "env": {"PGHOST": sockets, "PGDATA": data}, "stdout": subprocess.PIPE}


def run(program, *arguments):
    return subprocess.run([f"{BIN}/{program}", *arguments], check=True, text=True, **AS).stdout


run("initdb", "--auth", "trust", "--data-checksums")
run("pg_ctl", "-w", "-l", f"{sockets}/log", "-o", f"-k {sockets} -h ''", "start")
atexit.register(subprocess.run, [f"{BIN}/pg_ctl", "-s", "-m", "immediate", "stop"], stderr=subprocess.DEVNULL, **AS)
run("pgbench", "-q", "-i", "-s", "2")
new = shutil.copy(DFS, f"{LOCAL}/dfs-new")
bench = start(f"{BIN}/pgbench", "-c", "4", "-T", "45", "-l", f"--log-prefix={sockets}/times", **AS)
for program in (new, DFS, new, DFS, new):
    time.sleep(2)
    dfs(f"upgrade mount {MOUNT} --program {program}")
assert bench.poll() is None
report = bench.communicate()[0]
assert bench.returncode == 0 and "number of failed transactions: 0 " in report, report
count = int(re.search(r"actually processed: (\d+)", report)[1])
with open(glob.glob(f"{sockets}/times*")[0]) as times:
    longest = max(int(line.split()[2]) for line in times) / 1e6
sums = "select count(*), sum(delta) = (select sum(abalance) from pgbench_accounts) from pgbench_history"
assert run("psql", "-Atc", sums).strip() == f"{count}|t"
run("pg_ctl", "-w", "stop")
run("pg_checksums", "--check")
print(f"{count} transactions, none failed; the longest took {longest:.3f} s")
assert longest < 1
