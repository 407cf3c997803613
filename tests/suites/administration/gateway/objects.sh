#!/usr/bin/env bash
# Clients and mounts see the same objects.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

gateway ONE; gateway TWO; dfs s3 limit set unlimited > /dev/null
boto <<'END'
s3, two, bob, B = client("alice"), client("alice", "TWO"), client("bob"), {"Bucket": "first"}
get = lambda key, **more: two.get_object(**B, Key=key, **more)["Body"].read()
s3.create_bucket(**B)
tag = s3.put_object(**B, Key="a/b c+é", Body=b"hello", Metadata={"k": "v"}, Tagging="t=1")["ETag"]
same(tag, f'"{hashlib.md5(b"hello").hexdigest()}"')
same((get("a/b c+é"), get("a/b c+é", Range="bytes=1-2"), open(f"{M}/first/a/b c+é").read()), (b"hello", b"el", "hello"))
same(two.head_object(**B, Key="a/b c+é")["Metadata"], {"k": "v"})
same(two.get_object_tagging(**B, Key="a/b c+é")["TagSet"], [{"Key": "t", "Value": "1"}])
with open(f"{M}/first/a/b c+é", "a") as file: file.write("!")
same((get("a/b c+é"), code(get, key="a/b c+é", IfMatch=tag)), (b"hello!", "PreconditionFailed"))
same(urllib.request.urlopen(s3.generate_presigned_url("get_object", {**B, "Key": "a/b c+é"})).read(), b"hello!")

keys = sorted(["a/b c+é", "a-", "a.b/c", "a0", "a/a/a", "b"])
for key in keys[:3] + keys[4:]: s3.put_object(**B, Key=key)
pages = list(two.get_paginator("list_objects_v2").paginate(**B, PaginationConfig={"PageSize": 2}))
same([it["Key"] for page in pages for it in page["Contents"]], keys)
same([it["Prefix"] for it in two.list_objects(**B, Delimiter="/")["CommonPrefixes"]], ["a.b/", "a/"])

parts = [os.urandom(5 << 20), os.urandom(5 << 20), b"end"]
U = {**B, "Key": "large", "UploadId": s3.create_multipart_upload(**B, Key="large")["UploadId"]}
tags = {n: (s3, two)[n % 2].upload_part(**U, PartNumber=n, Body=parts[n - 1])["ETag"] for n in (2, 3, 1)}
same(code(get, key="large"), "NoSuchKey")
two.complete_multipart_upload(**U, MultipartUpload={"Parts": [{"PartNumber": n, "ETag": tags[n]} for n in (1, 2, 3)]})
s3.copy_object(**B, Key="copy", CopySource="first/large")
same((get("large"), get("copy")), (b"".join(parts),) * 2)

# A cached block ends with its object, whichever gateway replaces that.
for writer, body in (s3, b"one"), (two, b"two"), (s3, b"six"):
    writer.put_object(**B, Key="cached", Body=body)
    same([get("cached"), get("cached"), get("cached", Range="bytes=-1")], [body, body, body[2:]])
with open(f"{M}/first/cached", "r+") as file: file.write("m")
same(get("cached"), b"mix")
s3.delete_object(**B, Key="cached")
same(code(get, key="cached"), "NoSuchKey")

# A body is inline, staged after the gateway has received it, or streamed.
SIZES = 1, 2_000, 5_000
racer = lambda n: bytes([n]) * SIZES[n % 3]
def race(n): return code((s3, two)[n % 2].put_object, **B, Key="race", Body=racer(n), IfNoneMatch="*")
answers = together(race, range(32))
same((answers.count(None), answers.count("PreconditionFailed"), get("race")), (1, 31, racer(answers.index(None))))

os.symlink("/", f"{M}/first/out"); open(f"{M}/secret", "w").write("x"); os.symlink("../secret", f"{M}/first/leak")
same([code(get, key=key) for key in ("out/secret", "leak")], ["NoSuchKey"] * 2)
same([code(s3.put_object, **B, Key=key, Body=b"x") for key in ("../up", "x//y", "nul\0")], ["InvalidArgument"] * 3)
for size in SIZES:
    same([code(s3.put_object, **B, Key=key, Body=bytes(size)) for key in ("a0/below", "a0/far/below", "a")], ["KeyConflict"] * 3)
    for body in b"", bytes(size), b"": s3.put_object(**B, Key="b", Body=body)
    same(code(s3.put_object, **B, Key="wrong", Body=bytes(size), ChecksumCRC32="AAAAAA=="), "BadDigest")
    same(code(s3.put_object, **B, Key="wrong", Body=bytes(size), ContentMD5="A" * 22 + "=="), "BadDigest")
    url = urllib.parse.urlparse(s3.generate_presigned_url("put_object", {**B, "Key": "wrong"}))
    with socket.create_connection((url.hostname, url.port)) as cut:
        cut.sendall(f"PUT {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\nContent-Length: {size + 5}\r\n\r\n".encode() + bytes(size))
        cut.shutdown(socket.SHUT_WR); cut.recv(99)
    same(code(bob.put_object, **B, Key="bobs", Body=bytes(size)), "AccessDenied")
