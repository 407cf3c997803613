"""An unusual request has its full meaning, or is refused before it changes anything."""

import base64
import contextlib
import email.header
import hashlib
import os
import subprocess
import time
import zlib
from xml.etree import ElementTree

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from harness import (
    DENIED,
    MIB,
    MISSING,
    OK,
    REGION,
    Bucket,
    add_key,
    begin,
    case,
    code,
    credentials,
    dfs,
    expect,
    expect_refusal,
    finish,
    presign,
    run,
    send,
    send_signed,
    settle,
    together,
)

CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/"


def digest(algorithm, body):
    raw = zlib.crc32(body).to_bytes(4, "big") if algorithm == "crc32" else hashlib.new(algorithm, body).digest()
    return base64.b64encode(raw).decode()


def send_xml(method, url, text):
    return send_signed(method, url, text.encode(), {"Content-MD5": digest("md5", text.encode())})


@contextlib.contextmanager
def unchanged(bucket, about=""):
    before = bucket.tree()
    yield bucket
    expect(bucket.changes_since(before), {}, about)


def overwrite_in_place(path):
    """Keeps the length and the times, so that only the content shows the change."""
    before = path.stat()
    with path.open("r+b") as file:
        file.write(b"?" * before.st_size)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


# The rate comes first, because its cases mostly wait.


def limited_link(user, rate):
    dfs("user", "add", user)
    add_key(user, user)
    dfs("s3", "limit", "set", rate, "--burst", 1, "--user", user)
    settle()
    return presign("GET", Bucket.new("file").url("/file"), user=user)


@case
def waiting_for_the_rate_is_bounded():
    link, began = limited_link("flooder", 1), time.monotonic()
    codes = together(lambda _: send("GET", link).code, range(40))
    seconds = time.monotonic() - began
    expect(set(codes), {OK, "SlowDown"})
    expect(5 <= codes.count(OK) <= seconds + 3 and seconds < 20, True, f"{codes.count(OK)} in {seconds} s:")


@case
def requests_over_the_rate_wait():
    link, began = limited_link("hasty", 10), time.monotonic()
    expect(set(together(lambda _: send("GET", link).code, range(30))), {OK})
    expect(time.monotonic() - began > 2, True, "the rate holds:")


# Unknown operations


@case
def unknown_subresources_are_refused():
    queries = ["renameObject", "encryption", "annotation&annotationName=n", "partNumber=1", "uploads", "policy"]
    for method in "PUT", "DELETE":
        for query in [*queries, "attributes", "retention", "notYetInvented"]:
            with unchanged(Bucket.new("file"), (method, query)) as bucket:
                expect_refusal(send_signed(method, bucket.url(f"/file?{query}")), (method, query))
    for query in "metadataConfiguration", "acl", "versioning", "notYetInvented":
        with unchanged(Bucket.new(), query) as bucket:
            expect_refusal(send_signed("DELETE", bucket.url(f"?{query}")), query)
        absent = Bucket(f"absent-{query.lower()}")
        expect_refusal(send_signed("PUT", absent.url(f"?{query}")), query)
        expect(absent.path.exists(), False, query)


@case
def harmless_parameters_are_accepted():
    bucket = Bucket.new()
    expect(send_signed("PUT", bucket.url("/file?x-id=PutObject"), b"new").code, OK)
    expect(send_signed("GET", bucket.url("/file?v=3&x-id=GetObject")).body, b"new")


# Closed prefixes


@case
def closed_prefixes_outlive_their_objects():
    bucket = Bucket.new("listed/old", "mode/old", "batch/deep/old", "open/deep/old")
    dfs("acl", "set", bucket.path / "listed", "user:alice=read,write,delete")
    for name in "mode", "batch":
        (bucket.path / name).chmod(0o700)
    for name in "plain", "emptied", "marked":
        (bucket.path / name).mkdir(0o700)
        os.chown(bucket.path / name, bucket.path.stat().st_uid, -1)
        bucket.put(f"{name}/old")
    settle()
    bucket.put("marked/", b"")
    for key in "listed/old", "mode/old", "plain/old", "emptied/old", "emptied/", "marked/", "marked/old":
        bucket.delete_object(Key=key)
    bucket.delete_objects(Delete={"Objects": [{"Key": "batch/deep/old"}, {"Key": "open/deep/old"}]})
    expect((bucket.path / "open").exists(), False)
    for name in "listed", "mode", "batch", "plain", "emptied", "marked":
        bucket.put(f"{name}/new")
        expect(bucket.by("bob").read(f"{name}/new"), DENIED)


