"""Reaches the gateways and users that administration/lib/gateways.sh sets up."""

import json
import multiprocessing
import os
import time
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

from botocore.config import Config
from botocore.session import Session

MIB = 1 << 20


def setting(name, default):
    return int(os.environ.get(name, default))


def connection_options(user="alice", gateway="ONE"):
    key = json.loads(Path(f"{user}.json").read_text())
    return {
        "endpoint_url": os.environ[gateway],
        "aws_access_key_id": key["access_key"],
        "aws_secret_access_key": key["secret_key"],
    }


def strict_client(user="alice", gateway="ONE"):
    """Returns a client that never retries, so that it hides no error."""
    config = Config(signature_version="s3v4", retries={"total_max_attempts": 1})
    return Session().create_client("s3", config=config, **connection_options(user, gateway))


def presign(s3, operation, bucket, key):
    return urlsplit(s3.generate_presigned_url(operation, {"Bucket": bucket, "Key": key}))


def request_head(method, url, length=0):
    return (
        f"{method} {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\nContent-Length: {length}\r\n\r\n".encode()
    )


def peak_memory_mib():
    status = Path(f"/proc/{os.environ['ONE_pid']}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) / 1024


class Probe:
    """Times a small GET every 20 ms, in a process of its own, during a `with` block."""

    def __init__(self, url, content):
        context = multiprocessing.get_context("fork")
        self.stop, self.result = context.Event(), context.Value("d")
        self.process = context.Process(target=self.measure, args=(url, content), daemon=True)

    def __enter__(self):
        self.process.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.process.join()
        assert self.process.exitcode == 0, "a small GET failed"
        self.p99_ms = self.result.value

    def measure(self, url, content):
        connection, times = HTTPConnection(url.netloc, timeout=60), []
        while not times or not self.stop.wait(0.02):
            begun = time.monotonic()
            connection.request("GET", f"{url.path}?{url.query}")
            response = connection.getresponse()
            body = response.read()
            times.append(time.monotonic() - begun)
            assert (response.status, body) == (200, content), (response.status, body[:300])
        self.result.value = sorted(times)[len(times) * 99 // 100] * 1e3
