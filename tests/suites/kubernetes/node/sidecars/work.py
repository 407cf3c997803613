"""A queue of keys with workers and retries, and the lease that allows a sidecar to work."""

import logging
import queue
import socket
import threading
import time
from collections.abc import Callable
from datetime import datetime, timezone

import grpc
from sidecars import api

# The defaults of the real sidecars.
FIRST_RETRY, LAST_RETRY = 1, 300
LEASE_SECONDS, RENEWAL_SECONDS = 15, 5


def describe(error: Exception) -> str:
    if isinstance(error, grpc.RpcError):
        return f"rpc error: code = {error.code().name} desc = {error.details()}"
    return f"{type(error).__name__}: {error}"


class Queue:
    """One worker at a time has a key. A key that is added meanwhile runs again, and so does one that fails."""

    def __init__(self) -> None:
        self._ready, self._lock = queue.SimpleQueue(), threading.Lock()
        self._wanted, self._running, self._failures = set(), set(), {}

    def add(self, key: str) -> None:
        with self._lock:
            if key not in self._wanted and key not in self._running:
                self._ready.put(key)
            self._wanted.add(key)

    def start(self, handle: Callable[[str], None], workers: int) -> None:
        for _ in range(workers):
            threading.Thread(target=self._work, args=[handle], daemon=True).start()

    def _work(self, handle: Callable[[str], None]) -> None:
        while True:
            key = self._ready.get()
            with self._lock:
                self._wanted.remove(key)
                self._running.add(key)
            try:
                handle(key)
                self._failures.pop(key, None)
            except Exception as error:
                pause = self._failures[key] = min(self._failures.get(key, FIRST_RETRY / 2) * 2, LAST_RETRY)
                is_conflict = isinstance(error, api.ApiError) and error.status == 409
                level = logging.DEBUG if is_conflict else logging.ERROR
                logging.log(level, "%s: %s; next attempt in %d s", key, describe(error), pause)
                threading.Timer(pause, self.add, [key]).start()
            with self._lock:
                self._running.remove(key)
                if key in self._wanted:
                    self._ready.put(key)


def lead(name: str) -> None:
    """Returns when this pod has the lease, which an earlier pod keeps until it expires."""
    name = name.replace(".", "-")
    while not take_lease(name):
        time.sleep(1)
    logging.info("became the leader of %s", name)

    def renew() -> None:
        while True:
            time.sleep(RENEWAL_SECONDS)
            try:
                take_lease(name)
            except (OSError, api.ApiError) as error:
                logging.error("cannot renew the lease: %s", error)

    threading.Thread(target=renew, daemon=True).start()


def take_lease(name: str) -> bool:
    leases = api.path("leases", namespace=(api.ACCOUNT / "namespace").read_text())
    now, me = datetime.now(timezone.utc), socket.gethostname()
    spec = {"holderIdentity": me, "leaseDurationSeconds": LEASE_SECONDS, "renewTime": f"{now:%FT%T.%fZ}"}
    lease = api.request("GET", f"{leases}/{name}", tolerate=404)
    if not lease:
        return bool(api.request("POST", leases, {"metadata": {"name": name}, "spec": spec}, tolerate=409))
    age = now - datetime.fromisoformat(lease["spec"]["renewTime"])
    if lease["spec"]["holderIdentity"] != me and age.total_seconds() < LEASE_SECONDS:
        return False
    return bool(api.request("PUT", f"{leases}/{name}", {**lease, "spec": spec}, tolerate=409))