@case
def empty_closed_prefixes_do_not_keep_a_bucket():
    bucket = Bucket.new("above/closed/file")
    (bucket.path / "above/closed").chmod(0o700)
    bucket.delete_object(Key="above/closed/file")
    expect(code(bucket.delete_bucket), OK)


# Headers in the query of a presigned URL


@case
def presigned_parameters_act_as_headers():
    bucket = Bucket.new("source", "target")
    expect(send("PUT", presign("PUT", bucket.url("/target"), {"x-amz-copy-source": f"{bucket.name}/source"})).code, OK)
    expect(bucket.read("target"), b"source")
    query = {"X-Amz-Meta-Owner": "4 +2", "x-amz-tagging": "a=b&c=d", "x-amz-acl": "private"}
    expect(send("PUT", presign("PUT", bucket.url("/new"), query), b"x").code, OK)
    expect(bucket.head_object(Key="new")["Metadata"], {"owner": "4 +2"})
    expect((bucket.tags("new"), bucket.mode("new")), ({"a": "b", "c": "d"}, "600"))


@case
def presigned_parameters_are_checked_as_headers():
    for query in [
        {"x-amz-checksum-sha256": digest("sha256", b"agreed")},
        {"x-amz-checksum-crc32": digest("crc32", b"agreed")},
        {"x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": "2099-01-01T00:00:00Z"},
        {"x-amz-write-offset-bytes": "4"},
        {"x-amz-meta-note": "two\r\nlines"},
    ]:
        with unchanged(Bucket.new("file"), query) as bucket:
            expect_refusal(send("PUT", presign("PUT", bucket.url("/file"), query), b"other"), query)


@case
def the_javascript_sdks_checksum_of_no_body_is_ignored():
    bucket = Bucket.new()
    query = {"x-amz-checksum-crc32": "AAAAAA==", "x-amz-sdk-checksum-algorithm": "CRC32", "x-id": "PutObject"}
    query["X-Amz-Content-Sha256"] = "UNSIGNED-PAYLOAD"
    expect(send("PUT", presign("PUT", bucket.url("/file"), query), b"body").code, OK)
    expect(bucket.read("file", ChecksumMode="ENABLED"), b"body")


# Changes through a mount


@case
def metadata_follows_inline_content():
    metadata_follows(b"x" * 9)


@case
def metadata_follows_staged_content():
    metadata_follows(b"x" * 2_000)
    metadata_follows(b"x" * 5_000)


