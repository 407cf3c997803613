"""Clients, raw requests and a runner for the gateway's tests. lib/s3-suite.sh prepares the users."""

import functools
import http.client
import itertools
import json
import os
import stat
import subprocess
import sys
import threading
import time
import traceback
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

import boto3
import botocore
from botocore.auth import S3SigV4Auth, S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

MOUNT = Path(os.environ["M"])
REGION = "us-east-1"
ANONYMOUS = "anonymous"
OK, DENIED, MISSING = "ok", "AccessDenied", "NoSuchKey"
MIB = 1 << 20
# Caches may follow a change of permissions this late.
LAG_SECONDS = 1.5
BLOCK_SETTINGS = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")

os.umask(0o022)
_session, _session_lock = boto3.Session(), threading.Lock()
_bucket_numbers = itertools.count()
_cases = {}
_running = threading.local()


def dfs(*arguments):
    done = subprocess.run(["dfs", *map(str, arguments)], capture_output=True, text=True)
    assert done.returncode == 0, f"dfs {arguments}: {done.stderr}"
    return done.stdout


def add_key(name, user, *options):
    """Makes `client(name)` act as the user."""
    Path(f"{name}.json").write_text(dfs("s3", "key", "add", user, *options, "-o", "json"))


def credentials(user):
    key = json.loads(Path(f"{user}.json").read_text())
    return Credentials(key["access_key"], key["secret_key"])


@functools.cache
def client(user, gateway="ONE", signature="s3v4"):
    """A client that never retries, and can send only to that gateway."""
    endpoint = os.environ[gateway]
    key = Credentials("", "") if user == ANONYMOUS else credentials(user)
    config = Config(
        signature_version=botocore.UNSIGNED if user == ANONYMOUS else signature,
        retries={"total_max_attempts": 1},
        inject_host_prefix=False,
        max_pool_connections=64,
        proxies={},
    )
    with _session_lock:
        s3 = _session.client(
            "s3",
            REGION,
            endpoint_url=endpoint,
            config=config,
            aws_access_key_id=key.access_key,
            aws_secret_access_key=key.secret_key,
        )

    def check_address(request, **_):
        assert request.url.startswith(endpoint + "/"), f"{request.url} is not the gateway"

    s3.meta.events.register("before-send.s3", check_address)
    return s3


def code(call, *arguments, **named):
    """OK, or the code of the call's error."""
    try:
        call(*arguments, **named)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return OK


class Bucket:
    """One caller's view of a bucket. It has boto3's methods, without their `Bucket` argument."""

    def __init__(self, name, user="alice", gateway="ONE"):
        self.name, self.gateway, self.path = name, gateway, MOUNT / name
        self.s3 = client(user, gateway)

    @classmethod
    def new(cls, *keys, user="alice", gateway="ONE", **options):
        """Each object has its own key as its content."""
        bucket = cls(f"bucket-{next(_bucket_numbers)}", user, gateway)
        bucket.create_bucket(**options)
        for key in keys:
            bucket.put(key)
        return bucket

    def __getattr__(self, method):
        return functools.partial(getattr(self.s3, method), Bucket=self.name)

    def by(self, user):
        return Bucket(self.name, user, self.gateway)

    def put(self, key, body=None, **options):
        return self.put_object(Key=key, Body=key.encode() if body is None else body, **options)

    def put_in_parts(self, key, body=None, **options):
        body = key.encode() if body is None else body
        self._upload(key, options, lambda part: self.upload_part(**part, Body=body))

    def copy(self, key, source, **options):
        self.copy_object(Key=key, CopySource=source, **options)

    def copy_in_parts(self, key, source, **options):
        self._upload(key, options, lambda part: self.upload_part_copy(**part, CopySource=source)["CopyPartResult"])

    def _upload(self, key, options, send_part):
        upload = {"Key": key, "UploadId": self.create_multipart_upload(Key=key, **options)["UploadId"]}
        try:
            part = {"PartNumber": 1, "ETag": send_part({**upload, "PartNumber": 1})["ETag"]}
            self.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
        except ClientError:
            self.abort_multipart_upload(**upload)
            raise

    def read(self, key, **options):
        """The content, or the error's code."""
        try:
            return self.get_object(Key=key, **options)["Body"].read()
        except ClientError as error:
            return error.response["Error"]["Code"]

    def keys(self, prefix=""):
        """The keys, or the error's code."""
        try:
            return [entry["Key"] for entry in self.list_objects_v2(Prefix=prefix).get("Contents", [])]
        except ClientError as error:
            return error.response["Error"]["Code"]

    def tags(self, key):
        return {tag["Key"]: tag["Value"] for tag in self.get_object_tagging(Key=key)["TagSet"]}

    def mode(self, key=""):
        return f"{stat.S_IMODE((self.path / key).stat().st_mode):o}"

    def statement(self, user, action, pattern="*"):
        """Allows get, list, put or delete to a user or to `*`."""
        allow = {"Effect": "Allow", "Principal": "*" if user == "*" else {"AWS": f"arn:aws:iam::1:user/{user}"}}
        arn = f"arn:aws:s3:::{self.name}"
        if action != "list":
            return {**allow, "Action": f"s3:{action.title()}Object", "Resource": f"{arn}/{pattern}"}
        condition = {} if pattern == "*" else {"Condition": {"StringLike": {"s3:prefix": pattern}}}
        return {**allow, "Action": "s3:ListBucket", "Resource": arn, **condition}

    def set_policy(self, *statements):
        self.put_bucket_policy(Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))

    def allow(self, *grants):
        """Replaces the policy. Each grant has the arguments of `statement`."""
        self.set_policy(*(self.statement(*grant) for grant in grants))

    def block(self, *settings):
        self.put_public_access_block(PublicAccessBlockConfiguration={it: it in settings for it in BLOCK_SETTINGS})

    def url(self, rest=""):
        return f"{os.environ[self.gateway]}/{self.name}{rest}"

    def tree(self):
        """What the host's mount shows of the bucket: modes, owners, contents and attributes."""
        found = {}
        for path in [self.path, *self.path.rglob("*")]:
            status = path.lstat()
            if path.is_symlink():
                details = os.readlink(path)
            else:
                attributes = {name: os.getxattr(path, name) for name in os.listxattr(path)}
                details = (path.is_file() and path.read_bytes(), attributes)
            found[str(path.relative_to(self.path))] = (status.st_ino, oct(status.st_mode), status.st_uid, details)
        return found

    def changes_since(self, before):
        after = self.tree() if self.path.exists() else {}
        return {name: after.get(name) for name in {*before, *after} if before.get(name) != after.get(name)}


