#!/usr/bin/env bash
# Temporary credentials work at every gateway, within their policy, and end with their parent.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

gateway ONE; gateway TWO; dfs s3 limit set unlimited > /dev/null
dfs user subject bob b-17 > /dev/null
PYTHONPATH=$SCRIPTS/../mocks PYTHONDONTWRITEBYTECODE=1 boto <<'END'
from issuer import Issuer
from loopback import Mock

def run(*words): return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout
def status(*words): return int(run("curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", *words))
def connect(service, keys, at="TWO"):
    config = botocore.config.Config(retries={"total_max_attempts": 1})
    return boto3.client(service, endpoint_url=os.environ[at], config=config, aws_access_key_id=keys["AccessKeyId"],
        aws_secret_access_key=keys["SecretAccessKey"], aws_session_token=keys.get("SessionToken"))
def lasting(key): return {"AccessKeyId": key["access_key"], "SecretAccessKey": key["secret_key"]}
def rule(effect, actions, path, **more):
    return {"Effect": effect, "Action": [f"s3:{it}" for it in actions.split()], "Resource": f"arn:aws:s3:::{path}", **more}
def policy(*rules): return json.dumps({"Version": "2012-10-17", "Statement": rules})
def ends(s3, bucket):
    deadline = time.time() + 10
    while code(s3.put_object, Bucket=bucket, Key="in/late") not in ("AccessDenied", "InvalidAccessKeyId"):
        assert time.time() < deadline, "the credentials outlive their parent"
        time.sleep(.2)

ROLE = {"RoleArn": "arn:aws:iam::000000000000:role/any", "RoleSessionName": "test"}
POLICY = policy(
    rule("Allow", "GetObject PutObject DeleteObject", "of-*/in/*"),
    rule("Deny", "*", "of-*/in/secret"),
    rule("Allow", "ListBucket", "of-*", Condition={"StringLike": {"s3:prefix": "in/*"}}))

def check_limits(user, keys):
    owner, s3, B = client(user), connect("s3", keys), {"Bucket": f"of-{user}"}
    owner.create_bucket(**B)
    for key in "out", "in/secret": owner.put_object(**B, Key=key, Body=b"closed")
    same(connect("sts", keys).get_caller_identity()["UserId"], user)
    s3.put_object(**B, Key="in/a", Body=b"open")
    s3.copy_object(**B, Key="in/b", CopySource={**B, "Key": "in/a"})
    same(connect("s3", keys, "ONE").get_object(**B, Key="in/b")["Body"].read(), b"open")
    same(s3.list_objects_v2(**B, Prefix="in/")["KeyCount"], 3)
    U = {**B, "Key": "in/parts", "UploadId": s3.create_multipart_upload(**B, Key="in/parts")["UploadId"]}
    same([
        code(s3.get_object, **B, Key="in/secret"),
        code(s3.list_objects_v2, **B),
        code(s3.list_multipart_uploads, **B),
        code(s3.copy_object, **B, Key="in/c", CopySource={**B, "Key": "out"}),
        code(s3.upload_part_copy, **U, PartNumber=1, CopySource={**B, "Key": "out"}),
        code(s3.put_object, **B, Key="in/c", ACL="public-read"),
        code(s3.put_object, **B, Key="in/c", Tagging="a=b"),
        code(connect("sts", keys).assume_role, **ROLE),
    ], ["AccessDenied"] * 8)
    part = {"PartNumber": 1, "ETag": s3.upload_part(**U, PartNumber=1, Body=b"x")["ETag"]}
    s3.complete_multipart_upload(**U, MultipartUpload={"Parts": [part]})
    batch = s3.delete_objects(**B, Delete={"Objects": [{"Key": "in/b"}, {"Key": "out"}]})
    same([[it["Key"] for it in batch[kind]] for kind in ("Deleted", "Errors")], [["in/b"], ["out"]])
    for key, wanted in ("in/form", (204, 200)), ("out", (403, 403)):
        form = s3.generate_presigned_post(**B, Key=key)
        fields = [word for name, value in form["fields"].items() for word in ("--form-string", f"{name}={value}")]
        link = s3.generate_presigned_url("get_object", {**B, "Key": key})
        same((status(*fields, "-F", "file=@common.py", form["url"]), status(link)), wanted)
    same(owner.get_object(**B, Key="out")["Body"].read(), b"closed")
    return s3

# AssumeRole.
alice = lasting(json.load(open("alice.json")))
sts = connect("sts", alice, "ONE")
narrow, wide = (sts.assume_role(**ROLE, **more)["Credentials"] for more in ({"Policy": POLICY}, {}))
assert 3500 < narrow["Expiration"].timestamp() - time.time() <= 3600
of_alice = check_limits("alice", narrow)
with_wide_token = [connect("s3", {**keys, "SessionToken": wide["SessionToken"]}) for keys in (wide, alice, narrow)]
same([code(it.list_buckets) for it in with_wide_token], [None, None, "InvalidToken"])
same(code(connect("s3", {**wide, "SessionToken": None}).list_buckets), "InvalidAccessKeyId")
same(code(connect("sts", wide).assume_role, **ROLE), "AccessDenied")
same(code(connect("sts", {**alice, "SecretAccessKey": "wrong"}).assume_role, **ROLE), "SignatureDoesNotMatch")
same(code(sts.assume_role, **ROLE, PolicyArns=[{"arn": ROLE["RoleArn"]}]), "ValidationError")
by_address = policy(rule("Allow", "*", "*", Condition={"IpAddress": {"aws:SourceIp": "127.0.0.1"}}))
same(code(sts.assume_role, **ROLE, Policy=by_address), "MalformedPolicyDocument")

# AssumeRoleWithWebIdentity.
fetches = []
def provider(request):
    fetches.append(request.path)
    return 200, issuer.pages[request.path]
mock = Mock(provider)
issuer = Issuer(mock.url)
def assume(token): return sts.assume_role_with_web_identity(**ROLE, WebIdentityToken=token, Policy=POLICY)["Credentials"]
good, forged = issuer.token("b-17"), issuer.token("b-17", is_signed=False)
same(code(assume, token=good), "InvalidIdentityToken")
run("dfs", "user", "provider", mock.url)
of_bob = check_limits("bob", assume(good))
same(code(assume, token=issuer.token("b-17", seconds=-2)), "ExpiredTokenException")
same(code(assume, token=issuer.token("stranger")), "AccessDenied")
bad = ["not a token", issuer.token("b-17", audience="mail")] + [forged] * 20
same(set(together(lambda token: code(assume, token=token), bad)), {"InvalidIdentityToken"})
assert fetches.count("/keys") < 8, fetches

run("dfs", "s3", "key", "revoke", alice["AccessKeyId"]); ends(of_alice, "of-alice")
run("dfs", "user", "disable", "bob"); ends(of_bob, "of-bob")
same(code(assume, token=good), "AccessDenied")
mock.check()
END
soon says 'for S3 at' dfs audit search