def metadata_follows(body):
    bucket = Bucket.new()
    for key in "rewritten", "appended", "truncated", "in-place", "original":
        bucket.put(key, body, Metadata={"md5": "old"}, ContentEncoding="gzip", ContentType="text/css", Tagging="a=b")
    (bucket.path / "rewritten").write_text("new")
    with (bucket.path / "appended").open("a") as file:
        file.write("more")
    os.truncate(bucket.path / "truncated", 2)
    overwrite_in_place(bucket.path / "in-place")
    subprocess.run(["cp", "-a", "original", "archived"], cwd=bucket.path, check=True)
    (bucket.path / "original").rename(bucket.path / "renamed")
    # Both calls write a new record, which must not revive the old metadata.
    bucket.copy("copied", f"{bucket.name}/rewritten")
    bucket.put_object_tagging(Key="appended", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    for key in bucket.keys():
        head = bucket.head_object(Key=key)
        wanted = ({"md5": "old"}, "gzip") if key in ("archived", "renamed") else ({}, None)
        expect((head["Metadata"], head.get("ContentEncoding")), wanted, key)
        expect((head["ContentType"], bucket.tags(key)), ("text/css", {"a": "b"}), key)


@case
def changed_ciphertext_is_not_served():
    bucket = Bucket.new()
    bucket.put("sealed", **CUSTOMER_KEY)
    subprocess.run(["cp", "-a", "sealed", "archived"], cwd=bucket.path, check=True)
    expect(bucket.read("archived", **CUSTOMER_KEY), b"sealed")
    source_key = {f"CopySource{name}": value for name, value in CUSTOMER_KEY.items()}
    for key in "sealed", "archived":
        overwrite_in_place(bucket.path / key)
        expect(bucket.read(key, **CUSTOMER_KEY), "InvalidObjectState", key)
        expect(bucket.read(key, Range="bytes=1-2", **CUSTOMER_KEY), "InvalidObjectState", key)
        expect(code(bucket.copy, "copy", f"{bucket.name}/{key}", **source_key), "InvalidObjectState", key)


@case
def objects_with_damaged_records_are_not_served():
    bucket = Bucket.new()
    bucket.put("sealed", **CUSTOMER_KEY)
    record = os.getxattr(bucket.path / "sealed", "user.s3")
    for damaged in record[:-9], b"\xff", record.replace(b"customer", b"custoner"):
        os.setxattr(bucket.path / "sealed", "user.s3", damaged)
        expect([bucket.read("sealed"), bucket.read("sealed", **CUSTOMER_KEY)], ["InvalidObjectState"] * 2)
    expect(bucket.keys(), ["sealed"])
    bucket.put("sealed", b"new")
    expect(bucket.read("sealed"), b"new")


@case
def a_closed_file_without_a_record_is_denied():
    bucket = Bucket.new()
    (bucket.path / "file").touch(0o600)
    settle()
    # The later reads find the file's attributes in the cache.
    expect([bucket.read("file") for _ in range(3)], [DENIED] * 3)


# Text and limits


@case
def xml_means_the_same_however_it_is_written():
    plain = "<Delete><Object><Key>ab</Key></Object></Delete>"
    keys = ["<![CDATA[ab]]>", "a<![CDATA[b]]>", "a<!-- note -->b", "a&#98;", "&#x61;b"]
    for text in [
        *(plain.replace("ab", key) for key in keys),
        f"\ufeff<?xml version='1.0' encoding='utf-8'?>{plain}",
        plain.replace("><", ">\r\n  <"),
        f'<s:Delete xmlns:s="{NAMESPACE}"><s:Object><s:Key>ab</s:Key></s:Object></s:Delete>',
    ]:
        bucket = Bucket.new("a", "ab", "b")
        expect((send_xml("POST", bucket.url("?delete"), text).code, bucket.keys()), (OK, ["a", "b"]), text)


@case
def broken_xml_is_refused():
    plain = "<Delete><Object><Key>a</Key></Object></Delete>"
    for text in "", plain[:-9], plain.replace("a", "a&unknown;"), plain.replace("a", "a<b/>c"), plain * 2:
        with unchanged(Bucket.new("a"), text) as bucket:
            expect_refusal(send_xml("POST", bucket.url("?delete"), text), text)


@case
def headers_outside_ascii_come_back():
    bucket = Bucket.new()
    headers = {"x-amz-meta-city": "Zürich 東京", "content-disposition": 'attachment; filename="é.txt"'}
    expect(send_signed("PUT", bucket.url("/file"), b"x", headers).code, OK)
    returned = send_signed("GET", bucket.url("/file")).headers
    for name, value in headers.items():
        # S3 encodes such values as mail does, and other servers return the bytes.
        text = returned.get(name, "").encode("latin-1").decode()
        expect(str(email.header.make_header(email.header.decode_header(text))), value)


@case
def control_characters_never_break_a_response():
    bucket = Bucket.new("file")
    with unchanged(bucket):
        expect(send_signed("PUT", bucket.url("/a%01b")).code, "InvalidArgument")
        expect_refusal(send_signed("PUT", bucket.url("/file"), b"x", {"x-amz-tagging": "a=%01"}))
    (bucket.path / "a\x01b").touch()
    (bucket.path / "a\uffffb").touch()
    cors = "<ID>&#1;</ID><AllowedMethod>GET</AllowedMethod><AllowedOrigin>&#1;</AllowedOrigin>"
    rule = "<ID>&#1;</ID><Prefix>&#1;</Prefix><Status>Enabled</Status><Expiration><Days>1</Days></Expiration>"
    for rest, text in (
        ("?cors", f"<CORSConfiguration><CORSRule>{cors}</CORSRule></CORSConfiguration>"),
        ("?lifecycle", f"<LifecycleConfiguration><Rule>{rule}</Rule></LifecycleConfiguration>"),
    ):
        expect(send_xml("PUT", bucket.url(rest), text).status < 500, True, rest)
    queries = (
        "?prefix=%01 ?delimiter=%00 ?marker=%1B ?prefix=%01&encoding-type=url ?list-type=2&start-after=%01 "
        "?prefix=%01&uploads ?uploads&key-marker=a&upload-id-marker=%01 ?versions&key-marker=a&version-id-marker=%01 "
        "?%01=1&%01=2 ?max-keys=%01 ?cors ?lifecycle /a%01b /file?tagging /file?uploadId=%01"
    )
    responses = {rest: send_signed("GET", bucket.url(rest)) for rest in ["", *queries.split()]}
    responses["buckets"] = send_signed("GET", bucket.url().removesuffix(bucket.name) + "?prefix=%01")
    responses["policy"] = send_xml("PUT", bucket.url("?policy"), r'{"\u0001": 1, "\u0001": 2}')
    keys = "<Object><Key>a&#1;b</Key></Object><Object><Key>a</Key><VersionId>&#1;</VersionId></Object>"
    responses["delete"] = send_xml("POST", bucket.url("?delete"), f"<Delete>{keys}</Delete>")
    for rest, response in responses.items():
        expect(response.status < 500, True, rest)
        try:
            ElementTree.fromstring(response.body)
        except ElementTree.ParseError:
            expect(response.body, "well-formed XML", rest)


@case
def no_checksum_is_ignored():
    sizes = {"sha512": 64, "md5": 16, "xxhash64": 8, "xxhash3": 8, "xxhash128": 16, "future": 4, "sha1": 20}
    for algorithm, size in sizes.items():
        wrong = {f"x-amz-checksum-{algorithm}": base64.b64encode(bytes(size)).decode()}
        for headers in wrong, {**wrong, "x-amz-checksum-crc32": digest("crc32", b"new")}:
            with unchanged(Bucket.new("file"), headers) as bucket:
                expect_refusal(send_signed("PUT", bucket.url("/file"), b"new", headers), headers)


@case
def too_large_requests_are_refused():
    with unchanged(Bucket.new("file")) as bucket:
        for length in (5 << 30) + 1, (1 << 63) - 1:
            response = send("PUT", presign("PUT", bucket.url("/file")), headers={"Content-Length": length})
            expect(response.code, "EntityTooLarge", length)
        expect(code(bucket.put, "file", Metadata={"long": "x" * 9000}), "MetadataTooLarge")
        entry = "<Object><Key>file</Key></Object>"
        for content in entry * 1001, entry + " " * (5 * MIB):
            expect_refusal(send_xml("POST", bucket.url("?delete"), f"<Delete>{content}</Delete>"), len(content))


class ChunkSigner(S3SigV4Auth):
    """Signs each chunk of a body, as the SDKs for Java and Go do and botocore does not."""

    def payload(self, request):
        return "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" + ("-TRAILER" if "x-amz-trailer" in request.headers else "")

    def frames(self, request, chunks, crc32):
        self.add_auth(request)
        signatures = [request.headers["Authorization"][-64:]]

        def sign(kind, *contents):
            lines = [f"AWS4-HMAC-SHA256-{kind}", request.context["timestamp"], self.credential_scope(request)]
            lines += [signatures[-1], *(hashlib.sha256(content).hexdigest() for content in contents)]
            signatures.append(self.signature("\n".join(lines), request))
            return signatures[-1].encode()

        frames = [b"%x;chunk-signature=%s\r\n%s\r\n" % (len(it), sign("PAYLOAD", b"", it), it) for it in [*chunks, b""]]
        if crc32:
            trailer = f"x-amz-checksum-crc32:{crc32}".encode()
            signature = sign("TRAILER", trailer + b"\n")
            frames[-1] = frames[-1][:-2] + b"%s\r\nx-amz-trailer-signature:%s\r\n\r\n" % (trailer, signature)
        return frames


CHUNKS = [b"X" * 65536, b"Y" * 65536, b"Z"]
WHOLE = b"".join(CHUNKS)


def put_chunks(bucket, join=b"".join, excess=0, crc32=None):
    headers = {"Content-Encoding": "aws-chunked", "x-amz-decoded-content-length": str(len(WHOLE) + excess)}
    if crc32:
        headers["x-amz-trailer"] = "x-amz-checksum-crc32"
    request = AWSRequest("PUT", bucket.url("/file"), headers)
    frames = ChunkSigner(credentials("alice"), "s3", REGION).frames(request, CHUNKS, crc32)
    return send("PUT", request.url, join(frames), request.headers)


@case
def signed_chunks_are_decoded():
    for crc32 in None, digest("crc32", WHOLE):
        bucket = Bucket.new()
        expect((put_chunks(bucket, crc32=crc32).code, bucket.read("file")), (OK, WHOLE), crc32)
        expect(bucket.head_object(Key="file").get("ContentEncoding"), None)


@case
def wrong_signed_chunks_are_refused():
    faults = {
        "changed byte": {"join": lambda frames: b"".join(frames).replace(b"Z", b"?")},
        "wrong order": {"join": lambda frames: b"".join([frames[1], frames[0], *frames[2:]])},
        "early end": {"join": lambda frames: b"".join(frames[:2])},
        "huge chunk": {"join": lambda frames: b"f" * 11 + b"".join(frames)},
        "too short": {"excess": 1},
        "too long": {"excess": -1},
        "wrong checksum": {"crc32": digest("crc32", b"other")},
        "wrong signature of the trailer": {
            "crc32": digest("crc32", WHOLE),
            "join": lambda frames: b"".join(frames)[:-68] + b"0" * 64 + b"\r\n\r\n",
        },
    }
    for name, fault in faults.items():
        with unchanged(Bucket.new("file"), name) as bucket:
            expect_refusal(put_chunks(bucket, **fault), name)


# Many transfers


def stalled_transfers_leave_room_for_others():
    bucket, length = Bucket.new("small"), 16 * MIB
    with (bucket.path / "film").open("wb") as film:
        film.truncate(length)
    with contextlib.ExitStack() as stack:

        def stall(method, key, *rest):
            return stack.enter_context(contextlib.closing(begin(method, presign(method, bucket.url(key)), *rest)))

        downloads = [stall("GET", "/film") for _ in range(60)]
        responses = [download.getresponse() for download in downloads]
        expect({response.status for response in responses}, {200})
        # The gateway asks for a body once it has admitted the upload.
        headers = {"Content-Length": length, "Expect": "100-continue"}
        uploads = [stall("PUT", f"/up{number}", None, headers) for number in range(40)]
        expect({upload.sock.recv(999)[:12] for upload in uploads}, {b"HTTP/1.1 100"})
        for upload in uploads:
            upload.send(bytes(65536))
        expect((bucket.read("small"), code(bucket.put, "beside")), (b"small", OK))
        expect(len(responses[-1].read()), length)
        uploads[-1].send(bytes(length - 65536))
        expect(finish(uploads[-1]).code, OK)
    expect(bucket.read("up0"), MISSING)


if __name__ == "__main__":
    run(afterwards=[stalled_transfers_leave_room_for_others])
