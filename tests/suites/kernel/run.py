"""Runs random programs on several mounts of one file system, with the kernel's caches in between.

Descriptors and mappings stay open while other mounts change their files. A program whose results
POSIX does not allow is shrunk and printed. One local directory, given twice, checks the model.
"""

import argparse
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time

from calls import FILLERS, PROCESSES_PER_MOUNT, Program, mount_of, uid_of
from generate import KINDS, Generator
from model import Model

# Longer than the deadline of a mount's requests.
HANG_SECONDS = 70

# A mount checks its open files when it finds that it has lost its leases.
WAKING_SECONDS = 1.5

# From the command that replaces a mount's program until shortly before that happens.
REPLACING_SECONDS = 1.1


class Worker:
    def __init__(self, process):
        script = os.path.join(os.path.dirname(os.path.abspath(__file__)), "worker.py")
        command = [sys.executable, "-B", "-S", script, str(uid_of(process))]
        self.child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd="/")

    def send(self, name, arguments, delay=0):
        print(json.dumps([name, arguments, delay]), file=self.child.stdin, flush=True)

    def result(self):
        if not select.select([self.child.stdout], [], [], HANG_SECONDS)[0]:
            raise TimeoutError("a call hangs")
        return json.loads(self.child.stdout.readline() or '"died"')

    def ask(self, name, **arguments):
        self.send(name, arguments)
        return self.result()

    def kill(self):
        self.child.kill()
        self.child.wait()


class Runner:
    def __init__(self, directories, daemons):
        self.directories, self.daemons = directories, daemons
        self.workers = [Worker(process) for process in range(PROCESSES_PER_MOUNT * len(directories))]
        self.calls = self.excused = 0
        self.name, self.stopped = None, None
        # The command that replaces a mount's program in the middle of each run, if any.
        self.replacement, self.replaced = None, 0
        # The program that moves files between tiers, if any.
        self.mover, self.moved = None, 0

    def enter(self, process):
        return self.workers[process].ask(
            "enter", directory=os.path.join(self.directories[mount_of(process)], self.name)
        )

    def wake(self):
        if self.stopped is not None:
            os.kill(self.stopped, signal.SIGCONT)
            self.stopped = None
            time.sleep(WAKING_SECONDS)
        return "ok"

    def sleep(self, mount):
        workers = self.workers[mount * PROCESSES_PER_MOUNT :][:PROCESSES_PER_MOUNT]
        errors = {worker.ask("sync_all") for worker in workers} - {"ok"}
        self.stopped = self.daemons[mount]
        os.kill(self.stopped, signal.SIGSTOP)
        return errors.pop() if errors else "ok"

    def move(self, options: list[str]) -> str:
        command = [self.mover, "tier", "move", os.path.join(self.directories[0], self.name), *options, "-o", "json"]
        # Its exit code says that a file has stayed behind, which a writer or a dead server may cause.
        said = subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout
        self.moved += json.loads(said)["moved_files"] if said else 0
        return "ok"

    def perform(self, calls):
        process, name = calls[0].process, calls[0].name
        if name == "kill":
            self.workers[process].kill()
            self.workers[process] = Worker(process)
            return {process: self.enter(process)}
        if name == "move":
            return {process: self.move(**calls[0].arguments)}
        if name in ("sleep", "wake"):
            return {process: self.sleep(mount_of(process)) if name == "sleep" else self.wake()}
        for call in calls:
            self.workers[call.process].send(call.name, call.arguments, call.delay)
        return {call.process: self.workers[call.process].result() for call in calls}

    def run(self, program):
        """Returns None, or the rounds up to the wrong result and the lines that describe them."""
        directory = tempfile.mkdtemp(dir=self.directories[0])
        self.name = os.path.basename(directory)
        os.chmod(directory, 0o1777 if program.is_sticky else 0o777)
        for name in FILLERS:
            os.close(os.open(os.path.join(directory, name), os.O_CREAT))
        model, done, lines = Model(program.is_sticky, len(self.directories)), [], []
        replacing = None
        try:
            assert all(self.enter(process) == "ok" for process in range(len(self.workers)))
            for number, planned in enumerate(program.rounds):
                if self.replacement and number == len(program.rounds) // 2:
                    replacing = subprocess.Popen(self.replacement, stdout=subprocess.DEVNULL)
                    time.sleep(REPLACING_SECONDS)
                    lines.append(" ".join(self.replacement))
                calls, courses = model.plan(planned)
                if not calls:
                    continue
                done.append(calls)
                results = self.perform(calls)
                self.calls += len(calls)
                lines += [f"{'  | ' if at else ''}{call} -> {results[call.process]}" for at, call in enumerate(calls)]
                if not model.accepts(calls, courses, results):
                    return done, [*lines, "expected, for example:", *model.expectation(calls, courses)]
            self.excused += model.excused
            return None
        except TimeoutError:
            sys.exit("\n".join([*lines, "these calls hang:", *map(str, done[-1] if done else [])]))
        finally:
            self.wake()
            # It may be refused while a server is down.
            self.replaced += bool(replacing) and replacing.wait() == 0
            if sys.exc_info()[0] is None:
                for worker in self.workers:
                    worker.ask("enter", directory="/")
                shutil.rmtree(directory)

    def shrink(self, program, failure, seconds):
        """Leaves out ever smaller parts, as long as one of three runs still fails."""
        until, size = time.monotonic() + seconds, len(failure[0]) // 2
        while size and time.monotonic() < until:
            at = len(failure[0]) - 1 - size
            while at > -size and time.monotonic() < until:
                rounds = failure[0][: max(at, 0)] + failure[0][at + size :]
                attempts = (self.run(Program(program.is_sticky, rounds)) for _ in range(3))
                failure = next(filter(None, attempts), failure)
                at = min(at, len(failure[0]) - 1) - size
            size //= 2
        return failure


