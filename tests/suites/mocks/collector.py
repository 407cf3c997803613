"""A mock of an OpenTelemetry collector gets a write with fsync as one tree, also after it has refused spans."""

import gzip
import io
import os
import time
from collections import defaultdict, namedtuple

from cluster import MOUNT, dev, dfs, until
from loopback import Mock

PARENT = "00f067aa0ba902b7"
FILE = "a-private-name"
Span = namedtuple("Span", "service node trace id parent name start end")
taken, refused = [], []
is_full = False


def varint(stream):
    byte = stream.read(1)[0]
    return byte if byte < 128 else byte - 128 + (varint(stream) << 7)


def fields(message):
    """The values of a protobuf message, by the number of their field."""
    stream, found = io.BytesIO(message), defaultdict(list)
    while stream.tell() < len(message):
        number, kind = divmod(varint(stream), 8)
        if kind == 0:
            found[number].append(varint(stream))
        elif kind == 2:
            found[number].append(stream.read(varint(stream)))
        else:
            found[number].append(int.from_bytes(stream.read({1: 8, 5: 4}[kind]), "little"))
    return found


def spans(message):
    """The field numbers are those of OTLP's ExportTraceServiceRequest."""
    for part in map(fields, fields(message)[1]):
        resource = {it[1][0]: fields(it[2][0])[1][0].decode() for it in map(fields, fields(part[1][0])[1])}
        origin = resource[b"service.name"], resource[b"service.instance.id"]
        for scope in map(fields, part[2]):
            for span in map(fields, scope[2]):
                ids = (b"".join(span[number]).hex() for number in (1, 2, 4))
                yield Span(*origin, *ids, span[5][0].decode(), span[7][0], span[8][0])


def collector(request):
    assert (request.command, request.path) == ("POST", "/v1/traces")
    headers = [request.headers[it] for it in ("Content-Type", "Content-Encoding", "X-Tenant")]
    assert headers == ["application/x-protobuf", "gzip", "blue"], headers
    message = gzip.decompress(request.body)
    assert FILE.encode() not in message, "a collector is not trusted with the names of files"
    status, shelf = (503, refused) if is_full else (200, taken)
    shelf.extend(spans(message))
    return status, None


def traced_write(number):
    trace = f"{number:032x}"
    os.environ["TRACEPARENT"] = f"00-{trace}-{PARENT}-01"
    dfs(f"trace run dd if=/dev/zero of={MOUNT}/{FILE}-{number} bs=64k count=1 conv=fsync")
    del os.environ["TRACEPARENT"]
    return trace


def below(parent, among):
    return [it for child in among if child.parent == parent for it in (child, *below(child.id, among))]


def whole_tree(trace):
    """Each process exports on its own, so the tree has gaps until the last one has."""
    mock.check()
    tree = below(PARENT, [it for it in taken if it.trace == trace])
    synced = {it.node for it in tree if (it.service, it.name) == ("dfs-storage", "disk sync")}
    steps = {("dfs-mount", "fsync"), ("dfs-meta", "consensus"), ("dfs-meta", "apply")}
    return len(synced) >= 2 and steps <= {(it.service, it.name) for it in tree} and tree


def check_export(number):
    began = time.time_ns()
    trace = traced_write(number)
    tree = until("the spans of mount, metadata and storage", lambda: whole_tree(trace))
    assert len({it.id for it in tree}) == len(tree), "a span came twice"
    # The second is for clocks that are adjusted meanwhile.
    assert all(began - 10**9 < it.start <= it.end < time.time_ns() + 10**9 for it in tree), tree


mock = Mock(collector)
dev("down")
# The caller's settings could turn the export off, or send it elsewhere.
for name in [it for it in os.environ if it.startswith("OTEL_")]:
    del os.environ[name]
os.environ.update(
    OTEL_EXPORTER_OTLP_ENDPOINT=mock.url,
    OTEL_EXPORTER_OTLP_COMPRESSION="gzip",
    OTEL_EXPORTER_OTLP_HEADERS="x-tenant=blue",
    OTEL_BSP_SCHEDULE_DELAY="100",
)
dev(f"up {MOUNT}")
check_export(1)

is_full = True
lost = traced_write(2)
until("refused spans", lambda: any((it.trace, it.name) == (lost, "fsync") for it in refused))
until("the warning", lambda: "they are dropped" in dfs("logs --level warn"))

is_full = False
check_export(3)
assert not set(refused) & set(taken), "refused spans must be dropped, not kept for later"
mock.check()
