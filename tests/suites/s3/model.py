"""Random calls through two gateways and two users' mounts, compared with the model in rules.py.

alice and bob own a bucket each. carol and the anonymous caller are strangers, without mounts.
`SEEDS="7 8" STEPS=5000` runs other histories. A seed gives the same calls every time.

Each round changes the permissions of directories, waits for the caches, and then works on objects.
A step that the documented rules leave open is skipped, or accepts each answer that they allow.
"""

import collections
import functools
import json
import os
import random
from pathlib import Path
from urllib.parse import urlencode

from botocore.exceptions import ClientError
from harness import ANONYMOUS, BLOCK_SETTINGS, DENIED, MISSING, MOUNT, OK, Bucket, case, dfs, expect, run, settle
from rules import BucketModel, Node, R, W, above

SEEDS = [int(seed) for seed in os.environ.get("SEEDS", "1 2 3 4 5 6").replace(",", " ").split()]
STEPS = int(os.environ.get("STEPS", 300))
ROUND_STEPS = 100
OWNERS = ["alice", "bob"]
USERS = [*OWNERS, "carol"]
DIRECTORIES = ["", "a/", "a/c/", "b/"]
# `ax` begins like the directory `a/`, whose grants must not reach it.
KEYS = [directory + name for directory in DIRECTORIES for name in ("ax", "y")]
ACLS = ["private", "public-read", "authenticated-read"]
S3_STEPS = {"put": 5, "multipart": 2, "copy": 3, "get": 8, "list": 3, "delete": 3, "object_acl": 2}
MOUNT_STEPS = {"write": 2, "append": 2, "read": 4, "rename": 2, "unlink": 1, "mkdir": 3, "chmod": 2}
BUCKET_STEPS = {"policy": 4, "bucket_acl": 1, "block": 1}
NAMES = {user["uid"]: user["name"] for user in json.loads(dfs("user", "list", "-o", "json"))}
OUTCOMES = []


def verdict(is_allowed):
    return {OK} if is_allowed else {DENIED}


