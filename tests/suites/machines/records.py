"""Overwrites and syncs one block after another, or checks them: records.py write|check DIR RECORD.

The files exist beforehand, so the blocks depend on the chains alone.
"""

import itertools
import os
import random
import sys
from pathlib import Path

FILES = 12
BLOCK = 4096


def write(directory: Path, record: Path) -> None:
    files = [os.open(directory / f"records-{n}", os.O_RDWR | os.O_CREAT) for n in range(FILES)]
    for file in files:
        os.ftruncate(file, 16 << 20)
        os.fsync(file)
    with record.open("w", buffering=1) as acknowledged:
        for number in itertools.count():
            file = files[number % FILES]
            os.pwrite(file, random.Random(number).randbytes(BLOCK), number // FILES * BLOCK)
            os.fsync(file)
            print(number, file=acknowledged)


def check(directory: Path, record: Path) -> None:
    files = [os.open(directory / f"records-{n}", os.O_RDONLY) for n in range(FILES)]
    numbers = [int(word) for word in record.read_text().split()]
    found = {n: os.pread(files[n % FILES], BLOCK, n // FILES * BLOCK) for n in numbers}
    wrong = [n for n in numbers if found[n] != random.Random(n).randbytes(BLOCK)]
    if wrong or not numbers:
        sys.exit(f"of {len(numbers)} blocks, these differ: {wrong}")
    print(f"all {len(numbers)} acknowledged blocks are there")


if __name__ == "__main__":
    {"write": write, "check": check}[sys.argv[1]](Path(sys.argv[2]), Path(sys.argv[3]))
