"""Writes and syncs files, and prints each time in ms: waits.py DIR STOP.

Appends reach many chains, and new files need the metadata leader.
"""

import itertools
import os
import sys
import time
from pathlib import Path

FILES = 12


def write(directory: Path, stop: Path) -> None:
    directory.mkdir()
    for number in itertools.takewhile(lambda _: not stop.exists(), itertools.count()):
        name = f"new-{number}" if number % 5 == 0 else f"log-{number % FILES}"
        began = time.monotonic()
        with (directory / name).open("ab", buffering=0) as file:
            file.write(bytes(100))
            os.fsync(file.fileno())
        print(directory.name, round((time.monotonic() - began) * 1000), flush=True)
        time.sleep(0.01)


if __name__ == "__main__":
    write(Path(sys.argv[1]), Path(sys.argv[2]))