class History:
    """Each step takes the caller and the model of a bucket. It predicts, calls, and updates the model."""

    def __init__(self, seed):
        self.seed, self.random, self.log = seed, random.Random(seed), []
        self.buckets = [BucketModel(Bucket.new(user=owner).name, owner) for owner in OWNERS]
        # Files whose permissions have changed since the last wait. Mounts may not know yet.
        self.unsettled = set()
        self.step = self.result = None

    def run(self):
        try:
            for _ in range(0, STEPS, ROUND_STEPS):
                self.play_round()
        except Exception as error:
            history = "\n".join(self.log)
            raise AssertionError(f"SEEDS={self.seed}: {error!r}\n{history}\n{self.describe()}") from error

    def describe(self):
        lines = []
        for bucket in self.buckets:
            lines.append(f"{bucket.name}: policy {bucket.policy}, block {bucket.block}")
            lines += [f"  /{path} {node.mode:o} {node}" for path, node in sorted(bucket.nodes.items())]
        return "\n".join(lines)

    def play_round(self):
        # S3 calls see new grants at once, so these need no wait.
        for _ in range(5):
            self.take(BUCKET_STEPS, 1)
            self.take(S3_STEPS, ROUND_STEPS // 20)
        for bucket in self.buckets:
            self.change_directories(bucket)
        settle()
        self.unsettled.clear()
        self.take({**S3_STEPS, **MOUNT_STEPS}, ROUND_STEPS * 7 // 10)
        for bucket in self.buckets:
            self.compare_trees(bucket)

    def take(self, steps, count):
        for name in self.random.choices(list(steps), list(steps.values()), k=count):
            bucket = self.random.choice(self.buckets)
            callers = OWNERS if name in MOUNT_STEPS else [*OWNERS, *USERS, ANONYMOUS]
            owners_share = 18 if name in BUCKET_STEPS else 2 * (name in ("put", "multipart", "copy"))
            user = self.random.choice(callers + [bucket.owner] * owners_share)
            self.step = (name, user, bucket.name)
            getattr(self, name)(user, bucket)

    def attempt(self, predicted, call, *arguments, **named):
        """Makes the call, and returns whether it succeeded. Its value is in `self.result`."""
        try:
            self.result, outcome = call(*arguments, **named), OK
        except ClientError as error:
            outcome = error.response["Error"]["Code"]
        except OSError as error:
            outcome = {PermissionError: DENIED, FileNotFoundError: MISSING}.get(type(error), repr(error))
        self.log.append(" ".join(map(str, [*self.step, *arguments, named or "", "->", outcome])))
        assert outcome in predicted, f"{self.log[-1]}, but the model says {sorted(predicted)}"
        OUTCOMES.append((self.step[0], outcome))
        return outcome == OK

    def compare(self, got, wanted):
        assert got == wanted, f"after {self.log[-1]}: {got}, but the model has {wanted}"

    def compare_trees(self, bucket):
        top, found = MOUNT / bucket.name, set()
        for path in [top, *top.rglob("*")]:
            key = f"{path}{'/' if path.is_dir() else ''}".removeprefix(f"{top}/")
            if not key.startswith(".dfs-uploads-"):
                status, content = path.stat(), None if path.is_dir() else path.read_bytes()
                found.add((key, NAMES[status.st_uid], oct(status.st_mode & 0o707), content))
        wanted = {(key, node.owner, oct(node.mode & 0o707), node.content) for key, node in bucket.nodes.items()}
        self.compare((bucket.name, found - wanted), (bucket.name, wanted - found))

    def s3(self, user, bucket):
        return Bucket(bucket.name, user, self.random.choice(["ONE", "TWO"]))

    def pick(self, bucket):
        """A key that probably exists."""
        return self.random.choice(bucket.files() * 8 + KEYS)

    def new_content(self):
        """It is inline, staged after the gateway has received it, or streamed."""
        return (b"<%d>" % len(self.log)).ljust(self.random.choice([0, 2_000, 5_000]), b".")

    def count_grant(self, is_ordinary):
        if not is_ordinary:
            OUTCOMES.append((ANONYMOUS if self.step[1] == ANONYMOUS else self.step[0], "by a grant"))

    # Permissions of buckets and directories

    def policy(self, user, bucket):
        grants = []
        for _ in range(self.random.choice([0, 3, 6, 9, 12])):
            name = self.random.choice(["*", *(it for it in USERS if it != bucket.owner)])
            action = self.random.choice(["get", "get", "list"] if name == "*" else ["get", "list", "put", "delete"])
            exact = [self.pick(bucket)] if action == "get" else []
            grants.append((name, action, self.random.choice(["*", "*", "*", "a/*", "a/c/*", "b/*", *exact])))
        is_blocked = "BlockPublicPolicy" in bucket.block and any(name == "*" for name, _, _ in grants)
        s3 = self.s3(user, bucket)
        call = s3.allow if grants else s3.delete_bucket_policy
        if self.attempt(verdict(user == bucket.owner and not is_blocked), call, *grants):
            bucket.policy = grants

    def bucket_acl(self, user, bucket):
        acl = self.random.choice(ACLS)
        may = user == bucket.owner and (acl == "private" or "BlockPublicAcls" not in bucket.block)
        if self.attempt(verdict(may), self.s3(user, bucket).put_bucket_acl, ACL=acl):
            bucket.nodes[""].set_canned_acl(acl)

    def block(self, user, bucket):
        settings = self.random.sample(BLOCK_SETTINGS, self.random.choice([0, 1, 1, 2]))
        if self.attempt(verdict(user == bucket.owner), self.s3(user, bucket).block, *settings):
            bucket.block = settings

    def change_directories(self, bucket):
        for path in (it for it in DIRECTORIES if it in bucket.nodes):
            node, choice = bucket.nodes[path], self.random.random()
            if choice < 0.5:
                node.mode = self.random.choice([0o700, 0o755, 0o777] + ([0o755] if path else [0o700]))
                self.step = ("chmod by the host", f"{node.mode:o}")
                self.attempt({OK}, functools.partial(Path.chmod, mode=node.mode), MOUNT / bucket.name / path)
            elif choice < 0.6:
                named = {user: self.random.choice(["all", "read", "none"]) for user in self.random.sample(USERS, 2)}
                node.access_list, node.canned_acl = {**named, bucket.owner: "all"}, None
                if not path:
                    bucket.policy, bucket.is_passable = [], False
                entries = [f"user:{user}={entry}" for user, entry in node.access_list.items()]
                self.step = ("dfs",)
                self.attempt({OK}, dfs, "acl", "set", MOUNT / bucket.name / path, *entries)

    # Objects

    def predict_acl(self, user, bucket, key, acl):
        """For a caller who may write the key. `None` if the rules leave it open."""
        if not acl:
            return {OK}
        if bucket.owner_after_put(user, key, acl) != user:
            return {DENIED}
        if acl == "private":
            return {OK} if key not in bucket.nodes or bucket.ordinary(user, key, W) else None
        if "BlockPublicAcls" in bucket.block:
            return {DENIED}
        if any(map(bucket.is_closed, bucket.directories_to(key)[1:])):
            return {DENIED, "InvalidRequest"}
        return {OK} if user == bucket.owner else None

    def predict_put(self, user, bucket, key, acl):
        return self.predict_acl(user, bucket, key, acl) if bucket.may_put(user, key) else {DENIED}

    def predict_upload(self, user, bucket, key, acl):
        if bucket.ordinary(user, "", W) or bucket.granted(user, "put", key):
            return self.predict_put(user, bucket, key, acl)
        return None if bucket.may_put(user, key) else {DENIED}

    def predict_get(self, user, bucket, key):
        if key in bucket.nodes:
            return verdict(bucket.may_get(user, key))
        if bucket.ordinary(user, key, R):
            return {MISSING}
        return {MISSING, DENIED} if bucket.grants(user) else {DENIED}

    def store(self, user, bucket, key, acl, values):
        self.count_grant(bucket.may_change_name(user, key))
        node = bucket.create(user, key, acl)
        if acl or node.canned_acl:
            self.unsettled.add((bucket, key))
        node.content, node.metadata, node.tags = values
        node.canned_acl = None
        node.set_canned_acl(acl)
        bucket.is_passable |= bool(node.canned_acl) and user == bucket.owner

    def send_object(self, user, bucket, predict, call):
        key, acl = self.random.choice(KEYS), self.random.choice([None] * 7 + ACLS)
        content, labels = self.new_content(), {"step": str(len(self.log))}
        options = {"Metadata": labels, "Tagging": urlencode(labels), **({"ACL": acl} if acl else {})}
        predicted = predict(user, bucket, key, acl)
        if predicted and self.attempt(predicted, call, key, content, **options):
            self.store(user, bucket, key, acl, (content, labels, labels))

    def put(self, user, bucket):
        self.send_object(user, bucket, self.predict_put, self.s3(user, bucket).put)

    def multipart(self, user, bucket):
        self.send_object(user, bucket, self.predict_upload, self.s3(user, bucket).put_in_parts)

    def copy(self, user, bucket):
        origin = self.random.choice(self.buckets)
        source, key = self.pick(origin), self.random.choice(KEYS)
        if source not in origin.nodes or (origin, source) == (bucket, key):
            return
        shared = above(key) if origin is bucket else []
        is_closed = any(origin.is_closed(path) for path in [*above(source), source] if path not in shared)
        # Left open: a list that governs both files, and a private file in a private bucket.
        if not is_closed and origin.list_holder(source) is not None:
            return
        if bucket.is_private_to(user) and (origin.is_closed(source) or origin.list_holder(source) is not None):
            return
        acl = "private" if is_closed and not bucket.is_private_to(user) else None
        s3, node = self.s3(user, bucket), origin.nodes[source]
        whole = (self.predict_put, s3.copy, (node.content, node.metadata, node.tags))
        in_parts = (self.predict_upload, s3.copy_in_parts, (node.content, {}, {}))
        predict, call, values = self.random.choice([whole, whole, in_parts])
        self.step += (call.__name__,)
        predicted = predict(user, bucket, key, acl) if origin.may_get(user, source) else {DENIED}
        if predicted and self.attempt(predicted, call, key, f"{origin.name}/{source}"):
            self.store(user, bucket, key, acl, values)

    def object_acl(self, user, bucket):
        key, acl = self.pick(bucket), self.random.choice(ACLS)
        node = bucket.nodes.get(key)
        if not node or (node.owner == user and not bucket.ordinary(user, key, W)):
            return
        predicted = self.predict_acl(user, bucket, key, acl)
        if predicted and self.attempt(predicted, self.s3(user, bucket).put_object_acl, Key=key, ACL=acl):
            node.set_canned_acl(acl)
            bucket.is_passable |= bool(node.canned_acl) and user == bucket.owner
            self.unsettled.add((bucket, key))

    def get(self, user, bucket):
        key, s3 = self.pick(bucket), self.s3(user, bucket)
        if self.attempt(self.predict_get(user, bucket, key), s3.get_object, Key=key):
            node = bucket.nodes[key]
            self.compare((self.result["Body"].read(), self.result["Metadata"]), (node.content, node.metadata))
            self.count_grant(bucket.ordinary(user, key, R))
            if bucket.ordinary(user, key, R):
                self.compare(s3.tags(key), node.tags)

    def list(self, user, bucket):
        prefix = self.random.choice([it for it in DIRECTORIES if it in bucket.nodes])
        if self.attempt(verdict(bucket.may_list(user, prefix)), self.s3(user, bucket).list_objects_v2, Prefix=prefix):
            keys = [key for key in bucket.files() if key.startswith(prefix) and bucket.may_list(user, above(key)[-1])]
            listed = [(entry["Key"], entry["Size"]) for entry in self.result.get("Contents", [])]
            # A listing by a grant may leave out a closed file.
            keys = [
                it for it in keys if it in dict(listed) or bucket.is_open_to(user, it) or bucket.ordinary(user, it, 0)
            ]
            self.compare(listed, [(key, len(bucket.nodes[key].content)) for key in keys])
            self.count_grant(bucket.ordinary(user, prefix, R))

    def delete(self, user, bucket):
        key, s3 = self.pick(bucket), self.s3(user, bucket)
        if key not in bucket.nodes or not self.attempt(
            verdict(bucket.may_delete(user, key)), s3.delete_object, Key=key
        ):
            return
        self.count_grant(bucket.may_change_name(user, key))
        del bucket.nodes[key]
        for directory in filter(bucket.is_prunable, reversed(above(key))):
            is_callers = all(bucket.nodes[path].owner == user for path in [*above(directory), directory])
            if is_callers or not (MOUNT / bucket.name / directory).exists():
                del bucket.nodes[directory]

    # Users' mounts

    def pick_on_mount(self, user, bucket, candidates):
        """Yields one key with its path, unless no candidate is settled and has its directory."""
        keys = [key for key in candidates if (bucket, key) not in self.unsettled and above(key)[-1] in bucket.nodes]
        if keys:
            key = self.random.choice(keys)
            yield key, Path(user, bucket.name, key)

    def write(self, user, bucket, open_mode="wb"):
        def call(path, content):
            with path.open(open_mode) as file:
                file.write(content)

        for key, path in self.pick_on_mount(user, bucket, KEYS):
            old, gets = bucket.nodes.get(key), bucket.granted(user, "get", key)
            may = bucket.may_put(user, key)
            if old:
                may = bucket.ordinary(user, key, W) or (may and (gets or old.owner == user))
            content = self.new_content()
            if self.attempt(verdict(may), call, path, content):
                node = bucket.create(user, key)
                node.owner = node.owner if old or gets else user
                node.content, node.metadata = (node.content if open_mode == "ab" else b"") + content, {}

    def append(self, user, bucket):
        self.write(user, bucket, "ab")

    def read(self, user, bucket):
        for key, path in self.pick_on_mount(user, bucket, bucket.files() * 4 + KEYS):
            if self.attempt(self.predict_get(user, bucket, key), Path.read_bytes, path):
                self.compare(self.result, bucket.nodes[key].content)
                self.count_grant(bucket.ordinary(user, key, R))

    def rename(self, user, bucket):
        for key, path in self.pick_on_mount(user, bucket, bucket.files()):
            # A file keeps its list when it moves, and the model knows only those of directories.
            targets = [it for it in KEYS if it != key and bucket.list_holder(it) == bucket.list_holder(key)]
            for target, new_path in self.pick_on_mount(user, bucket, targets):
                may = bucket.may_change_name(user, key) and bucket.may_change_name(user, target)
                is_left_open = not may and bucket.may_delete(user, key) and bucket.may_put(user, target)
                if not is_left_open and self.attempt(verdict(may), os.rename, path, new_path):
                    bucket.nodes[target] = bucket.nodes.pop(key)
                    self.unsettled.add((bucket, target))

    def unlink(self, user, bucket):
        for key, path in self.pick_on_mount(user, bucket, bucket.files()):
            if self.attempt(verdict(bucket.may_delete(user, key)), os.unlink, path):
                del bucket.nodes[key]

    def mkdir(self, user, bucket):
        for key, path in self.pick_on_mount(user, bucket, [it for it in DIRECTORIES if it not in bucket.nodes]):
            may = any(bucket.may_put(user, below) for below in DIRECTORIES if below.startswith(key))
            if self.attempt(verdict(may), os.mkdir, path):
                bucket.nodes[key] = Node(bucket.owner_of_new(user, key), 0o755)

    def chmod(self, user, bucket):
        for key, path in self.pick_on_mount(user, bucket, bucket.files()):
            node, mode = bucket.nodes[key], self.random.choice([0o600, 0o644, 0o644, 0o666])
            may = node.owner == user and bucket.ordinary(user, key, W)
            is_left_open = not may and node.owner == user and bucket.grants(user)
            self.step += (f"{mode:o}",)
            if not is_left_open and self.attempt(verdict(may), functools.partial(os.chmod, mode=mode), path):
                node.mode = mode
                self.unsettled.add((bucket, key))


def every_outcome_occurred():
    counts = collections.Counter(OUTCOMES)
    print(
        f"{len(OUTCOMES)} outcomes:", ", ".join(f"{' '.join(kind)} {count}" for kind, count in sorted(counts.items()))
    )
    wanted = [(step, outcome) for step in [*S3_STEPS, *MOUNT_STEPS, "policy"] for outcome in (OK, DENIED)]
    wanted += [(step, "by a grant") for step in ("put", "get", "list", "delete", "read", ANONYMOUS)]
    wanted += [("get", MISSING), ("read", MISSING), ("bucket_acl", OK), ("block", OK), ("dfs", OK)]
    # Runs that are shorter than the gate's cannot have everything.
    if len(SEEDS) * STEPS >= 1800:
        expect([kind for kind in wanted if counts[kind] < 2], [], "too rare:")


if __name__ == "__main__":
    for seed in SEEDS:
        case(History(seed).run, f"seed {seed}")
    run(afterwards=[every_outcome_occurred])
