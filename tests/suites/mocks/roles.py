"""The credentials of a container's or a machine's role open a bucket, and are renewed.

Usage: roles.py DFS, in an empty directory and in a network namespace that has only loopback.
"""

import http.server
import json
import os
import re
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

from s3 import Bucket

assert [name for _, name in socket.if_nameindex()] == ["lo"]
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
Path("passphrase").write_text("a passphrase for tests\n")
LIFE_SECONDS = 3
expiries, used = {}, set()


class Service(http.server.BaseHTTPRequestHandler):
    def answer(self):
        if self.path.endswith("/api/token"):
            body = "session"
        elif self.path.endswith("/security-credentials/"):
            body = "role"
        else:
            assert (self.headers["X-aws-ec2-metadata-token"] or self.headers["Authorization"]) == "session"
            key, expiry = f"key{len(expiries)}", int(time.time()) + LIFE_SECONDS
            expiries[key] = expiry
            until = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(expiry))
            body = json.dumps({"AccessKeyId": key, "SecretAccessKey": "secret", "Token": key, "Expiration": until})
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    do_GET = do_PUT = answer

    def log_message(self, *_):
        pass


def outlast_the_first_key(request, _):
    key = re.search(r"Credential=(\w+)/", request.headers["Authorization"])[1]
    if request.headers["X-Amz-Security-Token"] != key or (used and expiries[key] <= min(map(expiries.get, used))):
        return 400, "ExpiredToken"
    if not used:
        used.add(key)
        time.sleep(LIFE_SECONDS)
    return None


def init(**variables):
    bucket = Bucket()
    bucket.rule = outlast_the_first_key
    used.clear()
    command = [sys.argv[1], "backup", "init", f"{bucket.endpoint}/bucket", "--passphrase-file", "passphrase"]
    clean = {name: value for name, value in os.environ.items() if not re.match("AWS_|.*_(proxy|PROXY)$", name)}
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, env=clean | variables, check=False)
    return "config" in bucket.objects, done.stderr


service = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Service)
threading.Thread(target=service.serve_forever, daemon=True).start()
URL, OFF = f"http://127.0.0.1:{service.server_port}", {"AWS_EC2_METADATA_DISABLED": "true"}

is_made, said = init(AWS_EC2_METADATA_SERVICE_ENDPOINT=URL, **OFF)
assert not is_made and not expiries and "set AWS_ACCESS_KEY_ID" in said, said
is_made, said = init(AWS_CONTAINER_CREDENTIALS_FULL_URI=URL, AWS_CONTAINER_AUTHORIZATION_TOKEN="session", **OFF)
assert is_made, said
is_made, said = init(AWS_EC2_METADATA_SERVICE_ENDPOINT=URL, AWS_ACCESS_KEY_ID="")
assert is_made, said
