"""Uploads large files with boto3, reads them back, and prints who used the CPU."""

import json
import os
import subprocess
import time
from pathlib import Path

import boto3
from gateway import MIB, connection_options, peak_memory_mib, setting, strict_client

NOISE = os.urandom(2 * MIB)
OBJECT = {"Bucket": "large", "Key": "k"}
FILE = Path("large")
s3 = boto3.client("s3", **connection_options())


def block(number):
    return NOISE[number : number + MIB]


def cpu_seconds():
    def of_process(pid):
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    processes = json.loads(subprocess.check_output(["dfs", "dev", "ps", "--data", os.environ["D"], "-o", "json"]))
    servers = sum(of_process(it["pid"]) for it in processes if it["role"] != "mount")
    return {"client": time.process_time(), "gateway": of_process(os.environ["ONE_pid"]), "servers": servers}


def stored_mib():
    # du fails if a file vanishes under it, but still prints the sum.
    return int(subprocess.run(["du", "-sm", os.environ["D"]], capture_output=True).stdout.split()[0])


def put_object():
    with FILE.open("rb") as file:
        strict_client().put_object(**OBJECT, Body=file)


def upload_file():
    s3.upload_file(str(FILE), **OBJECT)


def write_file(mib):
    with FILE.open("wb") as file:
        file.writelines(map(block, range(mib)))
        os.fsync(file)


def round_trip(upload, mib):
    stored, before, begun = stored_mib(), cpu_seconds(), time.monotonic()
    upload()
    seconds = time.monotonic() - begun
    used = ", ".join(f"{name} {after - before[name]:.1f}" for name, after in cpu_seconds().items())
    print(f"{upload.__name__} of {mib} MiB: {seconds:.1f} s, {mib / seconds:.0f} MiB/s; CPU seconds: {used}")
    body = s3.get_object(**OBJECT)["Body"]
    for number in range(mib):
        assert body.read(MIB) == block(number), f"MiB {number} differs"
    assert not body.read()
    s3.delete_object(**OBJECT)
    # The trash is off by default, but the three replicas are freed in the background.
    deadline = time.monotonic() + 300
    while stored_mib() > stored + 1024:
        assert time.monotonic() < deadline, "the deleted object still takes space"
        time.sleep(1)


timed, large = setting("TIMED_MIB", 1024), setting("LARGE_MIB", 5120)
s3.create_bucket(Bucket="large")
write_file(timed)
round_trip(upload_file, timed)
write_file(large)
round_trip(put_object, large)
round_trip(upload_file, large)
FILE.unlink()
print(f"the gateway's peak RSS: {peak_memory_mib():.0f} MiB")
