"""Sends every operation in botocore's model of S3, to a full bucket and to an empty one.

An operation is in SUPPORTED, with a check of its effect, or else it must be refused and change
nothing. So a newer botocore tests its new operations without any change here.
"""

import datetime
import functools
import hashlib
import json

from botocore import xform_name
from botocore.exceptions import ClientError
from harness import ANONYMOUS, DENIED, MISSING, OK, Bucket, case, code, expect, is_refusal, run

S3 = Bucket("any").s3
MODEL = S3.meta.service_model
TAGS = [{"Key": "colour", "Value": "red"}]
CORS = [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]
KMS = {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "dfs"}
EXPIRY = {"ID": "old", "Status": "Enabled", "Expiration": {"Days": 30}}
SUPPORTED = set()
# Operations with the buckets that they were sent to.
SENT = set()


class FullBucket(Bucket):
    """Has the objects `file` and `dir/other`, and an unfinished upload to `file`."""

    @classmethod
    def new(cls):
        bucket = super().new("dir/other")
        bucket.put("file", Tagging="colour=red", Metadata={"note": "kept"})
        bucket.upload = {"Key": "file", "UploadId": bucket.create_multipart_upload(Key="file")["UploadId"]}
        bucket.upload_part(**bucket.upload, PartNumber=1, Body=b"part")
        return bucket


def supports(*operations):
    """Registers a check of these operations. It fails unless it sends each of them."""

    def register(check):
        def test():
            bucket = FullBucket.new()
            check(bucket)
            expect([it for it in operations if not {(it, bucket.name), (it, None)} & SENT], [], "never sent:")

        SUPPORTED.update(operations)
        return case(test, check.__name__)

    return register


S3.meta.events.register(
    "before-parameter-build.s3", lambda model, params, **_: SENT.add((model.name, params.get("Bucket")))
)


@supports("CreateBucket", "HeadBucket", "ListBuckets", "DeleteBucket", "DeleteObjects")
def buckets(bucket):
    expect(code(bucket.head_bucket), OK)
    expect(bucket.name in [it["Name"] for it in bucket.s3.list_buckets()["Buckets"]], True)
    expect(code(bucket.delete_bucket), "BucketNotEmpty")
    bucket.delete_objects(Delete={"Objects": [{"Key": "file"}, {"Key": "dir/other"}]})
    bucket.delete_bucket()
    expect((bucket.path.exists(), code(bucket.head_bucket)), (False, "404"))


@supports("GetBucketLocation", "GetBucketVersioning")
def fixed_settings(bucket):
    expect(bucket.get_bucket_location()["LocationConstraint"], None)
    expect(bucket.get_bucket_versioning().get("Status"), None)


@supports("PutObject", "GetObject", "HeadObject", "GetObjectAttributes", "CopyObject", "DeleteObject")
def objects(bucket):
    expect(bucket.read("file"), b"file")
    expect(bucket.head_object(Key="file")["Metadata"], {"note": "kept"})
    expect(bucket.get_object_attributes(Key="file", ObjectAttributes=["ObjectSize"])["ObjectSize"], 4)
    bucket.copy("copy", f"{bucket.name}/file")
    bucket.delete_object(Key="file")
    expect((bucket.read("file"), (bucket.path / "copy").read_bytes()), (MISSING, b"file"))


@supports("ListObjects", "ListObjectsV2", "ListObjectVersions")
def listings(bucket):
    expect(bucket.keys(), ["dir/other", "file"])
    for entries in bucket.list_objects()["Contents"], bucket.list_object_versions()["Versions"]:
        expect([entry["Key"] for entry in entries], ["dir/other", "file"])


