"""What programs consist of. A program is a list of rounds, and the calls of a round run at once."""

import os
from typing import NamedTuple

PAGE = 4096
MAPPED_BYTES = 8 * PAGE

# Each mount has a process of root, and one of a user of its own.
PROCESSES_PER_MOUNT = 2

# The mount of a user or a token knows one owner, whom it shows as the one who mounted it.
HAS_ONE_OWNER = "KERNEL_ONE_OWNER" in os.environ

# Entries besides the files of a program, so that a listing takes several requests.
FILLERS = [f"filler-{number}" for number in range(12)]


class Call(NamedTuple):
    process: int
    name: str
    arguments: dict
    # Seconds after the beginning of its round.
    delay: float = 0

    def __str__(self):
        shown = (f"{key}={oct(value) if key == 'mode' else value}" for key, value in self.arguments.items())
        return f"{'ABC'[mount_of(self.process)]}/uid {uid_of(self.process)}: {self.name}({', '.join(shown)})"


class Program(NamedTuple):
    is_sticky: bool
    rounds: list


def mount_of(process):
    return process // PROCESSES_PER_MOUNT


def uid_of(process):
    return 0 if HAS_ONE_OWNER or process % PROCESSES_PER_MOUNT == 0 else 1001 + mount_of(process)


def pattern(value, count):
    """Bytes without zeros, which tell one write from another and its offsets apart."""
    return bytes((value + at) % 255 + 1 for at in range(count))