same((code(get, key="wrong"), code(s3.put_bucket_policy, **B, Policy="{}")), ("NoSuchKey", "MalformedPolicy"))

same([code(bob.put_object, **B, Key="bobs"), code(bob.delete_object, **B, Key="b")], ["AccessDenied"] * 2)
same(bob.get_object(**B, Key="b")["ContentLength"], 0)
subprocess.run("dfs s3 key revoke $(jq -r .access_key bob.json)", shell=True, check=True)
same(code(client("bob", "TWO").get_object, **B, Key="b"), "InvalidAccessKeyId")
time.sleep(1); same(code(bob.get_object, **B, Key="b"), "AccessDenied")
s3.delete_objects(**B, Delete={"Objects": [{"Key": key} for key in keys + ["large", "copy", "race"]]})
os.remove(f"{M}/first/out"); os.remove(f"{M}/first/leak")
s3.delete_bucket(**B)
END
mkdir -p tree/sub; seq 2000000 > tree/sub/numbers; echo 1 > 'tree/odd & name'
aws --endpoint-url "$ONE" s3 mb s3://second > /dev/null
dfs s3 key add alice --permissions read,write -o json > keeper.json
keeper() { AWS_ACCESS_KEY_ID=$(jq -r .access_key keeper.json) AWS_SECRET_ACCESS_KEY=$(jq -r .secret_key keeper.json) aws --endpoint-url "$ONE" s3 "$@"; }
keeper sync --only-show-errors tree s3://second/tree; diff -r tree "$M/second/tree"; is "$(ls -A "$M/second")" tree
fails AccessDenied keeper rm s3://second/tree/sub/numbers
s3cmd -q -c /dev/null --no-ssl --host "${TWO#*//}" --host-bucket "${TWO#*//}" --region us-east-1 sync s3://second/tree/ back/; diff -r tree back
says alice dfs audit tail
dfs volume create "$M/kept" > /dev/null; chmod 777 "$M/kept"; echo x > "$M/kept/k"
kept() { aws --endpoint-url "$ONE" s3api "$@" --bucket kept; }
kept create-multipart-upload --key unfinished > /dev/null; dfs snapshot create "$M/kept" --name 'then' > /dev/null
is "$(kept list-objects-v2 --prefix .snapshots/then/ | jq -r .Contents[].Key)" .snapshots/then/k
fails AccessDenied kept delete-object --key .snapshots/then/k

bearer() { curl -s -H "Authorization: Bearer $1" "$2/second/tree/odd%20%26%20name"; }
token=$(dfs s3 token --as alice); gateway PROXIED --behind-tls --grace 2s
is "$(bearer "$token" "$PROXIED")" 1; says '<Code>' bearer "$token" "$ONE"
says '<Code>' bearer "$(dfs token issue "$M" --as alice --permissions read --for 1h 2> /dev/null)" "$PROXIED"
is "$(dfs status -o json | jq '[.gateways[] | select(.state == "up")] | length')" 3
# shellcheck disable=SC2154 # `gateway` sets it.
kill "$PROXIED_pid"; soon fails 503 curl -fsS "$PROXIED/_dfs/ready"; wait "$PROXIED_pid"
is "$(dfs status -o json | jq '.gateways | length')" 2

gateway PROXIED --behind-tls
boto <<'END'
s3, B = client("alice", "PROXIED"), {"Bucket": "sealed"}
# boto3 encodes a key itself only for some operations.
from base64 import b64encode
K, OTHER = ({"SSECustomerAlgorithm": "AES256", "SSECustomerKey": b64encode(key).decode(),
    "SSECustomerKeyMD5": b64encode(hashlib.md5(key).digest()).decode()} for key in (b"a" * 32, b"b" * 32))
