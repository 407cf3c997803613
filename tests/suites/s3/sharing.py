"""Policies, ACLs, forms and links give the access that they name, and no more."""

import os
import time
from pathlib import Path

from harness import (
    ANONYMOUS,
    DENIED,
    MISSING,
    OK,
    Bucket,
    add_key,
    case,
    client,
    code,
    dfs,
    expect,
    expect_refusal,
    run,
    send,
    settle,
    together,
)

# boto3 signs links and forms with version 2, unless it is told otherwise.
SIGNATURES = [None, "s3v4"]


def readable(bucket, user):
    """The keys whose content the user gets. All others must be denied."""
    answers = {key: bucket.by(user).read(key) for key in bucket.keys()}
    expect({key: it for key, it in answers.items() if isinstance(it, str) and it != DENIED}, {}, user)
    return [key for key, answer in answers.items() if isinstance(answer, bytes)]


def on_mount(call, *arguments):
    try:
        return call(*arguments)
    except PermissionError:
        return DENIED


# Policies


@case
def anonymous_callers_get_nothing_by_modes():
    bucket = Bucket.new("file")
    bucket.path.chmod(0o777)
    anyone = bucket.by(ANONYMOUS)
    expect([anyone.read("file"), anyone.read("absent"), anyone.keys(), code(anyone.put, "new")], [DENIED] * 4)
    expect([code(anyone.s3.list_buckets), code(Bucket("unowned", ANONYMOUS).create_bucket)], [DENIED] * 2)
    bucket.allow(("*", "get"), ("*", "list"))
    expect((anyone.read("file"), anyone.read("absent"), anyone.keys()), (b"file", MISSING, ["file"]))
    for call in anyone.put_object, anyone.delete_object, anyone.create_multipart_upload, anyone.delete_object_tagging:
        expect(code(call, Key="file"), DENIED, call.func.__name__)


@case
def policies_keep_to_their_prefixes():
    bucket = Bucket.new("one/key", "one/key2", "pub/a", "pub/deep/b", "public", ACL="private")
    bucket.allow(("*", "get", "pub/*"), ("bob", "get", "one/key"), ("bob", "list", "pub/*"))
    public, bob, anyone = ["pub/a", "pub/deep/b"], bucket.by("bob"), bucket.by(ANONYMOUS)
    expect([readable(bucket, user) for user in (ANONYMOUS, "carol", "bob")], [public, public, ["one/key", *public]])
    expect([anyone.read("pub/absent"), anyone.read("absent"), bob.read("one/absent")], [MISSING, DENIED, DENIED])
    expect([bob.keys("pub/"), bob.keys(), bob.keys("one/"), anyone.keys("pub/")], [public, DENIED, DENIED, DENIED])
    bucket.put_bucket_policy(Policy=bucket.get_bucket_policy()["Policy"])
    expect(readable(bucket, "bob"), ["one/key", *public])
    bucket.delete_bucket_policy()
    expect(readable(bucket, "bob") + readable(bucket, ANONYMOUS), [])


@case
def grants_stop_at_what_is_closed():
    bucket = Bucket.new("listed/file", "mode/file", "open")
    bucket.put("private", ACL="private")
    (bucket.path / "mode").chmod(0o700)
    dfs("acl", "set", bucket.path / "listed", "user:alice=all")
    dfs("acl", "set", bucket.path, "user:alice=all", "user:carol=none")
    settle()
    bucket.allow(("*", "get"), ("*", "list"), ("bob", "put"), ("bob", "delete"))
    expect([readable(bucket, user) for user in (ANONYMOUS, "bob", "carol")], [["open"], ["open"], []])
    expect(set(bucket.by(ANONYMOUS).keys()) - {"private"}, {"open"})
    for key in "listed/file", "mode/file", "private":
        expect([code(bucket.by("bob").put, key), code(bucket.by("bob").delete_object, Key=key)], [DENIED] * 2, key)


