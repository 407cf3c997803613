"""Checks that two export servers behave like one, while a storage node is killed. run.sh starts it.

Each protocol has a process for each kind of check. It repeats its check until the end, and the two
servers swap their roles in every round. No call is retried.
"""

import contextlib
import functools
import itertools
import multiprocessing
import os
import random
import signal
import subprocess
import sys
import time
from pathlib import Path

import servers
from clients import MountClient, NfsClient, SmbClient

WORK, SHARED, LOGS = (Path(os.environ[name]) for name in ("WORK", "SHARED", "L"))
# Before and after the kill, each check runs for this long, and for a whole round in each direction.
PHASE_SECONDS, PHASE_ROUNDS = 20, 3
# The requests of a mount fail after 30 s, so a check that needs much longer than that hangs.
HANG_SECONDS = 120
PORTS = {"nfs": {"a": 2049, "b": 2050}, "smb": {"a": 445, "b": 446}}
SERVERS = {"nfs": servers.ganesha, "smb": servers.samba}
CLIENTS = {"nfs": NfsClient, "smb": SmbClient}
# The file that is written begins as a hole of almost one chunk, and grows into the second.
HOLE_BYTES, FILE_BYTES, WRITE_BYTES = 4_000_000, 8 << 20, 128 << 10
# libnfs 4 cannot encode a request of NFS 4 that exceeds 4 KiB.
REQUEST_BYTES = {"nfs": 3500, "smb": WRITE_BYTES}
# More than libnfs gets with one request.
LISTED_FILES = 70


class Stopwatch:
    """Records the longest call of the clients that it wraps, before and after the kill."""

    def __init__(self, killed):
        self.killed, self.longest = killed, {"before": 0.0, "after": 0.0}

    def phase(self):
        return "after" if self.killed.is_set() else "before"

    def time(self, function, *arguments, **options):
        began = time.monotonic()
        try:
            return function(*arguments, **options)
        finally:
            phase = self.phase()
            self.longest[phase] = max(self.longest[phase], time.monotonic() - began)


class Timed:
    """A client or a file whose calls a stopwatch times."""

    def __init__(self, inner, stopwatch):
        self.inner, self.stopwatch = inner, stopwatch

    def __getattr__(self, name):
        return functools.partial(self.stopwatch.time, getattr(self.inner, name))

    @contextlib.contextmanager
    def open(self, path, **options):
        with contextlib.ExitStack() as stack:
            yield Timed(self.stopwatch.time(stack.enter_context, self.inner.open(path, **options)), self.stopwatch)
            self.stopwatch.time(stack.close)


def connect(protocol, side, stopwatch):
    client = MountClient(SHARED) if protocol == "mount" else CLIENTS[protocol](PORTS[protocol][side])
    return contextlib.closing(Timed(client, stopwatch))


def create(client, path, data, offset=0):
    with client.open(path, create=True) as file:
        file.write(offset, data)
        file.flush()


def expect_content(client, path, data):
    size = client.size(path)
    assert size == len(data), f"{path} has {size} bytes instead of {len(data)}"
    with client.open(path) as file:
        for offset in range(0, len(data), WRITE_BYTES):
            wanted = data[offset : offset + WRITE_BYTES]
            assert file.read(offset, len(wanted)) == wanted, f"{path} differs after byte {offset}"


def expect_missing(client, path):
    with contextlib.suppress(FileNotFoundError):
        client.size(path)
        raise AssertionError(f"{path} still exists")


def expect_names(client, directory, names):
    found = client.list(directory)
    assert found == names, f"{directory} lists {found} instead of {names}"


