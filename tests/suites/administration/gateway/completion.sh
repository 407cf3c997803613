#!/usr/bin/env bash
# A large upload is completed in place.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

gateway ONE; dfs s3 limit set unlimited
boto <<'END'
s3, part = client("alice"), os.urandom(64 << 20)
s3.create_bucket(Bucket="large")
U = {"Bucket": "large", "Key": "k", "UploadId": s3.create_multipart_upload(Bucket="large", Key="k")["UploadId"]}
upload = lambda first: [{"PartNumber": n, "ETag": s3.upload_part(**U, PartNumber=n, Body=part)["ETag"]} for n in range(first, 81, 4)]
parts = sorted(sum(together(upload, range(1, 5)), []), key=lambda it: it["PartNumber"])
begun = time.time(); s3.complete_multipart_upload(**U, MultipartUpload={"Parts": parts})
print(f"5 GiB are completed in {time.time() - begun:.3f} s")
begun = time.time(); s3.copy_object(Bucket="large", Key="copy", CopySource="large/k")
print(f"and copied in {time.time() - begun:.3f} s")
same(s3.get_object(Bucket="large", Key="copy", Range=f"bytes=-{len(part)}")["Body"].read(), part)
END