@case
def a_grant_to_put_gives_nothing_else():
    bucket = Bucket.new(ACL="private")
    bucket.allow(("bob", "put", "in/box/*"), ("carol", "delete", "in/*"))
    bob = bucket.by("bob")
    bob.put("in/box/deep/one", Tagging="a=b")
    bob.put_in_parts("in/box/two")
    for key in "in/box/deep/one", "in/box/two":
        expect((bucket.read(key), (bucket.path / key).stat().st_uid), (key.encode(), bucket.path.stat().st_uid))
        expect(
            [bob.read(key), code(bob.delete_object, Key=key), code(bob.copy, "in/box/c", f"{bucket.name}/{key}")],
            [DENIED] * 3,
        )
    expect([code(bob.put, "in/beside"), code(bob.put_in_parts, "out"), bob.keys("in/box/")], [DENIED] * 3)
    expect(code(bob.put, "in/box/public", ACL="public-read"), DENIED)
    bucket.by("carol").delete_object(Key="in/box/two")
    expect((bucket.keys(), bucket.tags("in/box/deep/one")), (["in/box/deep/one"], {"a": "b"}))


@case
def policies_name_users_and_roles():
    dfs("user", "add", "dora", "--role", "analyst")
    add_key("dora", "dora")
    bucket = Bucket.new("file", ACL="private")
    bucket.set_policy({**bucket.statement("*", "get"), "Principal": {"AWS": ["bob", "arn:aws:iam::1:role/analyst"]}})
    expect([user for user in ("bob", "carol", "dora", ANONYMOUS) if readable(bucket, user)], ["bob", "dora"])
    expect(bucket.get_bucket_policy_status()["PolicyStatus"], {"IsPublic": False})


@case
def policies_that_lists_cannot_express_are_refused():
    bucket = Bucket.new("file", ACL="private")
    bucket.allow(("bob", "get"))
    before, public = bucket.get_bucket_policy()["Policy"], bucket.statement("*", "get")
    for statement in [
        {**public, "Effect": "Deny"},
        *(
            {f"Not{it}" if it == name else it: public[it] for it in public}
            for name in ("Principal", "Action", "Resource")
        ),
        {**public, "Condition": {"Bool": {"aws:SecureTransport": "true"}}},
        {**public, "Resource": "arn:aws:s3:::another/*"},
        {**public, "Action": "s3:*"},
        *(bucket.statement("*", "get", pattern) for pattern in ("*.jpg", "a*", "a/*/b", "a?", "${aws:username}/*")),
        bucket.statement("*", "put"),
        bucket.statement("*", "delete"),
        bucket.statement("unknown", "get"),
    ]:
        expect(code(bucket.set_policy, public, statement), "MalformedPolicy", statement)
    expect(code(bucket.put_bucket_policy, Policy="{"), "MalformedPolicy")
    expect((bucket.get_bucket_policy()["Policy"], readable(bucket, ANONYMOUS)), (before, []))


@case
def only_the_owner_shares():
    add_key("unsharing", "alice", "--permissions", "read,write,delete")
    bucket = Bucket.new("file")
    bucket.path.chmod(0o777)
    (bucket.path / "file").chmod(0o666)
    bucket.allow(("bob", "get"), ("bob", "put"))
    for user in "bob", "unsharing", ANONYMOUS:
        other = bucket.by(user)
        expect([code(other.allow, ("*", "get")), code(other.delete_bucket_policy)], [DENIED] * 2, user)
        expect(code(other.put_bucket_acl, ACL="public-read"), DENIED, user)
        expect(code(other.put_object_acl, Key="file", ACL="public-read"), DENIED, user)
    bucket.block("RestrictPublicBuckets")
    bob = bucket.by("bob")
    expect([code(bob.get_bucket_policy), code(bob.block), code(bob.delete_public_access_block)], [DENIED] * 3)


@case
def grants_hold_on_a_users_mount():
    bucket = Bucket.new("secret", "shared/file", ACL="private")
    bucket.allow(*(("bob", action, "shared/*") for action in ("get", "list", "put")))
    top = Path("bob", bucket.name)
    settle()
    expect("bob" in dfs("acl", "get", bucket.path), True)
    expect(on_mount((top / "shared/file").read_bytes), b"shared/file")
    expect(on_mount(os.listdir, top / "shared"), ["file"])
    expect((on_mount((top / "shared/new").write_bytes, b"new"), bucket.read("shared/new")), (3, b"new"))
    for call, name in (Path.read_bytes, "secret"), (os.listdir, ""), (os.unlink, "shared/file"), (os.mkdir, "new"):
        expect(on_mount(call, top / name), DENIED, call)
    expect(on_mount(os.link, top / "secret", top / "shared/link"), DENIED)
    dfs("acl", "set", bucket.path, "user:alice=all")
    settle()
    expect((on_mount((top / "shared/file").read_bytes), readable(bucket, "bob")), (DENIED, []))
    expect(code(bucket.get_bucket_policy), "NoSuchBucketPolicy")