def writes(protocol, home, stopwatch):
    """Appends and overwrites are read through the other server, by a handle that was open before."""
    path, model, source = f"{home}/file", bytearray(HOLE_BYTES) + b"first", random.Random(1)
    with connect(protocol, "a", stopwatch) as a, connect(protocol, "b", stopwatch) as b:
        create(a, path, b"first", HOLE_BYTES)
        with a.open(path) as file_a, b.open(path) as file_b:
            for writer, reader, observer in itertools.cycle([(file_a, file_b, b), (file_b, file_a, a)]):
                data = source.randbytes(source.randint(1, WRITE_BYTES))
                appends = len(model) < FILE_BYTES and source.random() < 0.3
                offset = len(model) if appends else source.randrange(min(len(model), FILE_BYTES))
                old = model[offset : offset + len(data)]
                assert not old or reader.read(offset, len(old)) == old, f"an earlier write at {offset} is lost"
                for at in range(0, len(data), REQUEST_BYTES[protocol]):
                    writer.write(offset + at, data[at : at + REQUEST_BYTES[protocol]])
                writer.flush()
                model[offset : offset + len(data)] = data
                assert observer.size(path) == len(model), "the other server shows an old length"
                assert reader.read(offset, len(data)) == data, f"the other server misses the write at {offset}"
                if not (yield):
                    break
        for client in (a, b):
            expect_content(client, path, bytes(model))


def renames(protocol, home, stopwatch):
    """The other server looks at every name before it changes, so that a cache would show."""
    with connect(protocol, "a", stopwatch) as a, connect(protocol, "b", stopwatch) as b:
        for number, (actor, observer) in enumerate(itertools.cycle([(a, b), (b, a)])):
            top = f"{home}/{number}"
            old, new = f"old {number}".encode(), f"new and longer {number}".encode()
            actor.mkdir(top)
            actor.mkdir(f"{top}/here")
            create(actor, f"{top}/here/draft", old)
            expect_content(observer, f"{top}/here/draft", old)
            expect_missing(observer, f"{top}/here/file")
            expect_names(observer, f"{top}/here", ["draft"])

            actor.rename(f"{top}/here/draft", f"{top}/here/file")
            expect_missing(observer, f"{top}/here/draft")
            expect_content(observer, f"{top}/here/file", old)

            create(actor, f"{top}/here/draft", new)
            expect_names(observer, f"{top}/here", ["draft", "file"])
            actor.rename(f"{top}/here/draft", f"{top}/here/file")
            expect_content(observer, f"{top}/here/file", new)
            expect_names(observer, f"{top}/here", ["file"])

            expect_names(observer, top, ["here"])
            actor.rename(f"{top}/here", f"{top}/there")
            expect_missing(observer, f"{top}/here/file")
            expect_content(observer, f"{top}/there/file", new)
            expect_names(observer, top, ["there"])
            if not (yield):
                return


def listings(protocol, home, stopwatch):
    """A new directory lists each name once, also on the server that made it and before any other looks."""
    names = [f"file-{number:03}" for number in range(LISTED_FILES)]
    with connect(protocol, "a", stopwatch) as a, connect(protocol, "b", stopwatch) as b:
        for number, (actor, observer) in enumerate(itertools.cycle([(a, b), (b, a)])):
            actor.mkdir(f"{home}/{number}")
            for name in names:
                with actor.open(f"{home}/{number}/{name}", create=True):
                    pass
            for client in (actor, observer):
                found = client.list(f"{home}/{number}")
                assert found == names, f"{len(names)} files are listed as {len(found)}, {len(set(found))} distinct"
            if not (yield):
                return


