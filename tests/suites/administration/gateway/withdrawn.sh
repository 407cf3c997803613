#!/usr/bin/env bash
# A download ends with the right to read, but not with its object's name. A private bucket shows no
# settings. Both hold in the shared session (ONE) and in the caller's own (TWO).
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

gateway ONE; gateway TWO; dfs group add lab > /dev/null
boto <<'END'
import http.client

SIZE = 32 << 20
alice = client("alice")
def run(command): subprocess.run(["bash", "-ec", command], check=True, stdout=subprocess.DEVNULL)
def put(bucket): alice.put_object(Bucket=bucket, Key="deep/big", Body=bytes(SIZE))
def grant(bucket):
    os.chmod(f"{M}/{bucket}", 0o700)
    rule = {"Effect": "Allow", "Principal": {"AWS": "bob"}, "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/deep/big"}
    alice.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [rule]}))
def join(bucket):
    run(f"""dfs user set bob --group lab; chmod 750 {M}/{bucket}
        chgrp "$(dfs group show lab -o json | jq .gid)" {M}/{bucket}""")
def nothing(bucket): pass

cases = [
    ("bob", "ONE", nothing, lambda it: os.chmod(f"{M}/{it}/deep/big", 0o600), False),
    ("bob", "TWO", nothing, lambda it: os.chmod(f"{M}/{it}/deep/big", 0o600), False),
    ("bob", "ONE", nothing, lambda it: os.chmod(f"{M}/{it}", 0o700), False),
    ("bob", "ONE", nothing, lambda it: run(f"dfs acl set {M}/{it} user:alice=read"), False),
    ("alice", "ONE", nothing, lambda it: run(f"dfs acl set {M}/{it} user:bob=read"), False),
    ("bob", "ONE", grant, lambda it: alice.delete_bucket_policy(Bucket=it), False),
    ("bob", "ONE", join, lambda it: run("dfs user set bob --group 4000"), False),
    ("bob", "ONE", grant, nothing, True),
    ("bob", "ONE", grant, lambda it: alice.put_object(Bucket=it, Key="deep/big", Body=b"new"), True),
    ("bob", "ONE", nothing, lambda it: alice.delete_object(Bucket=it, Key="deep/big"), True),
    ("alice", "ONE", nothing, lambda it: os.chmod(f"{M}/{it}/deep/big", 0), True),
]
buckets = [f"case-{number}" for number in range(len(cases))]
for bucket, (_, _, prepare, _, _) in zip(buckets, cases):
    alice.create_bucket(Bucket=bucket); put(bucket); prepare(bucket)
# So that nobody counts as busy.
time.sleep(5)
answers = []
for bucket, (user, at, _, _, _) in zip(buckets, cases):
    url = client(user, at).generate_presigned_url("get_object", {"Bucket": bucket, "Key": "deep/big"})
    answers.append(urllib.request.urlopen(url))
for bucket, (_, _, _, change, _) in zip(buckets, cases): change(bucket)
time.sleep(2)
def ends_whole(answer):
    try: return answer.read() == bytes(SIZE)
    except (http.client.IncompleteRead, ConnectionError): return False
same([ends_whole(it) for it in answers], [it[-1] for it in cases])

alice.create_bucket(Bucket="private"); os.chmod(f"{M}/private", 0o700)
for bob in (client("bob", "ONE"), client("bob", "TWO")):
    for call in (bob.get_bucket_tagging, bob.get_bucket_cors, bob.get_bucket_encryption, bob.get_public_access_block,
                 bob.get_bucket_policy, bob.get_bucket_lifecycle_configuration):
        same([code(call, Bucket="private") for _ in range(2)], ["AccessDenied"] * 2)
END