@case
def a_grantee_writes_files_that_only_their_owner_could():
    bucket = Bucket.new("shared/old", "box/old", ACL="private")
    bucket.allow(("bob", "get", "shared/*"), ("bob", "put", "shared/*"), ("bob", "put", "box/*"))
    settle()
    for key, mode in ("shared/read-only", 0o444), ("box/new", 0o644):
        with open(os.open(Path("bob", bucket.name, key), os.O_CREAT | os.O_WRONLY, mode), "wb") as file:
            file.write(b"new")
        expect(bucket.read(key), b"new")
    expect(on_mount(os.open, Path("bob", bucket.name, "box/old"), os.O_WRONLY), DENIED)


@case
def only_an_explicit_private_excludes_from_a_policy():
    bucket = Bucket.new("file", ACL="private")
    bucket.allow(("*", "get"))
    reported = bucket.get_object_acl(Key="file")
    for change, wanted in (
        ({"AccessControlPolicy": {name: reported[name] for name in ("Owner", "Grants")}}, b"file"),
        ({"ACL": "private"}, DENIED),
        ({"ACL": "bucket-owner-full-control"}, b"file"),
    ):
        bucket.put_object_acl(Key="file", **change)
        expect(bucket.by(ANONYMOUS).read("file"), wanted)


@case
def snapshots_are_never_public():
    bucket = Bucket("volume")
    dfs("volume", "create", bucket.path, "--owner", "alice")
    bucket.put("file", ACL="public-read")
    bucket.allow(("*", "get"), ("*", "list"))
    dfs("snapshot", "create", bucket.path, "--name", "then")
    anyone = bucket.by(ANONYMOUS)
    expect((anyone.read("file"), bucket.read(".snapshots/then/file")), (b"file", b"file"))
    expect({anyone.read(".snapshots/then/file")} - {DENIED, MISSING}, set())
    for prefix in ".snapshots/", ".snapshots/then/":
        expect(anyone.keys(prefix) or DENIED, DENIED)


# Canned ACLs and defaults


@case
def every_way_to_write_takes_an_acl():
    readers = {"private": [], "public-read": ["bob", ANONYMOUS], "authenticated-read": ["bob"]}
    source = f"{Bucket.new('file').name}/file"
    for acl, users in {**readers, "bucket-owner-full-control": []}.items():
        bucket = Bucket.new("later", "overwritten", **({} if acl == "private" else {"ACL": "private"}))
        bucket.put_object_acl(Key="later", ACL=acl)
        bucket.put("overwritten", ACL=acl)
        bucket.put("deep/put", ACL=acl)
        bucket.put_in_parts("parts", ACL=acl)
        bucket.copy("copy", source, ACL=acl)
        expect(post(make_form(bucket, "s3v4", "form", {"acl": acl})).code, OK, acl)
        expect({bucket.mode(key) for key in bucket.keys()}, {"600" if acl == "private" else "644"}, acl)
        for user in "bob", ANONYMOUS:
            expect(readable(bucket, user), bucket.keys() if user in users else [], (acl, user))


@case
def public_objects_can_be_withdrawn():
    bucket = Bucket.new()
    for key in "closed", "kept", "overwritten", "recreated":
        bucket.put(key, ACL="public-read")
    expect(readable(bucket, ANONYMOUS), bucket.keys())
    bucket.put_object_acl(Key="closed", ACL="private")
    bucket.delete_object(Key="recreated")
    for key in "closed", "overwritten", "recreated":
        bucket.put(key)
    bucket.copy("copy", f"{bucket.name}/kept")
    expect((readable(bucket, ANONYMOUS), bucket.mode("closed")), (["kept"], "600"))


@case
def a_public_bucket_can_only_be_listed():
    bucket = Bucket.new("file", ACL="public-read")
    anyone = bucket.by(ANONYMOUS)
    expect((anyone.keys(), anyone.read("file")), (["file"], DENIED))
    bucket.allow(("*", "get"))
    bucket.put_bucket_acl(ACL="private")
    expect((anyone.keys(), anyone.read("file"), bucket.mode()), (DENIED, b"file", "700"))