class Response(NamedTuple):
    status: int
    body: bytes
    headers: http.client.HTTPMessage

    @property
    def code(self):
        return OK if self.status < 400 else ElementTree.fromstring(self.body).findtext("Code")


def is_refusal(status):
    return 400 <= status < 500 or status == 501


def begin(method, url, body=None, headers=None):
    """Sends a request as it is, and returns its connection."""
    address = urllib.parse.urlsplit(url).netloc
    connection = http.client.HTTPConnection(address, timeout=30)
    encoded = {name: str(value).encode() for name, value in (headers or {}).items()}
    try:
        connection.request(method, url.partition(address)[2], body, encoded)
    except (BrokenPipeError, ConnectionResetError):
        pass  # A refusal can arrive before the body is out.
    return connection


def finish(connection):
    try:
        response = connection.getresponse()
        return Response(response.status, response.read(), response.headers)
    finally:
        connection.close()


def send(method, url, body=None, headers=None):
    return finish(begin(method, url, body, headers))


def send_signed(method, url, body=b"", headers=None):
    request = AWSRequest(method, url, headers, body)
    S3SigV4Auth(credentials("alice"), "s3", REGION).add_auth(request)
    return send(method, url, body, request.headers)


def presign(method, url, query=None, user="alice"):
    request = AWSRequest(method, url, params=query)
    S3SigV4QueryAuth(credentials(user), "s3", REGION).add_auth(request)
    return request.url


def together(work, items):
    with ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(work, items))


def settle():
    time.sleep(LAG_SECONDS)


def _lines(frames):
    return [frame.lineno for frame in frames if Path(frame.filename).name == Path(sys.argv[0]).name]


def expect(got, wanted, about=""):
    """Records a difference, and lets the case go on."""
    if got != wanted:
        lines = _lines(traceback.extract_stack())
        _running.failures.append(f"lines {lines}: {about!s:.200} got {got!r:.400}, wanted {wanted!r:.400}")


def expect_refusal(response, about=""):
    if not is_refusal(response.status):
        expect(response[:2], "a refusal", about)


def case(test, name=None):
    _cases[name or test.__name__] = test
    return test


def _passes(name):
    _running.failures, began = [], time.monotonic()
    try:
        _cases[name]()
    except Exception as error:
        lines = _lines(traceback.extract_tb(error.__traceback__))
        _running.failures.append(f"lines {lines}: {type(error).__name__}: {error}")
    verdict = f"{'FAILED' if _running.failures else 'ok'} {name} ({time.monotonic() - began:.1f} s)"
    sys.stdout.write("\n    ".join([verdict, *_running.failures]) + "\n")
    return not _running.failures


def run(*, afterwards=()):
    """Runs the cases side by side, and then `afterwards` one by one. `$CASE` selects by name."""
    shared = [name for name in _cases if os.environ.get("CASE", "") in name]
    with ThreadPoolExecutor(6) as pool:
        results = list(pool.map(_passes, shared))
    results += [_passes(case(test).__name__) for test in afterwards if os.environ.get("CASE", "") in test.__name__]
    print(f"{sum(results)} of {len(results)} cases passed")
    sys.exit(0 if results and all(results) else 1)
