#!/usr/bin/env bash
# Lifecycle rules delete what is old and matches, and only what their user may delete.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

METRICS=127.0.0.1:$(port); export METRICS
gateway ONE --metrics "$METRICS"; dfs s3 limit set unlimited > /dev/null
boto <<'END'
alice, bob, B = client("alice"), client("bob"), {"Bucket": "aging"}
DAY = {"Expiration": {"Days": 1}}
ABORT = {"AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1}}

def rule(name, **fields): return {"ID": name, "Status": "Enabled", **fields}
def configure(user, *rules):
    return code(user.put_bucket_lifecycle_configuration, **B, LifecycleConfiguration={"Rules": rules})
def age(path): subprocess.run(f"touch -c -d '3 days ago' {path}", shell=True, check=True, cwd=f"{M}/{B['Bucket']}")
def old_object(key, **more):
    alice.put_object(**B, Key=key, **more)
    age(key)
def old_upload(user, key):
    upload = user.create_multipart_upload(**B, Key=key)["UploadId"]
    user.upload_part(**B, Key=key, UploadId=upload, PartNumber=1, Body=b"part")
    age(f".dfs-uploads-*/{upload}")
def uploads(user): return [it["Key"] for it in user.list_multipart_uploads(**B).get("Uploads", [])]
def counter(name):
    page = urllib.request.urlopen(f"http://{os.environ['METRICS']}/metrics").read().decode()
    return float(page.split(f"\ndfs_gateway_{name}_total ")[1].split()[0])
def wait_for(name, count):
    end = time.time() + 30
    while counter(name) < count and time.time() < end: time.sleep(.1)
    same(counter(name), count)

# Refused rules change nothing.
alice.create_bucket(**B); os.chmod(f"{M}/aging", 0o777)
same(configure(bob, rule("all", Filter={}, **DAY)), "AccessDenied")
same(configure(alice, rule("now", Filter={}, Expiration={"Days": 0})), "InvalidArgument")
same(configure(alice, rule("cold", Filter={}, Transitions=[{"Days": 1, "StorageClass": "GLACIER"}])), "NotImplemented")
same(code(alice.get_bucket_lifecycle_configuration, **B), "NoSuchLifecycleConfiguration")

for key in "log/closed/old", "log/deep/old", "log/old", "other": old_object(key)
os.chown(f"{M}/aging/log/closed", 0, 0)
alice.put_object(**B, Key="log/young")
old_object("tmp/both", Body=b"large", Tagging="k=v")
old_object("tmp/small", Tagging="k=v")
old_object("tmp/untagged", Body=b"large")
old_upload(alice, "log/a"); old_upload(bob, "log/b"); old_upload(bob, "other")
alice.create_multipart_upload(**B, Key="log/young")
rules = [
    rule("logs", Prefix="log/", **DAY, **ABORT),
    rule("tagged", Filter={"And": {"Prefix": "tmp/", "Tags": [{"Key": "k", "Value": "v"}], "ObjectSizeGreaterThan": 1}}, **DAY),
    rule("off", Filter={"Prefix": ""}, Status="Disabled", **DAY),
    rule("versions", Filter={}, NoncurrentVersionExpiration={"NoncurrentDays": 1}),
]
same(configure(alice, *rules), None)
same(alice.get_bucket_lifecycle_configuration(**B)["Rules"], rules)

# The object in root's directory is refused, which is counted at the end of the scan.
wait_for("lifecycle_failures", 1)
kept = ["log/closed/old", "log/young", "other", "tmp/small", "tmp/untagged"]
same([it["Key"] for it in alice.list_objects_v2(**B)["Contents"]], kept)
same((uploads(alice), uploads(bob)), (["log/young"], ["other"]))
same((counter("expired_objects"), counter("aborted_uploads")), (3, 2))

# New rules run at once, and a date in the past expires objects of any age.
same(configure(alice, rule("past", Filter={"Prefix": "log/y"}, Expiration={"Date": "2020-01-01T00:00:00Z"})), None)
wait_for("expired_objects", 4)
same(code(bob.delete_bucket_lifecycle, **B), "AccessDenied")
alice.delete_bucket_lifecycle(**B)
same(code(alice.get_bucket_lifecycle_configuration, **B), "NoSuchLifecycleConfiguration")

# In a bucket of root, rules leave the uploads of other users alone. Objects are scanned last.
B = {"Bucket": "common"}
os.mkdir(f"{M}/common"); os.chmod(f"{M}/common", 0o777)
old_upload(alice, "a"); old_upload(bob, "b"); old_object("old")
same(configure(alice, rule("all", Filter={}, **DAY, **ABORT)), None)
wait_for("expired_objects", 5)
same((uploads(alice), uploads(bob)), ([], ["b"]))
END