@case
def acls_that_cannot_hold_are_refused():
    bucket = Bucket.new("closed/file")
    (bucket.path / "closed").chmod(0o700)
    settle()
    before = bucket.tree()
    expect(code(bucket.put, "closed/new", ACL="public-read") == OK, False)
    expect(code(bucket.put_object_acl, Key="closed/file", ACL="public-read") == OK, False)
    for options in {"ACL": "public-read-write"}, {"ACL": "aws-exec-read"}, {"GrantRead": "id=bob"}:
        expect([code(bucket.put, "new", **options), code(bucket.put_bucket_acl, **options)], ["NotImplemented"] * 2)
    expect(bucket.changes_since(before), {})


@case
def each_setting_of_the_public_access_block_works():
    bucket, grants = Bucket.new("named", "policy", ACL="private"), [("*", "get", "policy"), ("bob", "get", "named")]
    bucket.put("acl", ACL="public-read")
    bucket.allow(*grants)
    for setting, public, answers in [
        ("IgnorePublicAcls", ["policy"], [OK, OK]),
        ("RestrictPublicBuckets", ["acl"], [OK, OK]),
        ("BlockPublicAcls", ["acl", "policy"], [DENIED, OK]),
        ("BlockPublicPolicy", ["acl", "policy"], [OK, DENIED]),
    ]:
        bucket.block(setting)
        expect(readable(bucket, ANONYMOUS), public, setting)
        expect([code(bucket.put, "acl", ACL="public-read"), code(bucket.allow, *grants)], answers, setting)
        expect((readable(bucket, ANONYMOUS), bucket.by("bob").read("named")), (public, b"named"), setting)


@case
def buckets_can_be_private_by_default():
    for gateway, mode in ("PRIVATE", "644"), ("MASKED", "600"):
        bucket = Bucket.new("dir/file", gateway=gateway)
        bucket.put("private", ACL="private")
        expect((bucket.mode(), bucket.mode("dir/file"), readable(bucket, "bob")), ("700", mode, []), gateway)
        bucket.put("public", ACL="public-read")
        expect(readable(bucket, ANONYMOUS), ["public"], gateway)
        bucket.allow(("*", "get"), ("bob", "put"))
        bucket.by("bob").put("dir/new")
        for user in "bob", ANONYMOUS:
            expect(readable(bucket, user), ["dir/file", "dir/new", "public"], (gateway, user))


@case
def a_copy_is_no_more_open_than_its_source():
    origin, closed = Bucket.new("listed/file", "mode/file", "open"), Bucket.new("file", ACL="private")
    origin.put("private", ACL="private")
    (origin.path / "mode").chmod(0o700)
    dfs("acl", "set", origin.path / "listed", "user:alice=all")
    settle()
    sources = [f"{bucket.name}/{key}" for bucket in (origin, closed) for key in bucket.keys()]
    for copy in Bucket.copy, Bucket.copy_in_parts:
        target, own = Bucket.new("existing"), Bucket.new(ACL="private")
        for source in sources:
            copy(target, source, source)
        copy(target, "existing", f"{origin.name}/private")
        expect(readable(target, "bob"), [f"{origin.name}/open"], copy.__name__)
        for bucket in closed, own:
            copy(bucket, copy.__name__, f"{closed.name}/file")
            expect(bucket.mode(copy.__name__), "644", copy.__name__)
        copy(target, "published", f"{origin.name}/private", ACL="public-read")
        expect(readable(target, ANONYMOUS), ["published"], copy.__name__)


# Forms and links


def make_form(bucket, signature, key, fields=None, conditions=(), **options):
    conditions = [*conditions, *({name: value} for name, value in (fields or {}).items())]
    return client("alice", "ONE", signature).generate_presigned_post(bucket.name, key, fields, conditions, **options)


def post(form, content="content", changes=None):
    """Submits a form as a browser does."""
    parts = [f'name="{name}"\r\n\r\n{value}' for name, value in {**form["fields"], **(changes or {})}.items()]
    parts.append(f'name="file"; filename="café.txt"\r\nContent-Type: text/plain\r\n\r\n{content}')
    body = "".join(f"--boundary\r\nContent-Disposition: form-data; {part}\r\n" for part in parts) + "--boundary--\r\n"
    return send("POST", form["url"], body.encode(), {"Content-Type": "multipart/form-data; boundary=boundary"})


