"""The S3 objects of aee6836f.sh."""

import hashlib
import json
import pathlib
import sys

import boto3

KEY = json.loads(pathlib.Path("kept/s3.json").read_text())
BUCKET = {"Bucket": "photos"}
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
CORS = [{"AllowedMethods": ["GET"], "AllowedOrigins": ["https://example.org"]}]
NAME, BODY = "2026/a cat+é", b"whiskers " * 600

s3 = boto3.client(
    "s3",
    endpoint_url="http://127.0.0.1:9000",
    region_name="us-east-1",
    aws_access_key_id=KEY["access_key"],
    aws_secret_access_key=KEY["secret_key"],
)


def begin(name):
    upload = s3.create_multipart_upload(**BUCKET, Key=name)["UploadId"]
    s3.upload_part(**BUCKET, Key=name, UploadId=upload, PartNumber=1, Body=BODY)


def complete():
    (upload,) = s3.list_multipart_uploads(**BUCKET)["Uploads"]
    which = {**BUCKET, "Key": upload["Key"], "UploadId": upload["UploadId"]}
    parts = [{"PartNumber": it["PartNumber"], "ETag": it["ETag"]} for it in s3.list_parts(**which)["Parts"]]
    s3.complete_multipart_upload(**which, MultipartUpload={"Parts": parts})


def fill():
    s3.create_bucket(**BUCKET)
    s3.put_bucket_cors(**BUCKET, CORSConfiguration={"CORSRules": CORS})
    s3.put_object(**BUCKET, Key=NAME, Body=BODY, ContentType="image/jpeg", Metadata={"by": "alice"}, Tagging="pet=cat")
    s3.copy_object(**BUCKET, Key="copy", CopySource={**BUCKET, "Key": NAME})
    s3.put_object(**BUCKET, Key="secret", Body=BODY, **CUSTOMER)
    begin("in-parts")
    complete()
    begin("unfinished")


def check():
    digest = hashlib.md5(BODY)
    assert [it["Key"] for it in s3.list_objects_v2(**BUCKET)["Contents"]] == [NAME, "copy", "in-parts", "secret"]
    assert s3.get_bucket_cors(**BUCKET)["CORSRules"] == CORS
    for name in (NAME, "copy"):
        found = s3.get_object(**BUCKET, Key=name)
        assert (found["Body"].read(), found["ETag"]) == (BODY, f'"{digest.hexdigest()}"')
        assert (found["ContentType"], found["Metadata"]) == ("image/jpeg", {"by": "alice"})
        assert s3.get_object_tagging(**BUCKET, Key=name)["TagSet"] == [{"Key": "pet", "Value": "cat"}]
    assert s3.get_object(**BUCKET, Key="secret", **CUSTOMER)["Body"].read() == BODY
    complete()
    for name in ("in-parts", "unfinished"):
        found = s3.get_object(**BUCKET, Key=name)
        assert (found["Body"].read(), found["ETag"]) == (BODY, f'"{hashlib.md5(digest.digest()).hexdigest()}-1"')


{"fill": fill, "check": check}[sys.argv[1]]()
