#!/usr/bin/env python3
"""Runs scenarios on a Kubernetes cluster of one real node, which cannot change this machine. It needs root.

  run.py test [STEP...]         starts a cluster, runs the steps (default: all) and removes it
  run.py test --keep [STEP...]  stays afterwards, also after a failure, until Ctrl-C or `run.py stop`
  run.py steps [STEP...]        runs steps on the kept cluster
  run.py enter [COMMAND...]     runs a command or a shell on its node, with kubectl and helm; logs are in /var/log
  run.py load TAG PROGRAM       gives it an image with another dfs
  run.py stop

CHART overrides the chart's path, NODE_CACHE the place of the tools, and NODE_NAME tells several clusters apart.
"""

import argparse
import fcntl
import os
import shutil
import sys
import time
from pathlib import Path
from typing import TextIO

sys.dont_write_bytecode = True
from machine import audit, confinement, tools  # noqa: E402

SUITE = Path(__file__).resolve().parent.parent
CHART = Path(os.environ.get("CHART") or SUITE.parents[2] / "packaging/helm/dfs")
MAIN = ["python3", "-m", "cluster.main"]


def open_pid_file() -> tuple[TextIO, bool]:
    """Also tells whether a cluster runs. It keeps the file locked, so a stale pid is never used."""
    tools.cache().mkdir(parents=True, exist_ok=True)
    file = open(tools.cache() / f"{os.environ.get('NODE_NAME', 'node')}.pid", "a+")
    file.seek(0)
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return file, True
    return file, False


def running() -> int:
    file, is_running = open_pid_file()
    with file:
        return int(file.read()) if is_running else sys.exit("no cluster runs; start one with `run.py test --keep`")


def test(options: argparse.Namespace) -> int:
    programs = {"test": shutil.which("dfs"), **dict(pair.split("=", 1) for pair in options.program)}
    if not programs["test"]:
        sys.exit("dfs is not on PATH")
    audit.require_modules()
    installed = tools.install()
    binds = {
        "/opt/programs": installed.programs,
        "/opt/layers/dfs.tar": installed.dfs_layer,
        "/opt/layers/python.tar": installed.python_layer,
        "/suite": SUITE,
        "/chart": CHART.resolve(),
        **{f"/opt/dfs/{tag}/dfs": Path(program).resolve() for tag, program in programs.items()},
    }
    flags = [f"--{flag}" for flag in ("keep", "noexec") if getattr(options, flag)]
    file, is_running = open_pid_file()
    if is_running:
        sys.exit("a cluster runs already; use `run.py stop`, or set NODE_NAME")
    before = audit.record()
    with file, confinement.start(installed.node_root, binds, [*MAIN, "--boot", *flags, *options.steps]) as node:
        try:
            file.truncate(0)
            print(node.pid, file=file, flush=True)
            return node.wait()
        finally:
            while node.poll() is None:
                confinement.stop(node.pid)
                time.sleep(0.5)
            audit.compare(before)


def load(options: argparse.Namespace) -> int:
    with open(options.program, "rb") as program:
        return confinement.enter(running(), [*MAIN, "--load", options.tag], stdin=program)


def stop(_: argparse.Namespace) -> int:
    confinement.stop(running())
    with open_pid_file()[0] as file:
        fcntl.flock(file, fcntl.LOCK_EX)
    return 0


def parser() -> argparse.ArgumentParser:
    top = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    verbs = top.add_subparsers(required=True, metavar="VERB")

    def verb(name, run):
        added = verbs.add_parser(name)
        added.set_defaults(run=run)
        return added

    new = verb("test", test)
    new.add_argument("--keep", action="store_true")
    new.add_argument("--noexec", action="store_true", help="mount /var/lib/dfs-csi with noexec, as GKE does")
    new.add_argument(
        "--program",
        action="append",
        default=[],
        metavar="TAG=PATH",
        help="another image of dfs; the tag `test` is installed, and has the dfs on PATH by default",
    )
    new.add_argument("steps", nargs="*")
    verb("steps", lambda it: confinement.enter(running(), [*MAIN, *it.steps])).add_argument("steps", nargs="*")
    enter = verb("enter", lambda it: confinement.enter(running(), it.command or ["bash"]))
    enter.add_argument("command", nargs=argparse.REMAINDER)
    image = verb("load", load)
    image.add_argument("tag")
    image.add_argument("program")
    verb("stop", stop)
    return top


if __name__ == "__main__":
    options = parser().parse_args()
    sys.exit(options.run(options))
