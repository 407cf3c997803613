"""What run.py runs on the node: starts the cluster, installs the chart and runs the steps."""

import argparse
import shutil
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

from cluster import daemons, images, kube, node, release, report, steps
from cluster.shell import until

SNAPSHOT_KINDS = Path(__file__).with_name("snapshots.yaml")


def boot(noexec: bool) -> None:
    node.prepare(noexec)
    daemons.start_api_server()
    daemons.start_containerd()
    images.load_others()
    for directory in images.PROGRAMS.iterdir():
        images.load_dfs(directory.name, directory / "dfs")
    daemons.start_control_plane()
    daemons.start_kubelet()
    kube.kubectl("apply", "--filename=/suite/crds.yaml", f"--filename={SNAPSHOT_KINDS}")
    kube.wait("condition=Established", "crds", "--all")
    daemons.start("python3", "-m", "sidecars.snapshot_controller", name="snapshot-controller")
    until("the node", lambda: [it for it in kube.items("nodes") if not it["spec"].get("taints")])
    until("the service account", lambda: kube.get("serviceaccount/default"))


def timed(name: str, action: steps.Step) -> None:
    start = time.monotonic()
    print(f"{name} ...")
    action()
    print(f"{name}: ok in {time.monotonic() - start:.0f} s")


def test(options: argparse.Namespace) -> bool:
    chosen = steps.select(options.steps)
    try:
        if options.boot:
            timed("boot", lambda: boot(options.noexec))
        if not release.is_installed():
            timed("install", release.install)
        for name, action in chosen.items():
            timed(name, action)
    except Exception:
        report.dump()
        traceback.print_exc()
        return False
    return True


def main() -> None:
    node.require_confinement()
    parser = argparse.ArgumentParser()
    for flag in ("--boot", "--keep", "--noexec"):
        parser.add_argument(flag, action="store_true")
    parser.add_argument("--load", metavar="TAG")
    parser.add_argument("steps", nargs="*")
    options = parser.parse_args()
    if options.load:
        with tempfile.NamedTemporaryFile() as program:
            shutil.copyfileobj(sys.stdin.buffer, program)
            program.flush()
            images.load_dfs(options.load, Path(program.name))
        return
    passed = test(options)
    if options.keep:
        print("the cluster stays until Ctrl-C or `run.py stop`")
        signal.pause()
    sys.exit(0 if passed else 1)


if __name__ == "__main__":
    main()
