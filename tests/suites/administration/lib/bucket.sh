# shellcheck shell=bash
# Starts an S3 server for the backup repository.
export AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret; s3=$(port); master=$(port); filer=$(port); mkdir weed
echo '{"identities": [{"name": "dfs", "credentials": [{"accessKey": "key", "secretKey": "secret"}], "actions": ["Admin"]}]}' > s3.json
ports="-master.port=$master -master.port.grpc=$(port) -volume.port=$(port) -volume.port.grpc=$(port)"
ports+=" -filer.port=$filer -filer.port.grpc=$(port) -s3.port=$s3 -s3.port.grpc=$(port)"
# shellcheck disable=SC2034,SC2086 # Split into words on purpose. The calling script uses it.
store() { weed server -dir=weed -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.volumeSizeLimitMB=200 -s3 -s3.config=s3.json $ports >> weed.log 2>&1 & weed=$!; }
store; R=http://127.0.0.1:$s3/backups/site
soon curl -fsX PUT --aws-sigv4 aws:amz:us-east-1:s3 --user key:secret -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "http://127.0.0.1:$s3/backups"
AWS_SECRET_ACCESS_KEY=wrong fails 403 dfs backup init "$R"; dfs backup init "$R"
