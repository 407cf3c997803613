"""Copies `source` to a bucket and back, with a thread for each connection of the default pool."""

import os
from concurrent.futures import ThreadPoolExecutor

import boto3

s3 = boto3.client("s3", endpoint_url=os.environ["ONE"])
s3.create_bucket(Bucket="boto3")
with ThreadPoolExecutor(10) as pool:
    list(pool.map(lambda key: s3.upload_file(f"source/{key}", "boto3", key), os.listdir("source")))
    keys = s3.get_paginator("list_objects_v2").paginate(Bucket="boto3").search("Contents[].Key")
    list(pool.map(lambda key: s3.download_file("boto3", key, f"boto3/{key}"), keys))
