"""Backups in a bucket that behaves as those of Amazon do, on good days and on bad ones."""

import os
import subprocess
import threading
import time
from pathlib import Path

from cluster import DFS, MOUNT, start
from s3 import DROP, Bucket

Path("passphrase").write_text("a passphrase for tests\n")
os.environ.update(DFS_PASSPHRASE_FILE="passphrase", AWS_ACCESS_KEY_ID="key", AWS_SECRET_ACCESS_KEY="secret")
DATA = os.urandom(3 << 20)
Path(MOUNT, "file").write_bytes(DATA)


def backup(*words, code=0, **variables):
    command = [DFS, "backup", *words]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, env=os.environ | variables, check=False)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def restores(url, to):
    backup("restore", url, to)
    assert Path(to, "file").read_bytes() == DATA


def a_folder_of_a_console_takes_a_repository_although_uploads_stall():
    bucket, prefix, stalled = Bucket(), "our backups/#1 [é] 100%", set()
    url, bucket.objects[f"{prefix}/"] = f"{bucket.endpoint}/bucket/{prefix}", (b"", time.time())

    def stall_once(request, key):
        if request.command == "PUT" and key not in stalled:
            stalled.add(key)
            return 400, "RequestTimeout"
        return None

    bucket.rule, other = stall_once, Bucket()
    backup("init", url, AWS_ENDPOINT_URL=other.endpoint, AWS_ENDPOINT_URL_S3=other.endpoint)
    assert not other.objects
    backup("create", MOUNT, "--to", url)
    assert all(key.startswith(f"{prefix}/") for key in bucket.objects), list(bucket.objects)
    restores(url, "from-folder")

    # Release aee6836f stored such a prefix encoded.
    encoded = "our backups/%231 %5B%C3%A9%5D 100%25"
    bucket.objects = {key.replace(prefix, encoded): value for key, value in bucket.objects.items()}
    restores(url, "from-encoded")

    bucket.objects[f"{encoded}/config"] = bucket.objects[f"{encoded}/config.copy"] = (bytes(200 << 20), time.time())
    assert "config" in backup("list", url, code=1)


def a_backup_fails_if_its_lock_was_broken_before_its_manifest_arrived():
    bucket, stalled, over = Bucket(), threading.Event(), threading.Event()
    url = f"{bucket.endpoint}/bucket/main"
    backup("init", url)

    def stall_from_the_manifest_on(request, key):
        if request.command == "PUT" and "/backups/" in key:
            stalled.set()
        if stalled.is_set() and not over.is_set() and "Credential=key/" in request.headers["Authorization"]:
            over.wait()
            return DROP
        return None

    bucket.rule = stall_from_the_manifest_on
    late = start(DFS, "backup", "create", MOUNT, "--to", url)
    assert stalled.wait(120)
    bucket.seconds_ahead = 620
    backup("prune", url, "--keep", "last=5", AWS_ACCESS_KEY_ID="other")
    over.set()
    assert late.wait(120) == 1
    backup("create", MOUNT, "--to", url)
    backup("check", url)
    restores(url, "after-the-prune")


a_folder_of_a_console_takes_a_repository_although_uploads_stall()
a_backup_fails_if_its_lock_was_broken_before_its_manifest_arrived()
