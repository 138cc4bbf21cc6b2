"""Usage: s3_client.py URL KEY BYTES METADATA_NAME

Stores an object, and checks that it reads the same back.
"""

import os
import sys

import boto3
from botocore.config import Config

BUCKET = "shop"


def main(url, key, size, metadata_name):
    # Retries would hide failures.
    client = boto3.client("s3", endpoint_url=url, region_name="us-east-1", config=Config(retries={"total_max_attempts": 1}))
    body = os.urandom(int(size))
    if not client.list_buckets()["Buckets"]:
        client.create_bucket(Bucket=BUCKET)
    client.put_object(Bucket=BUCKET, Key=key, Body=body, Metadata={metadata_name: "7"})
    stored = client.get_object(Bucket=BUCKET, Key=key)
    assert stored["Body"].read() == body, "the content differs"
    assert {name.lower(): value for name, value in stored["Metadata"].items()} == {metadata_name: "7"}, stored["Metadata"]


if __name__ == "__main__":
    sys.tracebacklimit = 0
    main(*sys.argv[1:])
