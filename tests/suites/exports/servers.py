"""Runs Ganesha and Samba with the recipes in packaging/exports, changing only paths and ports."""

import contextlib
import os
import signal
import socket
import subprocess
import time
from pathlib import Path

RECIPES = Path(__file__).resolve().parents[3] / "packaging/exports"
USER, PASSWORD = "daemon", "only-for-this-test"
START_SECONDS = 60
SAMBA_DIRECTORIES = ["private dir", "lock directory", "state directory", "cache directory", "pid directory"]


def recipe(name, replacements):
    text = (RECIPES / name).read_text()
    for old, new in replacements.items():
        assert text.count(old) == 1, f"{name} must contain {old!r} once"
        text = text.replace(old, new)
    return text


@contextlib.contextmanager
def serving(command, port, log):
    """Runs a server in a process group of its own, and ends that group afterwards."""
    with open(log, "a") as output:
        server = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )
    try:
        deadline = time.monotonic() + START_SECONDS
        while not is_listening(port):
            assert server.poll() is None and time.monotonic() < deadline, f"{command[0]} did not start; see {log}"
            time.sleep(0.1)
        yield server
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(server.pid, signal.SIGKILL)
        server.wait()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def ganesha(shared, state, port, log):
    (state / "recovery").mkdir(parents=True, exist_ok=True)
    config = state / "ganesha.conf"
    changes = {"/mnt/dfs/shared": str(shared), "/var/lib/nfs/ganesha": f"{state}/recovery", "= 2049": f"= {port}"}
    config.write_text(recipe("ganesha.conf", changes))
    return serving(["ganesha.nfsd", "-F", "-f", config, "-p", state / "pid", "-L", log], port, log)


def samba(shared, state, port, log):
    state.mkdir(parents=True, exist_ok=True)
    config = state / "smb.conf"
    paths = [f"{setting} = {state}" for setting in SAMBA_DIRECTORIES]
    paths += [f"ncalrpc dir = {state}/rpc", f"log file = {log}"]
    changes = {"/mnt/dfs/shared": str(shared), "= 445": f"= {port}", "[global]": "\n".join(["[global]", *paths])}
    config.write_text(recipe("smb.conf", changes))
    add_user = ["smbpasswd", "-c", config, "-s", "-a", USER]
    subprocess.run(add_user, input=f"{PASSWORD}\n" * 2, text=True, check=True, stdout=subprocess.DEVNULL)
    return serving(["smbd", "--foreground", "--no-process-group", "--debug-stdout", "-s", config], port, log)