def abridged(line):
    """Data as runs of zeros and of counting bytes, which is what programs write."""
    head, marker, rest = line.partition("data")
    digits = "".join(filter(str.isalnum, rest))
    if not marker or len(digits) < 32 or "(" in rest:
        return line
    data, runs, start = bytes.fromhex(digits), [], 0
    for at in range(1, len(data) + 1):
        if at == len(data) or data[at] != (data[at - 1] and data[at - 1] % 255 + 1):
            runs.append(f"{start}:{data[start]:02x}")
            start = at
    return f"{head}data of {len(data)} bytes, runs at {' '.join(runs)}"


def mount_point(directory):
    return directory if os.path.ismount(directory) else mount_point(os.path.dirname(directory))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directories", nargs="+", help="one directory on two or three mounts")
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--seed", type=int, default=1, help="of the first program")
    parser.add_argument("--steps", type=int, default=60, help="of each program")
    parser.add_argument("--kinds", type=lambda text: text.split(","), help=f"only these: {','.join(KINDS)}")
    parser.add_argument("--daemons", type=int, nargs="+", help="the mounts' processes, which some programs stop")
    parser.add_argument("--dfs", help="with this program, some runs replace that of a mount")
    parser.add_argument("--tiers", action="store_true", help="with --dfs: move files to ssd, to hdd and to shards")
    parser.add_argument("--shrink-seconds", type=float, default=40)
    options = parser.parse_args()
    if len(options.directories) not in (2, 3) or not set(options.kinds or []) <= set(KINDS):
        parser.error("give two or three directories, and known kinds of calls")
    runner = Runner(options.directories, options.daemons)
    runner.mover = options.dfs
    until, seed = time.monotonic() + options.seconds, options.seed
    try:
        while time.monotonic() < until:
            generator = Generator(seed, len(options.directories), options.kinds, options.tiers)
            program = generator.program(options.steps, bool(options.daemons) and seed % 8 == 0)
            replaced = mount_point(os.path.abspath(options.directories[seed // 4 % len(options.directories)]))
            runner.replacement = options.dfs and seed % 4 == 1 and [options.dfs, "upgrade", "mount", replaced]
            failure = runner.run(program)
            if failure:
                rounds, lines = runner.shrink(program, failure, options.shrink_seconds)
                sticky = " in a sticky directory" if program.is_sticky else ""
                print(f"seed {seed} fails{sticky}; shrunk from {len(failure[0])} rounds to {len(rounds)}:")
                sys.exit("\n".join(map(abridged, lines)))
            seed += 1
    finally:
        for worker in runner.workers:
            worker.child.kill()
    print(f"seeds {options.seed} to {seed - 1} pass: {runner.calls} calls, {runner.excused} with an old length")
    print(f"{runner.replaced} programs of mounts were replaced")
    assert runner.replaced or not options.dfs
    if options.tiers:
        print(f"{runner.moved} files were moved between tiers")
        assert runner.moved


main()