@case
def forms_upload_files():
    for signature in SIGNATURES:
        bucket, content = Bucket.new(), "almost\r\n--boundar" * 20_000
        form = make_form(bucket, signature, "up/${filename}", {"Content-Type": "text/css", "x-amz-meta-by": "form"})
        expect((post(form, content).status, bucket.read("up/café.txt")), (204, content.encode()), signature)
        head = bucket.head_object(Key="up/café.txt")
        expect((head["ContentType"], head["Metadata"]), ("text/css", {"by": "form"}), signature)
        created = post(make_form(bucket, signature, "empty", {"success_action_status": "201"}), "")
        expect((created.status, b"<Key>empty</Key>" in created.body, bucket.read("empty")), (201, True, b""), signature)
        moved = post(make_form(bucket, signature, "file", {"success_action_redirect": bucket.url("/done")}))
        expect((moved.status, moved.headers.get("Location", "").split("?")[0]), (303, bucket.url("/done")), signature)


@case
def forms_keep_to_their_conditions():
    for signature in SIGNATURES:
        bucket, other = Bucket.new(), Bucket.new()
        form = make_form(bucket, signature, "up/${filename}", {"acl": "private"}, [["content-length-range", 2, 9]])
        laxer = make_form(bucket, signature, "${filename}", {"acl": "private"})["fields"]["policy"]
        expect([post(form, "x").code, post(form, "x" * 10).code], ["EntityTooSmall", "EntityTooLarge"], signature)
        for changes in (
            {"key": "out"},
            {"key": "up/../out"},
            {"acl": "public-read"},
            {"x-amz-meta-a": "b"},
            {"policy": laxer},
        ):
            expect_refusal(post(form, changes=changes), (signature, changes))
        expect_refusal(post({**form, "url": other.url()}, changes={"bucket": bucket.name}), signature)
        expect_refusal(post({**form, "fields": {"key": "unsigned"}}), signature)
        expect_refusal(post(make_form(bucket, signature, "late", ExpiresIn=-5)), signature)
        expect(post(make_form(Bucket.new(user="bob"), signature, "foreign")).code, DENIED, signature)
        expect(bucket.keys() + other.keys(), [], signature)
        expect([post(form, "x" * length).code for length in (2, 9)], [OK, OK], signature)


@case
def boto3s_default_links_work():
    bucket, key = Bucket.new("other", ACL="private"), "a b+é/file"

    def link(method, seconds=3600, **parameters):
        parameters = {"Bucket": bucket.name, "Key": key, **parameters}
        return client("alice", "ONE", None).generate_presigned_url(method, parameters, seconds)

    upload = link("put_object", ContentType="text/css", Metadata={"by": "link"})
    expect(send("PUT", upload, b"body", {"Content-Type": "text/css", "x-amz-meta-by": "link"}).code, OK)
    got = send("GET", link("get_object", ResponseContentDisposition="attachment; filename=a"))
    expect((got.body, got.headers["x-amz-meta-by"]), (b"body", "link"))
    expect(got.headers["Content-Disposition"], "attachment; filename=a")
    expect_refusal(send("GET", link("get_object", -5)))
    expect_refusal(send("GET", link("get_object").replace("/file", "/other")))
    expect_refusal(send("DELETE", link("get_object")))
    # Version 2 does not sign the query, so what somebody appends must not act as a header.
    send("PUT", link("put_object") + f"&x-amz-copy-source={bucket.name}/other")
    send("PUT", link("put_object", Key="new") + "&x-amz-acl=public-read")
    expect((bucket.read(key) == b"other", readable(bucket, ANONYMOUS)), (False, []))
    expect((send("DELETE", link("delete_object")).code, bucket.read(key)), (OK, MISSING))
    expect(code(client("alice", "ONE", "s3").list_buckets), "InvalidRequest")


def anonymous_callers_have_a_rate():
    bucket = Bucket.new()
    bucket.put("file", ACL="public-read")
    dfs("s3", "limit", "set", 10, "--burst", 1, "--user", "anonymous@s3")
    settle()
    began = time.monotonic()
    expect(set(together(lambda _: send("GET", bucket.url("/file")).body, range(25))), {b"file"})
    expect(time.monotonic() - began > 1.5, True, "the rate holds:")


if __name__ == "__main__":
    run(afterwards=[anonymous_callers_have_a_rate])
