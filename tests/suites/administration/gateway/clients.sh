#!/usr/bin/env bash
# Five clients with default settings write and read many small objects at the default rate.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

gateway ONE --private-buckets
programs=$SCRIPTS/../s3/long
export OBJECTS=${OBJECTS:-5000} AWS_ENDPOINT_URL=$ONE AWS_REGION=us-east-1 NODE_PATH=$DFS_GATEWAY_CLIENTS/node_modules
# rclone 1.60 does not start if this is set.
unset AWS_CA_BUNDLE
mkdir source
head -c $((OBJECTS * 4096)) /dev/urandom | split -b 4096 -d -a 6 - source/

# Each client copies `source` to a new bucket, and that to a directory. Both have the client's name.
with_cli() {
    aws s3 mb s3://cli > /dev/null
    aws s3 sync --only-show-errors source s3://cli
    aws s3 sync --only-show-errors s3://cli cli
}
with_boto3() { python3 "$programs/with_boto3.py"; }
with_javascript() { node "$programs/with_javascript.cjs"; }
with_zarr() { "$DFS_GATEWAY_CLIENTS/bin/python" "$programs/with_zarr.py"; }
with_rclone() {
    local remote=":s3,provider=Other,env_auth,region=us-east-1,endpoint='$ONE':rclone"
    rclone -q copy source "$remote" 2>&1 | tee rclone.log
    rclone -q copy "$remote" rclone 2>&1 | tee -a rclone.log
    # rclone repeats a failed run, so its exit status can hide errors.
    [ ! -s rclone.log ]
}

round_trip() {
    local name=$1 key begun=$SECONDS
    dfs user add "$name" > /dev/null
    key=$(dfs s3 key add "$name" -o json)
    AWS_ACCESS_KEY_ID=$(jq -r .access_key <<< "$key")
    AWS_SECRET_ACCESS_KEY=$(jq -r .secret_key <<< "$key")
    mkdir "$name"
    "with_$name"
    diff -rq source "$name"
    is "$(stat -c %a "$M/$name")" 700
    echo "$name wrote and read $OBJECTS objects in $((SECONDS - begun)) s"
}

declare -A running
failed=
for name in ${CLIENTS:-cli boto3 javascript rclone zarr}; do
    round_trip "$name" &
    running[$name]=$!
done
for name in "${!running[@]}"; do wait "${running[$name]}" || failed+=" $name"; done
node "$programs/presigned.cjs"
is "$failed" ""
