"""A mock of an OpenID Connect provider vouches for a user, by the device grant with PKCE."""

import base64
import hashlib
import subprocess
from pathlib import Path
from urllib.parse import parse_qsl, quote_plus

from cluster import DFS, LOCAL, MOUNT, ask, dfs, mount, start, until, write
from issuer import Issuer, encode
from loopback import Mock

# It has characters that the header must escape.
SECRET = "a secret+/"
BASIC = "Basic " + base64.b64encode(f"dfs:{quote_plus(SECRET)}".encode()).decode()
PENDING = 400, {"error": "authorization_pending"}
# By device code: its PKCE challenge, and the answers that its polls will get.
challenges, answers = {}, {}


def granted(subject, **flaws):
    return 200, {"access_token": "unused", "token_type": "Bearer", "id_token": issuer.token(subject, **flaws)}


def provider(request):
    line, form = f"{request.command} {request.path}", dict(parse_qsl(request.body.decode()))
    if request.command == "GET":
        return 200, issuer.pages[request.path]
    if request.headers["Authorization"] != BASIC:
        return 401, {"error": "invalid_client", "error_description": "client authentication failed"}
    if line == "POST /device":
        assert (form["client_id"], form["scope"], form["code_challenge_method"]) == ("dfs", "openid", "S256"), form
        code = f"CODE-{len(challenges)}"
        challenges[f"device-{code}"] = form["code_challenge"]
        prompt = {"user_code": code, "verification_uri": f"{mock.url}/confirm"}
        return 200, {"device_code": f"device-{code}", "interval": 1, "expires_in": 600, **prompt}
    assert line == "POST /token" and form["grant_type"] == "urn:ietf:params:oauth:grant-type:device_code", form
    code = form["device_code"]
    assert encode(hashlib.sha256(form["code_verifier"].encode()).digest()) == challenges[code]
    # The last answer stays, since a new leader of the key servers would ask again.
    waiting = answers.get(code, [PENDING])
    return waiting.pop(0) if len(waiting) > 1 else waiting[0]


def log_in(home, *planned):
    login = start(DFS, "login", ADDRESS, "--home", f"{LOCAL}/{home}", stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if planned:
        prompt = login.stdout.readline()
        assert prompt.startswith(f"Open {mock.url}/confirm and enter the code CODE-"), prompt
        answers[f"device-{prompt.split()[-1]}"] = list(planned)
    return login


def refused(login, why):
    said = login.communicate(timeout=90)[0]
    assert login.returncode != 0 and why in said, said
    assert not Path(login.args[-1], "cluster.toml").exists()


ADDRESS = ask("cert status")["address"]
mock = Mock(provider)
issuer = Issuer(mock.url)
dfs("user add alice")
dfs("user subject alice a-17")
dfs(f"user provider {mock.url}")
refused(log_in("no-secret"), "client authentication failed")
Path("secret").write_text(SECRET + "\n")
dfs(f"user provider {mock.url} --client-secret secret")

# A log-in waits 2 s before each poll, so they all run at once.
denied = log_in("denied", PENDING, (400, {"error": "access_denied"}))
alice = log_in("alice", granted("a-17"))
for login, why in [
    (log_in("stranger", granted("stranger")), 'no user is subject "stranger"'),
    (log_in("other-client", granted("a-17", audience="mail")), "InvalidAudience"),
    (log_in("bad-signature", granted("a-17", is_signed=False)), "InvalidSignature"),
]:
    refused(login, why)
write(f"{MOUNT}/file", 7)
Path(MOUNT, "file").chmod(0o644)
said = alice.communicate(timeout=90)[0]
assert alice.returncode == 0 and "You are alice" in said, said
assert Path(mount("of-alice", f"--cluster {LOCAL}/alice/cluster.toml"), "file").read_text() == "x" * 7
RECORD = ("alice", "log-in", "a-17")
until("the audit record", lambda: any(all(it in line for it in RECORD) for line in dfs("audit search").splitlines()))
refused(denied, "access_denied")
mock.check()
