#!/usr/bin/env bash
# More users than a gateway has sessions work at once, each with its own rights, and an identity
# provider's tokens are accepted as they are.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

gateway ONE --behind-tls; dfs s3 limit set unlimited > /dev/null
{ echo name; seq -f 'u%g' 300; } | dfs user import - > /dev/null
dfs user subject bob b-17 > /dev/null
for name in open read; do mkdir -m 1777 "$M/$name"; dfs volume create "$M/$name" > /dev/null; done
PYTHONPATH=$SCRIPTS/../mocks PYTHONDONTWRITEBYTECODE=1 boto <<'END'
import urllib.error
from issuer import Issuer
from loopback import Mock

def run(*words): return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout
def call(token, method, key, body=None, bucket="open"):
    request = urllib.request.Request(f"{os.environ['ONE']}/{bucket}/{key}", body, {"Authorization": f"Bearer {token}"}, method=method)
    try:
        with urllib.request.urlopen(request) as answer: return answer.status, answer.read()
    except urllib.error.HTTPError as error: return error.code, None

mock = Mock(lambda request: (200, issuer.pages[request.path]))
issuer = Issuer(mock.url)
run("dfs", "user", "provider", mock.url)
names = [f"u{number}" for number in range(1, 301)]
tokens = {name: issuer.token(f"of-{name}", preferred_username=name) for name in names}
same(call(issuer.token("b-17"), "PUT", "bob", b"x")[0], 200)
same(call(issuer.token("of-u1", seconds=99, preferred_username="u1"), "PUT", "early", b"x")[0], 403)
run("dfs", "user", "provider", mock.url, "--user-claim", "preferred_username")
for bad in (issuer.token("other", preferred_username="bob"), issuer.token("other", preferred_username="stranger"),
            issuer.token("of-u1", is_signed=False, preferred_username="u1"), issuer.token("b-17", audience="mail")):
    assert call(bad, "GET", "bob")[0] in (400, 401, 403)

def content(name): return name.encode() * (40_000 if name.endswith("0") else 1)
def each(work):
    with concurrent.futures.ThreadPoolExecutor(16) as pool: return set(pool.map(work, names))
same(each(lambda name: call(tokens[name], "PUT", name, content(name))[0]), {200})
uids = {user["name"]: user["uid"] for user in json.loads(run("dfs", "user", "list", "-o", "json"))}
for name in names:
    same(os.stat(f"{M}/open/{name}").st_uid, uids[name])
    os.chmod(f"{M}/open/{name}", 0o600)
same(each(lambda name: call(tokens[name], "GET", name) == (200, content(name))), {True})
def neighbour(name): return names[names.index(name) - 1]
same(each(lambda name: call(tokens[name], "GET", neighbour(name))[0]), {403})
same(each(lambda name: call(tokens[name], "PUT", neighbour(name), b"x")[0]), {403})
same(each(lambda name: open(f"{M}/open/{name}", "rb").read() == content(name)), {True})
assert len(json.loads(run("dfs", "session", "list", "-o", "json"))) < 10

# A mount's small files are read without an open, unless blocks are missing on their own chain.
subprocess.run(["bash", "-ec", """head -c 5000 /dev/urandom > whole; head -c 65536 /dev/urandom > largest
    cp whole cut; truncate -s 10 cut; truncate -s 9000 cut; dd if=whole of=hole bs=5000 seek=3 status=none
    head -c 2M /dev/urandom > base; cp base clone; truncate -s 9000 clone"""], cwd=f"{M}/open", check=True, umask=0o022)
with open(f"{M}/open/unflushed", "wb", buffering=0) as file:
    os.chmod(file.name, 0o644)
    for number, key in enumerate(["whole", "largest", "cut", "hole", "clone", "unflushed", "unflushed"]):
        os.pwrite(file.fileno(), bytes([number]) * 5000, 0)
        same(call(tokens[f"u{100 + number}"], "GET", key), (200, open(f"{M}/open/{key}", "rb").read()))

# From the answer on, each download has one record: of a large file, an inline one, and a mount's.
open(f"{M}/open/u23", "ab").write(b"more")
run("dfs", "volume", "set", f"{M}/open", "--record-opens", "true")
for name in ("u20", "u21", "u23"):
    same([call(tokens[name], method, name)[0] for method in ("GET", "HEAD", "GET")], [200] * 3)
    same(call(tokens[name], "GET", "u22")[0], 403)
    lines = [line.split() for line in run("dfs", "audit", "search", "--user", name).splitlines() if "REFUSED" not in line]
    same([line[3] for line in lines if line[2:3] == ["open"]], [f"/open/{name}"] * 2)

# The gateway remembers both tokens.
run("dfs", "user", "disable", "u7"); run("dfs", "user", "remove", "u10")
same([call(tokens[name], "GET", name)[0] for name in ("u7", "u10", "u8")], [403, 403, 200])
same(call(tokens["u7"], "PUT", "late", b"x")[0], 403)
run("dfs", "user", "enable", "u7")
same(call(tokens["u7"], "GET", "u7")[0], 200)

# Keys that the gateway has fetched for a large file also open a small one.
for name, size in (("large", 1 << 20), ("small", 9000)):
    open(f"{M}/read/{name}", "wb").write(bytes(size))
    os.chmod(f"{M}/read/{name}", 0o644)
same(call(tokens["u9"], "GET", "large", bucket="read"), (200, bytes(1 << 20)))
for number in "123": run("dfs", "dev", "kill", f"keys-{number}", "--data", os.environ["D"])
same(call(tokens["u9"], "GET", "small", bucket="read"), (200, bytes(9000)))
for number in "123": run("dfs", "dev", "start", f"keys-{number}", "--data", os.environ["D"])
mock.check()
END
soon says u299 dfs audit search --user u299
