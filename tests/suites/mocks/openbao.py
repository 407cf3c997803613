"""A mock of OpenBao's transit engine wraps the master key, which then opens only with a valid token."""

import json
import secrets
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import DATA, MOUNT, dev, dfs, mount, until, write
from loopback import Mock

SERVERS = ["keys-1", "keys-2", "keys-3"]
FOREIGN = "of-another-program"
# For each key, the plaintexts by their ciphertexts. These are random, so only the mock can open them.
keys = {FOREIGN: {}}
tokens, renewed, deletable = set(), set(), set()


def transit(request):
    token, body = request.headers["X-Vault-Token"], json.loads(request.body or "{}")
    if token not in tokens:
        return 403, {"errors": ["permission denied"]}
    line = f"{request.command} {request.path}"
    if line == "POST /v1/auth/token/renew-self":
        renewed.add(token)
        return 200, {"auth": {"lease_duration": 3600}}
    if line == "GET /v1/transit/keys?list=true":
        return 200, {"data": {"keys": list(keys)}}
    label = request.path.split("/")[4]
    if line == f"POST /v1/transit/keys/{label}":
        keys.setdefault(label, {})
        return 204, None
    if line == f"GET /v1/transit/keys/{label}":
        return (200, {"data": {"keys": {"1": 0}, "latest_version": 1}}) if label in keys else (404, {"errors": []})
    if label not in keys:
        return 400, {"errors": ["encryption key not found"]}
    if line == f"POST /v1/transit/encrypt/{label}":
        ciphertext = f"vault:v1:{secrets.token_hex()}"
        keys[label][ciphertext] = body["plaintext"]
        return 200, {"data": {"ciphertext": ciphertext}}
    if line == f"POST /v1/transit/decrypt/{label}":
        return 200, {"data": {"plaintext": keys[label][body["ciphertext"]]}}
    if line == f"POST /v1/transit/keys/{label}/config" and body["deletion_allowed"]:
        deletable.add(label)
        return 204, None
    assert line == f"DELETE /v1/transit/keys/{label}" and label in deletable
    del keys[label]
    return 204, None


def redirect(request):
    request.answer_headers["Location"] = active.url + request.path
    return 307, None


def issue_tokens():
    for name in SERVERS:
        token = secrets.token_hex()
        tokens.add(token)
        Path(f"{DATA}/nodes/{name}/credentials/token").write_text(token + "\n")


def restart_all():
    """All stop before one starts, or it could borrow the master key from another's memory."""
    with ThreadPoolExecutor() as pool:
        for action in ("kill", "start"):
            list(pool.map(dev, [f"{action} {name}" for name in SERVERS]))


def status_when(what, test):
    def look():
        status = json.loads(dfs("keys status -o json", codes=(0, 3)))
        return all(test(status, server) for server in status["servers"]) and status

    return until(what, look, 60)


def works(status, server):
    return status["serves"] and server["has_master_key"] and not server["problem"]


def has_only(generation):
    """Whether the mock has one key for each server, and that one's file names it as its wrapper."""
    try:
        files = [json.loads(it.read_text()) for it in Path(DATA).glob("nodes/keys-*/data/masters/*.json")]
    except FileNotFoundError:
        return False
    wrapped = [it for it in files if it["wrapped"] and it["wrapped"][0] == "openbao"]
    labels = {it["label"] for it in wrapped if it["master"]["id"]["generation"] == generation}
    return len(labels) == len(SERVERS) and set(keys) == labels | {FOREIGN}


active, standby = Mock(transit), Mock(redirect)
write(f"{MOUNT}/file", 7)
issue_tokens()
for name, mock in zip(SERVERS, (active, active, standby)):
    with open(f"{DATA}/nodes/{name}/node.toml", "a") as file:
        file.write(f"\n[node.wrapper]\nkind = 'openbao'\nurl = '{mock.url}/v1/transit'\ntoken_file = 'token'\n")
restart_all()
until("the move of the master key to OpenBao", lambda: has_only(1), 60)
until("the renewal of each token", lambda: renewed == tokens)
status_when("service", works)

# This begins a new master key sooner than a rotation does.
dfs("keys custodians init --to shares")
until("a new master key, and the end of the old one", lambda: has_only(2), 60)

tokens.clear()
restart_all()
refused = status_when("the refusal", lambda _, server: "permission denied" in (server["problem"] or ""))
assert not refused["serves"] and not any(it["has_master_key"] for it in refused["servers"]), refused

issue_tokens()
# Without a restart, a server would pause for up to 5 s before it tries again.
restart_all()
status_when("service with new tokens", works)
# A new mount has no keys in its cache.
assert Path(mount("anew"), "file").read_text() == "x" * 7
active.check()
