"""Keeps many slow transfers going, and measures the gateway's memory and a small GET meanwhile."""

import contextlib
import os
import select
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from gateway import MIB, Probe, peak_memory_mib, presign, request_head, setting, strict_client

DOWNLOADS, UPLOADS = setting("DOWNLOADS", 2000), setting("UPLOADS", 500)
DURATION, SIZE = setting("DURATION", 60), setting("OBJECT_MIB", 48) * MIB
# Together, the downloaded objects exceed the memory that the gateway may use.
SOURCES = min(DOWNLOADS, setting("SOURCES", 16))
BYTES_PER_SECOND, TICKS_PER_SECOND = 8192, 50
MAX_STALL_SECONDS, MAX_OPENING_SECONDS = 15, 120
SAMPLE = 4
NOISE = memoryview(os.urandom(SIZE + SOURCES + UPLOADS))
s3 = strict_client()


def content(number):
    return NOISE[number : number + SIZE]


class Transfer:
    def __init__(self, method, key, data):
        self.key, self.data = key, data
        self.url = presign(s3, f"{method.lower()}_object", "slow", key)
        self.request = request_head(method, self.url, SIZE if method == "PUT" else 0)
        self.socket, self.offset, self.longest_stall = None, 0, 0

    def step(self):
        if not self.socket:
            self.socket = socket.create_connection((self.url.hostname, self.url.port), timeout=60)
            self.socket.sendall(self.request)
            self.socket.setblocking(False)
            self.port, self.moved_at = self.socket.getsockname()[1], time.monotonic()
        self.longest_stall = max(self.longest_stall, time.monotonic() - self.moved_at)
        with contextlib.suppress(BlockingIOError):
            self.move(BYTES_PER_SECOND)
            self.moved_at = time.monotonic()

    def finish(self):
        self.socket.settimeout(60)
        while self.offset < SIZE:
            self.move(MIB)


class Download(Transfer):
    def __init__(self, number):
        super().__init__("GET", f"source/{number % SOURCES}", content(number % SOURCES))
        self.head = b""

    def move(self, limit):
        received = self.socket.recv(limit)
        assert received, f"a download ended after {self.offset} bytes"
        if not self.head.endswith(b"\r\n\r\n"):
            head, end, received = (self.head + received).partition(b"\r\n\r\n")
            self.head = head + end
            assert not end or head.startswith(b"HTTP/1.1 200"), (head, received[:300])
        assert received == bytes(self.data[self.offset : self.offset + len(received)]), f"{self.key} differs"
        self.offset += len(received)


class Upload(Transfer):
    def __init__(self, number):
        super().__init__("PUT", f"upload/{number}", content(SOURCES + number))

    def move(self, limit):
        response = select.poll()
        response.register(self.socket, select.POLLIN)
        assert not response.poll(0), f"{self.key} ended after {self.offset} bytes: {self.socket.recv(999)}"
        self.offset += self.socket.send(self.data[self.offset : self.offset + limit])

    def finish(self):
        super().finish()
        status = self.socket.makefile("rb").readline()
        assert status.startswith(b"HTTP/1.1 200"), status
        assert s3.get_object(Bucket="slow", Key=self.key)["Body"].read() == bytes(self.data), f"{self.key} differs"


def run_for_a_second(transfers):
    begun = time.monotonic()
    for tick in range(TICKS_PER_SECOND):
        for transfer in transfers[tick::TICKS_PER_SECOND]:
            transfer.step()
        time.sleep(max(0, begun + (tick + 1) / TICKS_PER_SECOND - time.monotonic()))


def tcp_memory_mib():
    line = next(line for line in Path("/proc/net/sockstat").read_text().splitlines() if line.startswith("TCP:"))
    return int(line.split()[-1]) * os.sysconf("SC_PAGE_SIZE") / MIB


def check_sockets(transfers):
    """Asks the kernel, whose buffers hide that the gateway has closed a socket or never reads."""
    queued = {}
    for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
        _, local, remote, state, queues, *_ = line.split()
        if state == "01":  # ESTABLISHED
            queued[int(local[-4:], 16), int(remote[-4:], 16)] = sum(int(size, 16) for size in queues.split(":"))
    closed = sum((it.url.port, it.port) not in queued for it in transfers)
    assert not closed, f"the gateway closed {closed} connections"
    for it in transfers:
        if isinstance(it, Upload):
            unread = queued[it.url.port, it.port] + queued[it.port, it.url.port]
            assert unread <= it.offset / 4, f"{unread} of {it.offset} bytes of {it.key} are unread"


def open_all(transfers):
    begun = time.monotonic()
    while waiting := sum(not it.offset for it in transfers):
        assert time.monotonic() - begun < MAX_OPENING_SECONDS, f"{waiting} transfers have not begun"
        run_for_a_second(transfers)
    print(f"{DOWNLOADS} downloads and {UPLOADS} uploads began within {time.monotonic() - begun:.0f} s")


def hold(transfers):
    offsets, tcp_peak, begun = [it.offset for it in transfers], 0, time.monotonic()
    for transfer in transfers:
        transfer.longest_stall = 0
    while time.monotonic() - begun < DURATION:
        run_for_a_second(transfers)
        tcp_peak = max(tcp_peak, tcp_memory_mib())
    print(f"the kernel's TCP memory, for both ends: {tcp_peak:.0f} MiB")
    slowest = min(it.offset - offset for it, offset in zip(transfers, offsets)) / (time.monotonic() - begun)
    return slowest, max(it.longest_stall for it in transfers)


def finish_sample(sample, transfers):
    others, begun = [it for it in transfers if it not in sample], time.monotonic()
    with ThreadPoolExecutor(len(sample)) as pool:
        results = [pool.submit(it.finish) for it in sample]
        while not all(result.done() for result in results):
            run_for_a_second(others)
    for result in results:
        result.result()
    print(f"{len(sample)} transfers finished at full speed beside the others within {time.monotonic() - begun:.0f} s")


def main():
    small = os.urandom(4096)
    s3.create_bucket(Bucket="slow")
    s3.put_object(Bucket="slow", Key="small", Body=small)
    for number in range(SOURCES):
        s3.put_object(Bucket="slow", Key=f"source/{number}", Body=bytes(content(number)))
    url = presign(s3, "get_object", "slow", "small")
    transfers = [*map(Download, range(DOWNLOADS)), *map(Upload, range(UPLOADS))]
    try:
        with Probe(url, small) as opening:
            open_all(transfers)
        with Probe(url, small) as steady:
            slowest, stall = hold(transfers)
        print(f"p99 of a small GET: {opening.p99_ms:.1f} ms while they began, then {steady.p99_ms:.1f} ms")
        print(f"the slowest moved {slowest:.0f} bytes a second; the longest pause was {stall:.0f} s")
        check_sockets(transfers)
        finish_sample({*transfers[:SAMPLE], *transfers[-SAMPLE:]}, transfers)
    finally:
        print(f"the gateway's peak RSS: {peak_memory_mib():.0f} MiB")
    assert slowest >= BYTES_PER_SECOND * 3 / 4 and stall <= MAX_STALL_SECONDS
    assert peak_memory_mib() <= 512
    assert steady.p99_ms < 50


main()
