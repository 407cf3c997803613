"""A real OpenTelemetry collector (rotel, from PyPI) gets a write with fsync as one tree."""
import gzip, http.server, statistics, threading
from cluster import *

subprocess.run("pip install -q --target py rotel opentelemetry-proto", shell=True, check=True)
sys.path.append("py")
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

spans = []


class Sink(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = gzip.decompress(self.rfile.read(int(self.headers["Content-Length"])))
        for part in ExportTraceServiceRequest.FromString(body).resource_spans:
            node = next(it.value.string_value for it in part.resource.attributes if it.key == "service.instance.id")
            spans.extend((node, span) for scope in part.scope_spans for span in scope.spans)
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


sink, port = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Sink), free_port()
threading.Thread(target=sink.serve_forever, daemon=True).start()
ARGUMENTS = f"""py/rotel/rotel-agent start --otlp-http-endpoint 127.0.0.1:{port}
    --otlp-grpc-endpoint 127.0.0.1:{free_port()} --otlp-exporter-protocol http
    --otlp-exporter-endpoint http://127.0.0.1:{sink.server_port}""".split()
collector = start(*ARGUMENTS, stdout=subprocess.DEVNULL)
dev("down")
os.environ["OTEL_EXPORTER_OTLP_ENDPOINT"] = f"http://127.0.0.1:{port}"
dev(f"up {MOUNT}")
write(f"{MOUNT}/warm")
TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
os.environ["TRACEPARENT"] = f"00-{TRACE}-{PARENT}-01"
dfs(f"trace run dd if=/dev/zero of={MOUNT}/file bs=64k count=1 conv=fsync")
time.sleep(4)
ours = sorted((it for it in spans if it[1].trace_id.hex() == TRACE), key=lambda it: it[1].start_time_unix_nano)
took = lambda span: span.end_time_unix_nano - span.start_time_unix_nano
children = lambda parent: [it for it in ours if it[1].parent_span_id == parent]


def show(node, span, depth=0):
    print(f"{took(span) / 1e6:8.3f} ms {'  ' * depth}{span.name} on {node.split(':')[0]}")
    return [(node, span.name)] + [it for child in children(span.span_id) for it in show(*child, depth + 1)]


tree = [it for root in children(bytes.fromhex(PARENT)) for it in show(*root)]
assert len(tree) == len(ours), "a span has no parent"
assert {"storage-1", "storage-2", "storage-3"} <= {node for node, _ in tree}
assert sum(name == "disk sync" for _, name in tree) >= 2
assert {"fsync", "queue", "consensus", "apply"} <= {name for _, name in tree}
fsync = next(span for _, span in ours if span.name == "fsync")
covered = reached = 0
for _, span in children(fsync.span_id):
    covered += max(0, span.end_time_unix_nano - max(reached, span.start_time_unix_nano))
    reached = max(reached, span.end_time_unix_nano)
print(f"the children of fsync cover {covered / took(fsync):.1%} of it")
assert covered > 0.9 * took(fsync)
print(dfs("trace graph"))


def rate():
    end, count = time.monotonic() + 2, 0
    while time.monotonic() < end:
        write(f"{MOUNT}/file")
        count += 1
    return count


ratios = []
for _ in range(15):
    alive = rate()
    collector.kill()
    ratios.append(rate() / alive)
    collector = start(*ARGUMENTS, stdout=subprocess.DEVNULL)
    time.sleep(0.5)
print(f"writes without the collector: {statistics.median(ratios):.3f} times ({min(ratios):.2f} to {max(ratios):.2f})")
assert "they are dropped" in dfs("logs")