def locks(protocol, home, stopwatch):
    """A lock excludes the other server, the other protocol and a plain mount, and they exclude it."""
    path = f"{home}/file"
    with connect(protocol, "a", stopwatch) as client:
        create(client, path, bytes(300))

    @contextlib.contextmanager
    def attempt(party, start):
        """Tries to lock 50 bytes for a while. libnfs can lock only once on a connection."""
        with connect(*party, stopwatch) as client, client.open(path) as file:
            granted = file.try_lock(start, 50)
            yield granted
            if granted:
                file.unlock(start, 50)

    def is_granted(party, start):
        with attempt(party, start) as granted:
            return granted

    (foreign,) = set(CLIENTS) - {protocol}
    for side, other in itertools.cycle(["ab", "ba"]):
        owner = (protocol, side)
        for rival in [(protocol, other), ("mount", None), (foreign, other)]:
            with attempt(owner, 100) as granted:
                assert granted, f"{owner} is refused a free range"
                assert not is_granted(rival, 100), f"{rival} gets the range that {owner} has locked"
                assert is_granted(rival, 150), f"{rival} is refused the range beside that of {owner}"
            with attempt(rival, 100) as granted:
                assert granted, f"{rival} is refused the range that {owner} has released"
                assert not is_granted(owner, 100), f"{owner} gets the range that {rival} has locked"
        if not (yield):
            return


def repeat(check, protocol, killed, ended, total):
    """Runs a check, which yields after each round and is told whether to go on."""
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    home = f"{protocol}-{check.__name__}"
    stopwatch, counts = Stopwatch(killed), {"before": 0, "after": 0}
    with connect(protocol, "a", stopwatch) as client:
        client.mkdir(home)
    rounds = check(protocol, home, stopwatch)
    next(rounds)
    with contextlib.suppress(StopIteration):
        while True:
            counts[stopwatch.phase()] += 1
            total.value += 1
            rounds.send(not ended.is_set())
    phases = [f"{counts[at]} rounds {at} the kill, longest stall {stopwatch.longest[at]:.2f} s" for at in counts]
    print(f"{home}: {'; '.join(phases)}", flush=True)


def wait_for(workers, is_done):
    """Returns when every worker is done, and exits as soon as one fails."""
    deadline = time.monotonic() + HANG_SECONDS
    while True:
        pending = [worker.name for worker in workers if not is_done(worker)]
        if failed := [worker.name for worker in workers if worker.exitcode]:
            sys.exit(f"failed: {', '.join(failed)}; the logs are in {LOGS}")
        if not pending:
            return
        if time.monotonic() > deadline:
            sys.exit(f"hung: {', '.join(pending)}; the logs are in {LOGS}")
        time.sleep(0.1)


def run_phase(rounds):
    end = time.monotonic() + PHASE_SECONDS
    goals = {worker: total.value + PHASE_ROUNDS for worker, total in rounds.items()}
    wait_for(rounds, lambda worker: time.monotonic() > end and rounds[worker].value >= goals[worker])


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    SHARED.chmod(0o777)
    known = {check.__name__: check for check in (writes, renames, locks, listings)}
    checks = [known[name] for name in os.environ.get("CHECKS", "writes renames locks listings").split()]
    processes = multiprocessing.get_context("fork")
    killed, ended, rounds = processes.Event(), processes.Event(), {}
    with contextlib.ExitStack() as stack:
        for protocol, side in itertools.product(SERVERS, "ab"):
            shared, state = WORK / side / "mount" / SHARED.name, WORK / side / protocol
            log = LOGS / f"{protocol}-{side}.log"
            stack.enter_context(SERVERS[protocol](shared, state, PORTS[protocol][side], log))
        for protocol, check in itertools.product(SERVERS, checks):
            name, total = f"{protocol}-{check.__name__}", processes.RawValue("i")
            worker = processes.Process(target=repeat, name=name, args=(check, protocol, killed, ended, total))
            worker.start()
            stack.callback(worker.kill)
            rounds[worker] = total

        run_phase(rounds)
        # Tells run.sh to start the node again, which it must do outside this network namespace.
        (WORK / "killed").touch()
        killed.set()
        subprocess.run(["dfs", "dev", "kill", "storage-2", "--data", os.environ["D"]], check=True)
        run_phase(rounds)
        ended.set()
        wait_for(rounds, lambda worker: not worker.is_alive())


if __name__ == "__main__":
    main()
