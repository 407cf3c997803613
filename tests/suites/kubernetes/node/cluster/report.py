"""Prints what explains a failed step, since the logs end with the node."""

import subprocess
from pathlib import Path

LINES = 25
# A scenario may have hundreds of pods.
MOST_LOGS = 60


def dump() -> None:
    show("kubectl get pods --all-namespaces --output=wide | head -n 100")
    show("kubectl get pvc --all-namespaces | grep -v ' Bound ' | head -n 30")
    show("kubectl events --all-namespaces --types=Warning | tail -n 40")
    logs = [*sorted(Path("/var/log").glob("*.log")), *sorted(Path("/var/log/pods").glob("dfs_*/*/*.log"))]
    logs += sorted(Path("/var/log/pods").glob("default_*/*/*.log"))
    for log in [log for log in logs if log.stat().st_size][:MOST_LOGS]:
        show(f"tail -n {LINES} {log} | cut -c -400")


def show(command: str) -> None:
    print(f"\n$ {command}")
    subprocess.run(["timeout", "30", "sh", "-c", command])