@supports("CreateMultipartUpload", "UploadPart", "UploadPartCopy", "ListParts", "CompleteMultipartUpload")
def finished_uploads(bucket):
    [part] = bucket.list_parts(**bucket.upload)["Parts"]
    expect(part["ETag"], f'"{hashlib.md5(b"part").hexdigest()}"')
    parts = [{"PartNumber": 1, "ETag": part["ETag"]}]
    bucket.complete_multipart_upload(**bucket.upload, MultipartUpload={"Parts": parts})
    bucket.copy_in_parts("copy", f"{bucket.name}/dir/other")
    expect((bucket.read("file"), bucket.read("copy")), (b"part", b"dir/other"))


@supports("ListMultipartUploads", "AbortMultipartUpload")
def aborted_uploads(bucket):
    expect([it["UploadId"] for it in bucket.list_multipart_uploads()["Uploads"]], [bucket.upload["UploadId"]])
    bucket.abort_multipart_upload(**bucket.upload)
    expect((bucket.list_multipart_uploads().get("Uploads"), bucket.read("file")), (None, b"file"))


@supports("PutObjectTagging", "GetObjectTagging", "DeleteObjectTagging")
def object_tags(bucket):
    bucket.delete_object_tagging(Key="file")
    expect(bucket.tags("file"), {})
    bucket.put_object_tagging(Key="file", Tagging={"TagSet": TAGS})
    expect((bucket.tags("file"), bucket.read("file")), ({"colour": "red"}, b"file"))


@supports("PutBucketTagging", "GetBucketTagging", "DeleteBucketTagging")
def bucket_tags(bucket):
    bucket.put_bucket_tagging(Tagging={"TagSet": TAGS})
    expect(bucket.get_bucket_tagging()["TagSet"], TAGS)
    bucket.delete_bucket_tagging()
    expect(code(bucket.get_bucket_tagging), "NoSuchTagSet")


@supports("PutBucketCors", "GetBucketCors", "DeleteBucketCors")
def cors(bucket):
    bucket.put_bucket_cors(CORSConfiguration={"CORSRules": CORS})
    expect(bucket.get_bucket_cors()["CORSRules"], CORS)
    bucket.delete_bucket_cors()
    expect(code(bucket.get_bucket_cors), "NoSuchCORSConfiguration")


@supports("PutBucketEncryption", "GetBucketEncryption", "DeleteBucketEncryption")
def encryption(bucket):
    rules = [{"ApplyServerSideEncryptionByDefault": KMS}]
    bucket.put_bucket_encryption(ServerSideEncryptionConfiguration={"Rules": rules})
    expect(bucket.get_bucket_encryption()["ServerSideEncryptionConfiguration"]["Rules"], rules)
    expect(bucket.put("new").get("SSEKMSKeyId"), "dfs")
    bucket.delete_bucket_encryption()
    expect(bucket.put("new").get("SSEKMSKeyId"), None)


@supports("PutBucketAcl", "GetBucketAcl", "PutObjectAcl", "GetObjectAcl")
def acls(bucket):
    bucket.put_bucket_acl(ACL="public-read")
    bucket.put_object_acl(Key="file", ACL="public-read")
    for acl in bucket.get_bucket_acl(), bucket.get_object_acl(Key="file"):
        expect(sorted(grant["Permission"] for grant in acl["Grants"]), ["FULL_CONTROL", "READ"])
    expect((bucket.by(ANONYMOUS).keys(), bucket.by(ANONYMOUS).read("file")), (["dir/other", "file"], b"file"))


@supports("PutBucketPolicy", "GetBucketPolicy", "GetBucketPolicyStatus", "DeleteBucketPolicy")
def policies(bucket):
    bucket.allow(("*", "get"))
    expect(len(json.loads(bucket.get_bucket_policy()["Policy"])["Statement"]), 1)
    expect(bucket.get_bucket_policy_status()["PolicyStatus"], {"IsPublic": True})
    expect(bucket.by(ANONYMOUS).read("file"), b"file")
    bucket.delete_bucket_policy()
    expect((code(bucket.get_bucket_policy), bucket.by(ANONYMOUS).read("file")), ("NoSuchBucketPolicy", DENIED))


