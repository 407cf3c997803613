"""Runs commands on the node, and waits for conditions."""

import shlex
import subprocess
import time
from collections.abc import Callable
from typing import Optional, TypeVar

T = TypeVar("T")


class CommandError(Exception):
    def __init__(self, done: subprocess.CompletedProcess[str]):
        super().__init__(f"{shlex.join(done.args)} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
        self.code, self.output = done.returncode, done.stdout + done.stderr


def run(*command: object, stdin: Optional[str] = None, timeout: float = 600) -> str:
    """Returns the standard output without its last newline, or raises CommandError."""
    done = subprocess.run(list(map(str, command)), input=stdin or "", capture_output=True, text=True, timeout=timeout)
    if done.returncode != 0:
        raise CommandError(done)
    return done.stdout.removesuffix("\n")


def until(what: str, condition: Callable[[], T], timeout: float = 120) -> T:
    """Returns the first true result. A command that fails counts as false."""
    deadline, pause = time.monotonic() + timeout, 0.1
    while True:
        failure = None
        try:
            if result := condition():
                return result
        except CommandError as error:
            failure = error
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {timeout} s for {what}") from failure
        time.sleep(pause)
        pause = min(pause * 1.5, 1)
