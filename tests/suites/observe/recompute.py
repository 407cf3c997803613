"""Computes the head of an SLA report again from its series: dfs sla report -o json | recompute.py"""
import json, sys

report = json.load(sys.stdin)
probes = [second["up"] for second in report["series"] if "up" in second]
counts = [it for second in report["series"] for it in second.get("operations", {}).values()]
times = sorted((int(us), count) for it in counts for us, count in it["by_us"].items())
requests, seen = sum(count for _, count in times), 0
outages = sum(before and not after for before, after in zip([True] + probes, probes))
for name, ours, theirs in [
    ("seconds up, %", 100 * sum(probes) / len(probes), report["by_probes"]["percent"]),
    ("requests served, %", 100 - 100 * sum(it["failed"] for it in counts) / requests, report["by_requests"]["percent"]),
    ("p99, us", next(us for us, count in times if (seen := seen + count) >= 0.99 * requests), report["all"]["p99_us"]),
    ("outages", outages, report["outages"]["count"]),
]:
    print(f"{name}: {ours}, reported {theirs}")
    assert abs(ours - theirs) < 1e-9