@supports("PutPublicAccessBlock", "GetPublicAccessBlock", "DeletePublicAccessBlock")
def public_access_block(bucket):
    bucket.block("BlockPublicAcls")
    expect(bucket.get_public_access_block()["PublicAccessBlockConfiguration"]["BlockPublicAcls"], True)
    expect(code(bucket.put, "new", ACL="public-read"), DENIED)
    bucket.delete_public_access_block()
    expect(code(bucket.get_public_access_block), "NoSuchPublicAccessBlockConfiguration")


@supports("PutBucketLifecycleConfiguration", "GetBucketLifecycleConfiguration", "DeleteBucketLifecycle")
def lifecycle(bucket):
    rules = [{**EXPIRY, "Filter": {"Prefix": "dir/"}}]
    bucket.put_bucket_lifecycle_configuration(LifecycleConfiguration={"Rules": rules})
    expect(bucket.get_bucket_lifecycle_configuration()["Rules"], rules)
    bucket.delete_bucket_lifecycle()
    expect(code(bucket.get_bucket_lifecycle_configuration), "NoSuchLifecycleConfiguration")


@supports("PutBucketLifecycle", "GetBucketLifecycle")
def deprecated_lifecycle(bucket):
    rules = [{**EXPIRY, "Prefix": "dir/"}]
    bucket.put_bucket_lifecycle(LifecycleConfiguration={"Rules": rules})
    expect(bucket.get_bucket_lifecycle()["Rules"], rules)


def example(shape, known):
    """The least value of a shape that botocore accepts. `known` has values by members' names."""
    if shape.type_name == "structure":
        names = {*shape.required_members, shape.serialization.get("payload")} - {None}
        if shape.is_tagged_union:
            names = list(shape.members)[:1]
        return {name: known[name] if name in known else example(shape.members[name], known) for name in names}
    if shape.type_name == "list":
        return [example(shape.member, known)]
    least = max(shape.metadata.get("min", 1), 1)
    if shape.type_name == "string":
        return shape.enum[0] if shape.enum else "x" * least
    time = datetime.datetime(2099, 1, 1)
    return {"integer": least, "long": least, "boolean": True, "blob": b"x", "map": {}, "timestamp": time}[
        shape.type_name
    ]


def send_generated(operation, bucket):
    """Returns the status of the gateway's response."""
    known = {"Bucket": bucket.name, "Key": "file", **vars(bucket).get("upload", {})}
    known["CopySource"] = known["RenameSource"] = f"{bucket.name}/dir/other"
    arguments = example(MODEL.operation_model(operation).input_shape, known)
    try:
        response = getattr(bucket.s3, xform_name(operation))(**arguments)
    except ClientError as error:
        response = error.response
    expect("x-amz-request-id" in response["ResponseMetadata"]["HTTPHeaders"], True, f"{operation} reached dfs:")
    return response["ResponseMetadata"]["HTTPStatusCode"]


def send_all(new_bucket):
    bucket = new_bucket()
    before = bucket.tree()
    for operation in MODEL.operation_names:
        status = send_generated(operation, bucket)
        changes = bucket.changes_since(before)
        may_succeed = operation in SUPPORTED
        if not is_refusal(status) and not (may_succeed and status < 300):
            expect(status, "a refusal", operation)
        if not may_succeed or status >= 300 or operation.startswith(("Get", "Head", "List")):
            expect(changes, {}, f"{operation} ({status})")
        if changes:
            bucket = new_bucket()
            before = bucket.tree()
    print(f"sent {len(MODEL.operation_names)} operations, of which {len(SUPPORTED)} are supported")


case(functools.partial(send_all, FullBucket.new), "every_operation_on_a_full_bucket")
case(functools.partial(send_all, Bucket.new), "every_operation_on_an_empty_bucket")

if __name__ == "__main__":
    run()
