"""Names in the audit trail, the end of credentials, pages, idempotency keys, jobs and limits."""

import json
import os
import socket
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import DATA, DFS, LOCAL, MOUNT, ask, dfs, free_port, start, until, user
from served import ADMIN, PASSPHRASE, REPOSITORIES, SERVER, Caller, code, member, serve

olga, una = member("olga", "--role ops"), Caller(dfs(f"api token {user('una')}"))
olga.result("volume/create", path="/home/una", owner="una", bytes=1 << 20)
olga.result("volume/create", path="/home/olga", owner="olga")
assert code(olga.call("volume/create", path="/home/olga", owner="una")) == "exists"
dfs("host add farm --uids 1000-1999:201000 --role ops --to farm")
assert code(Caller(cluster="farm/cluster.toml").call("user/list")) == "forbidden"
assert code(olga.call("quota/set", path="/home/una", user="nobody", bytes=1)) == "not_found"
una.result("acl/set", path="/home/una", entries=["user:una=all"])
assert code(una.call("acl/set", path="/home/olga", entries=["everyone=all"])) == "forbidden"
assert code(una.call("acl/get", path="/home/olga/hidden")) == "forbidden"
for name, action in [("olga", "volume"), ("olga", "mkdir"), ("una", "set-access")]:
    records = ask(f"audit search --user {name}")
    assert any(it["by"] == f"user:{name}" and action in it["action"] for it in records), action

# The console serves the same routes.
metrics = f"127.0.0.1:{free_port()}"
console, port = serve("console", "--metrics", metrics)
ADMIN.result("user/passphrase", name="olga", passphrase=PASSPHRASE)
assert code(Caller(port=port).call("login", user="olga", passphrase="a wrong passphrase")) == "unauthenticated"
logged_in = Caller(Caller(port=port).result("login", user="olga", passphrase=PASSPHRASE)["token"], port=port)
logged_in.result("volume/create", path="/by-console")
for server in (SERVER, console):
    assert not any(it.read_text() for it in Path(f"/proc/{server.pid}/task").glob("*/children"))

page = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{metrics}/metrics").read().decode()
assert 'dfs_api_operation_duration_seconds_count{operation="change"} 1' in page, page

# Silent connections make way for callers.
silent = [socket.create_connection(("127.0.0.1", port), timeout=10) for _ in range(600)]
assert logged_in.result("chain/list") and silent[0].recv(1) == b""
del silent

with ThreadPoolExecutor(6) as pool:
    codes = list(pool.map(lambda _: code(olga.call("volume/create", path="/raced")), range(6)))
    assert (codes.count(None), codes.count("exists")) == (1, 5), codes
    keys = list(pool.map(lambda _: olga.result("s3/key/add", key="order", user="una"), range(6)))
assert keys == keys[:1] * 6 and len(ask("s3 key list")) == 1
assert code(olga.call("s3/key/add", key="order", user="olga")) == "key_reused"
assert code(una.call("s3/key/add", key="order", user="una")) == "forbidden"
assert keys[0]["secret_key"] not in json.dumps(olga.call("jobs"))

# A gateway's requests count in the history.
port = free_port()
gateway = start(DFS, "gateway", "--listen", f"127.0.0.1:{port}", "--root", "/home", "--log", "warn")
put = f"curl -sf --aws-sigv4 aws:amz:us-east-1:s3 -u {keys[0]['access_key']}:{keys[0]['secret_key']} -X PUT -d 12345"
put += f" -H x-amz-content-sha256:UNSIGNED-PAYLOAD http://127.0.0.1:{port}/una/object"
until("the upload", lambda: start(*put.split()).wait() == 0)
until("its report", lambda: any(it["written_bytes"] == 5 for it in ADMIN.result("top", by="mount", seconds=60)["rows"]))
gateway.terminate()

first = ADMIN.call("volume/list", limit=2)
second = ADMIN.call("volume/list", limit=2, after=first["next"])
assert first["result"] + second["result"] == sorted(ask("volume list"), key=lambda it: it["id"]) and not second["next"]

os.makedirs(f"{MOUNT}/by-console/a/b")
assert code(olga.call("volume/remove", path="/by-console")) == "not_empty"
job = olga.call("volume/remove", path="/by-console", with_files=True)
assert (job["state"], job["progress"]["done"]) == ("done", 3) and not os.path.exists(f"{MOUNT}/by-console"), job
assert code(una.send("GET", f"jobs/{job['id']}")) == "not_found"

repository = {"url": f"{REPOSITORIES}/una", "passphrase": PASSPHRASE}
assert code(olga.call("backup/check", **repository)) == "not_found"
olga.result("backup/init", **repository)
for _ in range(2):
    olga.result("backup/create", path="/home/una", to=repository["url"], passphrase=PASSPHRASE)
assert olga.result("backup/prune", keep="last=1", **repository)["kept"] == 1
assert olga.result("backup/check", **repository)["damage"] == []
olga.result("backup/restore", target=f"{LOCAL}/restored", **repository)
assert Path(f"{MOUNT}{LOCAL}/restored/object").read_text() == "12345" and not os.path.exists(f"{LOCAL}/restored")

# No caller reaches this machine's files or mounts.
for url in (f"{LOCAL}/elsewhere", f"{REPOSITORIES}/../elsewhere", f"{REPOSITORIES}-2"):
    assert code(ADMIN.call("backup/init", url=url, passphrase=PASSPHRASE)) == "invalid" and not os.path.exists(url)
assert code(ADMIN.call("volume/show", path=f"{MOUNT}/home/una")) == "not_found"
assert code(ADMIN.call("user/add", name="a" * 70_000)) == "too_large"
assert code(ADMIN.call("user/add", name="una")) == "exists"
assert code(ADMIN.send("POST", "user/add", "[")) == "invalid"
assert code(ADMIN.send("GET", "user/add")) == "wrong_method"
assert code(olga.send("POST", "resync/pause", headers={"Sec-Fetch-Site": "cross-site"})) == "unauthenticated"
assert code(Caller(cluster=f"{DATA}/nodes/storage-1/node.toml").call("status")) == "unauthenticated"

# What an operator has given out ends with the user's certificate, or with the operator's.
operator, token = f"admin-{ask('user show olga')['number']}", olga.result("client/token", admin=True)["token"]
dfs(f"cert revoke {operator}")
dfs(f"join {token} late", codes=(1,))
token = until("a new certificate", lambda: olga.call("client/token", admin=True).get("result"))["token"]

dfs("role disable ops")
until("the loss of a role", lambda: code(olga.call("resync/resume")) == "forbidden")
assert code(olga.call("s3/key/add", key="order", user="una")) == "key_reused"
dfs("cert revoke olga")
dfs(f"join {token} late", codes=(1,))
dfs("user disable una")
for caller in (olga, logged_in, una):
    until("the refusal", lambda caller=caller: code(caller.call("token/list")) == "unauthenticated")
until("the end of all sessions", lambda: len(ask("session list")) == 1)