source = lambda key: {f"CopySource{name}": value for name, value in key.items()}
get = lambda key, **more: s3.get_object(**B, Key=key, **more)["Body"].read()
s3.create_bucket(**B)
text = b"plain " * 400_000
tag = s3.put_object(**B, Key="one", Body=text, **K)["ETag"]
same((get("one", **K), get("one", Range="bytes=1048571-1048600", **K)), (text, text[1048571:1048601]))
assert b"plain" not in open(f"{M}/sealed/one", "rb").read() and hashlib.md5(text).hexdigest() not in tag
assert b"CRC" not in os.getxattr(f"{M}/sealed/one", "user.s3")
same([code(get, key="one"), code(get, key="one", **OTHER)], ["InvalidRequest", "InvalidArgument"])
same(code(client("alice").get_object, **B, Key="one", **K), "InvalidRequest")
same(code(s3.copy_object, **B, Key="two", CopySource="sealed/one"), "InvalidRequest")
s3.copy_object(**B, Key="one", CopySource="sealed/one", **source(K), **OTHER)
s3.copy_object(**B, Key="two", CopySource="sealed/one", **source(OTHER))
same((get("one", **OTHER), open(f"{M}/sealed/two", "rb").read()), (text, text))
os.truncate(f"{M}/sealed/one", 9); same(code(get, key="one", **OTHER), "InvalidObjectState")

url = s3.generate_presigned_url("put_object", {**B, "Key": "x"}) + "&X-Amz-Server-Side-Encryption-Customer-Key=k"
assert b"<Error>" in subprocess.check_output(["curl", "-sX", "PUT", url]); same(code(get, key="x"), "NoSuchKey")
parts = [os.urandom((5 << 20) + 3), b"end"]
U = {**B, "Key": "large", "UploadId": s3.create_multipart_upload(**B, Key="large", **K)["UploadId"]}
try: s3.upload_part(**U, PartNumber=1, Body=b"x", **OTHER); assert False
except botocore.exceptions.ClientError as error: refused = error.response
# The body was never asked for, so the connection cannot be used again.
same((refused["Error"]["Code"], refused["ResponseMetadata"]["HTTPHeaders"].get("connection")), ("InvalidArgument", "close"))
tags = {n: s3.upload_part(**U, PartNumber=n, Body=body, **K)["ETag"] for n, body in [(7, b"old"), (2, parts[0]), (7, parts[1])]}
crc = s3.put_object(**B, Key="end", Body=b"end")["ChecksumCRC32"]
assert crc not in os.readlink(f"{M}/sealed/.dfs-uploads-{os.stat(f'{M}/sealed').st_uid}/{U['UploadId']}/00007")
s3.complete_multipart_upload(**U, MultipartUpload={"Parts": [{"PartNumber": n, "ETag": tags[n]} for n in (2, 7)]})
same(get("large", **K), b"".join(parts))
listed = s3.get_object_attributes(**B, Key="large", ObjectAttributes=["ObjectParts"], **K)["ObjectParts"]["Parts"]
same([part["Size"] for part in listed], [len(part) for part in parts])

same(code(s3.put_object, **B, Key="x", ServerSideEncryption="aws:kms", SSEKMSKeyId="mine"), "KMS.NotFoundException")
rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "dfs"}}
s3.put_bucket_encryption(**B, ServerSideEncryptionConfiguration={"Rules": [rule]}); s3.put_object(**B, Key="x")
same(s3.head_object(**B, Key="x")["SSEKMSKeyId"], "dfs")
s3.put_object_acl(**B, Key="x", ACL="private"); s3.put_bucket_acl(**B, ACL="private")
same([os.stat(f"{M}/sealed/{name}").st_mode & 0o777 for name in ("x", "")], [0o600, 0o700])
END

seq 1000000 | sed 's/$/ plain/' > "$M/file"; mkdir cached; dfs mount cached -o cache=cache,cache_size=64M
fails 'has no disk cache' dfs warm "$M/file"
dfs warm cached/file > /dev/null
full() { [ "$(du -sb cache | cut -f1)" -ge "$(stat -c %s "$M/file")" ]; }
soon full; ! grep -rq plain cache || false
printf changed | dd of="$M/file" bs=1 seek=5000000 conv=notrunc status=none
cmp "$M/file" cached/file; dfs warm cached/file > /dev/null
dfs umount cached; for piece in cache/*/*; do printf rot | dd of="$piece" bs=1 seek=500 conv=notrunc status=none; done
dfs mount cached -o cache=cache; cmp "$M/file" cached/file

# A download begins again if a mount truncates its file before the first byte is sent.
gateway CACHING --cache "$PWD/gateway-cache" --cache-size 64M
boto <<'END'
s3, path = client("alice", "CACHING"), f"{M}/cut/file"
def truncate(done):
    while not done:
        os.truncate(path, 1500)
        with open(path, "ab") as file: file.write(b"x" * 1500)
        time.sleep(0.002)
def get(_): return s3.get_object(Bucket="cut", Key="file")["Body"].read()
s3.create_bucket(Bucket="cut"); s3.put_object(Bucket="cut", Key="file", Body=b"x" * 3000)
with concurrent.futures.ThreadPoolExecutor(5) as pool:
    cutting = pool.submit(truncate, done := [])
    try: assert set(pool.map(get, range(600))) <= {b"x" * 1500, b"x" * 3000}
    finally: done.append(True)
cutting.result()
END
