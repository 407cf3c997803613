"""Tries every operation of the description as each kind of caller, and as nobody."""

import fcntl
import os

from cluster import MOUNT, mount, until, write
from served import ADMIN, HOST, PASSPHRASE, REPOSITORIES, ROUTES, Caller, code, member

CALLERS = {"user": member("una"), "viewer": member("vera", "--role watch"), "host": HOST}
CALLERS |= {"operator": member("olga", "--role ops"), "administrator": ADMIN}
REPOSITORY = f"{REPOSITORIES}/one"
for path in ("/v", "/gone"):
    ADMIN.result("volume/create", path=path)
os.chmod(f"{MOUNT}/v", 0o777)
ADMIN.result("acl/set", path="/v", entries=["everyone=all"])
for name in ("file", "secret"):
    write(f"{MOUNT}/v/{name}")
    os.chmod(f"{MOUNT}/v/{name}", 0o666)
for kind, name in [("user", "una"), ("viewer", "vera")]:
    ADMIN.result("volume/create", path=f"/{kind}", owner=name)
    ADMIN.result("policy/set", path=f"/{kind}", trash="1h")
    write(f"{MOUNT}/{kind}/removed")
    os.chown(f"{MOUNT}/{kind}/removed", os.stat(f"{MOUNT}/{kind}").st_uid, -1)
    os.remove(f"{MOUNT}/{kind}/removed")
for name in ("some", "other"):
    ADMIN.result("snapshot/create", path="/v", name=name)
ADMIN.result("backup/init", url=REPOSITORY, passphrase=PASSPHRASE)
fcntl.flock(os.open(f"{mount('locker')}/v/file", os.O_RDONLY), fcntl.LOCK_EX)
MACHINE = until("the machine", lambda: ADMIN.result("machine/list"))[0]["name"]
SESSION = ADMIN.result("session/list")[0]["session"]

# Values with which an operation gets as far as the cluster's check: for required fields, by
# subject, and by route.
USUAL = {"path": "/v", "name": "some", "code": "NODE_DOWN", "for": "1h", "until": "1h", "max_lag": "1h"}
USUAL |= {"url": REPOSITORY, "to": REPOSITORY, "passphrase": PASSPHRASE, "from": "some", "user": "una"}
USUAL |= {"entries": ["everyone=all"], "permissions": "read", "rate": "9", "session": SESSION}
USUAL |= {"id": "1" * 32, "access_key": "1" * 32, "token": "none", "node": "9=127.0.0.1:9"}
SUBJECTS = {"machine": {"names": [MACHINE], "name": "meta-2"}, "node": {"names": ["storage-4"], "name": "storage-4"}}
SUBJECTS |= {"host": {"name": "pc"}, "service": {"name": "robot"}, "cert": {"name": "client-9"}}
SUBJECTS |= {subject: {"path": "/v/file"} for subject in ("acl", "lock", "where", "verify")}
SUBJECTS |= {"chain": {"id": 1}, "conflicts": {"id": 1, "keep": "both"}, "compliance": {"since": "1h"}}
SUBJECTS |= {"backup": {"target": "/restored"}}
SUBJECTS |= {"class": {"class": "hdd", "names": ["storage-1"]}, "tier": {"to": "any", "after": "30d", "rate": "9M"}}
MORE = {
    "host/add": {"uids": ["1000-1999:201000"]},
    "keys/rotate": {"volume": "/v"},
    "node/trust": {"i_know": True},
    "policy/floor": {"write": "ONE"},
    "policy/set": {"read": "QUORUM"},
    "quota/set": {"user": "una", "bytes": "1G"},
    "shred": {"paths": ["/v/secret"]},
    "snapshot/hold": {"name": "some"},
    "snapshot/remove": {"name": "other"},
    "snapshot/restore": {"name": "some", "to": "/copy"},
    "snapshot/schedule": {"keep": "daily=1"},
    "tier/move": {"replicas": True},
    "user/passphrase": {"passphrase": PASSPHRASE},
    "user/subject": {"subject": "some"},
    "volume/remove": {"path": "/gone"},
    "volume/set": {"bytes": "1G"},
    "why": {"last_error": True},
}

wrong, tried = [], 0
for route, methods in sorted(ROUTES.items(), key=lambda it: it[0].endswith(("remove", "evict"))):
    ((method, operation),) = methods.items()
    if route != "login":
        assert code(Caller().call(route)) == code(Caller("dfsapi1.9.a.b").call(route)) == "unauthenticated", route
    if "x-callers" not in operation:
        continue
    required = [it["name"] for it in operation["parameters"] if it.get("required")]
    if method == "post":
        required = operation["requestBody"]["content"]["application/json"]["schema"]["required"]
    admitted = {*operation["x-callers"], "operator"}
    if method == "get" or "user" in admitted:
        admitted.add("viewer")
    # Those who must be refused come first, while there still is something to change.
    for kind in sorted(CALLERS, key=admitted.__contains__):
        values = USUAL | {"as": "una"} | SUBJECTS.get(route.split("/")[0], {})
        fields = {name: values[name] for name in required} | MORE.get(route, {})
        if route in ("token/issue", "s3/token") and kind in ("operator", "administrator"):
            fields["as"] = "una"
        if route in ("policy/set", "trash/empty", "trash/restore") and kind in ("user", "viewer"):
            fields["path"] = f"/{kind}"
        if route == "removal/start":
            fields["path"] = f"/v/of-{kind}"
            os.mkdir(MOUNT + fields["path"])
        answer, tried = CALLERS[kind].call(route, **fields), tried + 1
        is_refused = code(answer) == "forbidden"
        if is_refused == (kind in admitted) or code(answer) in ("internal", "unavailable", "unauthenticated"):
            wrong.append(f"{route} as {kind}: {str(answer.get('error') or answer)[:200]}")
assert not wrong and tried > 600, "\n".join(wrong)
print(f"{tried} calls")
