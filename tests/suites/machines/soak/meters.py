"""What the soak's cluster uses: meters.py sample RUN MACHINES < CLASSES | judge SAMPLES"""

import json
import os
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

# Those whose servers no fault ends, and those of the clients.
MACHINES = ("1", "4", "8", "9")
JUDGED_FROM_MINUTES = 60
# The last third of the samples may exceed the middle third by this factor and this amount.
GROWTH = 1.2
SLACK = {"MiB": 24, "descriptors": 24}


def processes(top: Path) -> "dict[str, int]":
    found = {}
    machines = {os.readlink(f"/proc/{(top / it / 'pid').read_text().strip()}/ns/pid"): it for it in MACHINES}
    for process in Path("/proc").glob("[0-9]*"):
        # It may have ended meanwhile.
        with suppress(OSError):
            machine, words = (
                machines.get(os.readlink(process / "ns/pid")),
                (process / "cmdline").read_text().split("\0"),
            )
            if machine and Path(words[0]).name in ("dfs", "payments"):
                place = [Path(it).parent.name for it in words if it.endswith("node.toml")]
                name = f"m{machine} {(place or words[1:])[0]}, process {process.name}"
                anonymous = next(it for it in (process / "status").read_text().split("\n") if it.startswith("RssAnon"))
                found[f"{name}, MiB"] = int(anonymous.split()[1]) >> 10
                found[f"{name}, descriptors"] = len(os.listdir(process / "fd"))
    return found


def disks(top: Path) -> "dict[str, int]":
    root = Path("/proc", (top / "1/pid").read_text().strip(), "root/srv/drive")
    # Files come and go while it counts.
    lines = subprocess.run(
        ["du", "-sm", "servers", "data"], cwd=root, capture_output=True, text=True, check=False
    ).stdout
    sizes = {f"m1's {name}, MiB": int(size) for size, name in map(str.split, lines.splitlines())}
    return {**sizes, "in use, MiB": json.load(sys.stdin)[0]["used_bytes"] >> 20}


def judge(path: Path) -> None:
    samples = [json.loads(line) for line in path.read_text().splitlines()]
    series: dict[str, list[int]] = {}
    for sample in samples:
        for name, value in sample["disks"].items():
            series.setdefault(name, []).append(value)
        for name, value in sample["processes"].items():
            series.setdefault(f"run {sample['run']}: {name}", []).append(value)
    print(f"{len(samples)} minutes in all; the greatest values in each third:")
    growing = []
    for name, values in series.items():
        third = len(values) // 3
        if third >= 5:
            first, middle, last = max(values[:third]), max(values[third:-third]), max(values[-third:])
            print(f"  {name}: {first}, {middle}, {last}")
            if len(values) >= JUDGED_FROM_MINUTES and last > middle * GROWTH + SLACK[name.split(", ")[-1]]:
                growing.append(name)
    if growing:
        sys.exit(f"these do not level off: {growing}")


if __name__ == "__main__":
    if sys.argv[1] == "sample":
        print(
            json.dumps(
                {"run": sys.argv[2], "processes": processes(Path(sys.argv[3])), "disks": disks(Path(sys.argv[3]))}
            )
        )
    else:
        judge(Path(sys.argv[2]))
