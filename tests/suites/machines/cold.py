"""The steps of tiering.sh: cold.py write DIR MIB | check DIR | rot DIR | count METRIC."""

import json
import os
import random
import sys
import time
import urllib.request
import zlib
from pathlib import Path

MIB = 1 << 20


def list_of(directory: Path) -> Path:
    """On the host's own disk, since a replicated file may have to wait when two machines fail."""
    return Path(f"{directory.name}.json")


def write(directory: Path, mebibytes: int) -> None:
    """Files of 100 kB to 64 MiB. Each is named by its checksum."""
    dice, left = random.Random(mebibytes), mebibytes * MIB
    directory.mkdir()
    while left:
        size = min(left, dice.randrange(100_000, dice.choice([MIB, 8 * MIB, min(64, mebibytes // 8) * MIB])))
        content = os.urandom(size)
        with (directory / f"{size}-{zlib.crc32(content)}").open("wb") as file:
            file.write(content)
            os.fsync(file.fileno())
        left -= size
    list_of(directory).write_text(json.dumps(os.listdir(directory)))


def check(directory: Path) -> None:
    """Prints MiB/s."""
    names, began, total = json.loads(list_of(directory).read_text()), time.monotonic(), 0
    for name in names:
        size = checksum = 0
        with (directory / name).open("rb", buffering=0) as file:
            while part := file.read(MIB):
                size, checksum = size + len(part), zlib.crc32(part, checksum)
        if name != f"{size}-{checksum}":
            sys.exit(f"{directory / name} reads as {size}-{checksum}")
        total += size
    print(round(total / MIB / (time.monotonic() - began)))


def rot(directory: Path) -> None:
    """Flips a bit in every 8 MiB of data."""
    for path in directory.rglob("segment-*"):
        with path.open("r+b") as file:
            for at in range(MIB + 6000, path.stat().st_size, 8 * MIB):
                if any(found := os.pread(file.fileno(), 16, at)):
                    os.pwrite(file.fileno(), bytes([found[0] ^ 16]), at)


def count(metric: str) -> None:
    with urllib.request.urlopen("http://127.0.0.1:9100/metrics", timeout=30) as answer:
        lines = answer.read().decode().splitlines()
    print(sum(int(float(line.split()[-1])) for line in lines if line.startswith(metric)))


if __name__ == "__main__":
    step, subject, *more = sys.argv[1:]
    if step == "write":
        write(Path(subject), int(more[0]))
    elif step == "count":
        count(subject)
    else:
        {"check": check, "rot": rot}[step](Path(subject))
