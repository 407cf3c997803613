"""Users log in at a console with TLS, and see and do what their roles allow."""

import html
import os
import re
import ssl
import subprocess
import urllib.error
import urllib.parse
import urllib.request

from cluster import DFS, MOUNT, ask, dfs, start, until, write

request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out chain -subj /CN=console"
subprocess.run(["openssl", *request.split(), "-addext", "subjectAltName=IP:127.0.0.1"], check=True, capture_output=True)
for name, role in [("olga", "ops"), ("vera", "watch"), ("ulla", "other")]:
    dfs(f"role add {role}")
    dfs(f"user add {name} --role {role}")
    subprocess.run([DFS, "user", "passphrase", name], input=f"the passphrase of {name}", text=True, check=True)
options = "--listen 127.0.0.1:0 --tls-cert chain --tls-key key --operators ops --viewers watch --repositories safe"
console = start(DFS, "console", *options.split(), stdout=subprocess.PIPE)
BASE = console.stdout.readline().split()[-1].split("/?")[0]


class Browser:
    def __init__(self, user, passphrase=None):
        https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile="chain"))
        self.opener = urllib.request.build_opener(https, urllib.request.HTTPCookieProcessor())
        self.status, self.page = self.fetch("login", user=user, passphrase=passphrase or f"the passphrase of {user}")
        self.token = "".join(re.findall(r'name="token" value="(\w+)"', self.fetch("access?path=/")[1])[:1])

    def fetch(self, page, **form):
        try:
            answer = self.opener.open(f"{BASE}/{page}", urllib.parse.urlencode(form).encode() or None)
        except urllib.error.HTTPError as error:
            answer = error
        return answer.status, answer.read().decode()

    def press(self, page, label, **values):
        """Returns the page's notice."""
        command = re.search(f'name="command" value="([^"]*)"[^>]*>{label}<', self.fetch(page)[1])[1]
        answer = self.fetch(page, token=self.token, command=html.unescape(command), **values)[1]
        return html.unescape(re.search(r'id="notice"[^>]*>([^<]*)', answer)[1])


assert BASE.startswith("https://") and Browser("olga", "a wrong passphrase").status == 401
olga, vera, ulla = Browser("olga"), Browser("vera"), Browser("ulla")

# Names stay text, in pages and in commands.
NAME = "/-a <img src=x> 'b' $(c)"
assert "Done" in olga.press("volumes", "Create a volume", path=NAME, bytes="1M", owner="ulla")
write(f"{MOUNT}{NAME}/file", 1_000_000)
page = until("the usage", lambda: "95 %" in (page := vera.fetch("volumes")[1]) and page)
assert "<img src=x>" not in page and '<progress class="bad"' in page
assert "hyphen" in olga.press("users", "Add a user", name="--help")
assert "Done" in olga.press("snapshots", "Take a snapshot", path=NAME, name="first")
assert [it["volume_path"] for it in ask("snapshot list")["snapshots"]] == [NAME]

assert "snapshot" in dfs("audit search --user olga")
repository = {"to": os.path.abspath("safe"), "passphrase": "never to be shown"}
for label in ("Make a repository", "Back up"):
    notice = olga.press("backups", label, path=NAME, **repository)
    assert "Done" in notice and "never to be" not in notice, notice
machine = ask("machine list")[0]["name"]
assert "token: dfs1." in olga.press("nodes", "Add machines", count="2")
assert "Done" in olga.press("nodes", "Maintain machine", name=machine)
assert ask("machine list")[0]["duties"] == ["maintenance"]
assert "Done" in olga.press("nodes", "Machine is back", name=machine)
assert "fewer than three" in olga.press("nodes", "Drain machine", name=machine)
assert "several servers" in olga.press("nodes", "Replace", name=machine)

for page in ("volumes", "users", "nodes", "access?path=/"):
    assert 'name="command"' not in vera.fetch(page)[1]
    assert vera.fetch(page, token=olga.token, command="user disable ulla")[0] == 403
assert ulla.fetch("overview")[0] == ulla.fetch("users/live")[0] == 403
assert ulla.fetch("access", token=ulla.token, command="user disable olga")[0] == 400

# A user's commands run with the user's own credentials.
os.mkdir(f"{MOUNT}/shared")
dfs(f"acl set {MOUNT}/shared user:ulla=all")
assert "Failed" in ulla.press("access?path=/", "Set the list", path="/", entries="everyone=all")
assert "Done" in ulla.press(
    "access?path=/shared", "Set the list", path="/shared", entries="user:ulla=all role:watch=read"
)
assert "set-access" in dfs("audit search --user ulla")
assert "grants the role watch read" in olga.fetch("access?path=/shared&user=vera")[1]

dfs("user set olga --role watch")
until("the loss of a role", lambda: 'name="command"' not in olga.fetch("users")[1])
dfs("user disable vera")
until("the end of a log-in", lambda: vera.fetch("overview")[0] == 401)
assert ulla.fetch("logout", now="yes")[0] == ulla.fetch("access")[0] == 401
until("the history", lambda: ask("history")["levels"][0]["requests"] > 0)
console.terminate()
until("the console's sessions end", lambda: len(ask("session list")) == 1)
