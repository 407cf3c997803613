"""Keeps changing a fixed set of files or objects, and reads them by another way.

slots.py run files|objects STOP WRITER READER | check RECORDS MOUNT

Each step follows from its number, so the number of the next one is all that a run keeps.
"""

import http.client
import os
import random
import sys
import time
import urllib.request
from pathlib import Path
from typing import Callable, NamedTuple

SLOTS = 240
PIECE = 10_000
DIRECTORIES = {"files": "home", "objects": "records"}
STEPS_A_SECOND = {"files": 4, "objects": 2}
# Longer than any fault, with the deadlines that it causes.
PATIENCE_SECONDS = 180


class Step(NamedTuple):
    slot: int
    # Of the piece that is overwritten, or None if the whole file is replaced.
    position: "int | None"
    pieces: int


def content(kind: str, numbers: "list[int]") -> bytes:
    return b"".join(random.Random(f"{kind} {number} {at}").randbytes(PIECE) for at, number in enumerate(numbers))


class Model:
    """For each piece of each slot, the step that wrote it."""

    def __init__(self, kind: str, record: Path) -> None:
        self.kind, self.record = kind, record
        self.slots: dict[int, list[int]] = {}
        self.done = 0
        for _ in range(int(record.read_text()) if record.exists() else 0):
            self.advance()

    def advance(self) -> Step:
        dice = random.Random(f"{self.kind} {self.done}")
        # Most slots are left alone for minutes, so that they become cold.
        slot = dice.randrange(SLOTS if dice.random() < 0.1 else SLOTS // 10)
        pieces = self.slots.get(slot)
        position = dice.randrange(len(pieces)) if pieces and self.kind == "files" and dice.random() < 0.6 else None
        if pieces and position is not None:
            pieces[position] = self.done
        else:
            is_large = slot >= SLOTS // 10 and dice.random() < 0.2
            self.slots[slot] = [self.done] * dice.randint(1, 600 if is_large else 30)
        self.done += 1
        return Step(slot, position, len(self.slots[slot]))

    def save(self) -> None:
        self.record.with_suffix(".new").write_text(str(self.done))
        self.record.with_suffix(".new").replace(self.record)

    def compare(self, slot: int, found: bytes) -> None:
        wanted = content(self.kind, self.slots[slot])
        if found != wanted:
            wrong = [
                at // PIECE for at in range(0, len(wanted), PIECE) if found[at : at + PIECE] != wanted[at : at + PIECE]
            ]
            sys.exit(f"{self.kind}: slot {slot} has {len(found)} of {len(wanted)} bytes, and wrong pieces {wrong[:9]}")


def write_file(directory: str, step: Step, data: bytes) -> None:
    path = Path(directory, str(step.slot))
    target = path.with_suffix(".new") if step.position is None else path
    with target.open("wb" if step.position is None else "r+b") as file:
        if step.position is not None:
            data = data[file.seek(step.position * PIECE) :][:PIECE]
        file.write(data)
        file.flush()
        os.fsync(file.fileno())
    if target != path:
        target.replace(path)
        parent = os.open(directory, os.O_RDONLY)
        try:
            os.fsync(parent)
        finally:
            os.close(parent)


def request(gateway: str, slot: int, data: "bytes | None" = None) -> bytes:
    headers = {"Authorization": f"Bearer {Path('token').read_text().strip()}"}
    asked = urllib.request.Request(f"http://{gateway}/records/{slot}", data, headers, method="PUT" if data else "GET")
    with urllib.request.urlopen(asked, timeout=90) as answer:
        return bytes(answer.read())


def run(kind: str, stop: Path, ways: "list[str]") -> None:
    model, failures = Model(kind, Path(f"{kind}.steps")), 0

    def insist(call: Callable[[], "bytes | None"]) -> bytes:
        """A failed write may have happened or not, so the model holds only after one that succeeds."""
        nonlocal failures
        end = time.monotonic() + PATIENCE_SECONDS
        while True:
            try:
                return call() or b""
            except (OSError, http.client.HTTPException) as error:
                is_missing = isinstance(error, FileNotFoundError) or getattr(error, "code", None) == 404
                if is_missing or time.monotonic() > end:
                    raise
                failures += 1
                print(f"{kind}: step {model.done}: {error}", flush=True)
                time.sleep(1)

    def take_step() -> None:
        step = model.advance()
        data, other = content(kind, model.slots[step.slot]), random.choice(list(model.slots))
        writer, reader = random.sample(ways, 2)
        if kind == "files":
            insist(lambda: write_file(writer, step, data))
        else:
            insist(lambda: request(writer, step.slot, data))
        model.save()
        for slot in (step.slot, other):
            model.compare(slot, read(reader, slot))

    def read(way: str, slot: int) -> bytes:
        return insist(Path(way, str(slot)).read_bytes if kind == "files" else lambda: request(way, slot))

    while not stop.exists():
        began = time.monotonic()
        take_step()
        time.sleep(max(0, began + 1 / STEPS_A_SECOND[kind] - time.monotonic()))
    print(f"{kind}: {model.done} steps so far; {failures} calls of this run have failed and were repeated")


def check(records: Path, mount: Path) -> None:
    for kind, directory in DIRECTORIES.items():
        model = Model(kind, records / f"{kind}.steps")
        # A run that was killed may have taken its next step, too.
        interrupted = Model(kind, model.record)
        unsure = interrupted.advance().slot
        for slot in model.slots:
            found = (mount / directory / str(slot)).read_bytes()
            if slot != unsure or found != content(kind, interrupted.slots[slot]):
                model.compare(slot, found)
        print(f"{kind}: all {len(model.slots)} are right")


if __name__ == "__main__":
    if sys.argv[1] == "run":
        run(sys.argv[2], Path(sys.argv[3]), sys.argv[4:])
    else:
        check(Path(sys.argv[2]), Path(sys.argv[3]))
