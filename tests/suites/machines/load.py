"""Writes files and syncs each, or checks them: load.py write DIR RECORD STOP | check DIR RECORD."""

import os
import random
import sys
import time
from pathlib import Path


def content(number: int) -> bytes:
    return random.Random(number).randbytes(1 + number * 7919 % 70_000)


def write(directory: Path, record: Path, stop: Path) -> None:
    longest = 0.0
    with record.open("a", buffering=1) as acknowledged:
        number = len(record.read_text().split())
        while not stop.exists():
            began = time.monotonic()
            with (directory / f"file-{number}").open("wb", buffering=0) as file:
                file.write(content(number))
                os.fsync(file.fileno())
            longest = max(longest, time.monotonic() - began)
            print(number, file=acknowledged)
            number += 1
            time.sleep(0.02)
    print(f"{number} files are synced without an error; the slowest took {longest:.2f} s")


def check(directory: Path, record: Path) -> None:
    numbers = [int(word) for word in record.read_text().split()]
    wrong = [n for n in numbers if (directory / f"file-{n}").read_bytes() != content(n)]
    if wrong or not numbers:
        sys.exit(f"of {len(numbers)} files, these differ: {wrong}")
    print(f"a new mount reads all {len(numbers)}")


if __name__ == "__main__":
    paths = [Path(argument) for argument in sys.argv[2:]]
    if sys.argv[1] == "write":
        write(*paths)
    else:
        check(*paths)
