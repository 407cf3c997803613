# shellcheck shell=bash
# `gateway NAME [OPTIONS]` starts one at `$NAME`. `boto` runs Python with clients for two users.
gateway() {
    local name=$1 at; at=127.0.0.1:$(port); shift
    # At this one, even two users begin in the shared session.
    if [ "$name" = ONE ]; then set -- --early-sessions 0 "$@"; fi
    dfs gateway --listen "$at" "$@" > "$name.ready" 2>> "$D/log/gateway-$name.log" &
    export "$name=http://$at" "${name}_pid=$!"
    soon grep -q ready "$name.ready"
}
chmod 1777 "$M"
for user in alice bob; do dfs user add $user > /dev/null; dfs s3 key add $user -o json > $user.json; done
AWS_ACCESS_KEY_ID=$(jq -r .access_key alice.json)
AWS_SECRET_ACCESS_KEY=$(jq -r .secret_key alice.json)
export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_DEFAULT_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true
cat > common.py <<'END'
import boto3, botocore, concurrent.futures, hashlib, json, os, socket, subprocess, time, urllib.request
M = os.environ["M"]
def client(user, at="ONE"):
    key = json.load(open(f"{user}.json"))
    config = botocore.config.Config(retries={"total_max_attempts": 1}, signature_version="s3v4", max_pool_connections=64, read_timeout=int(os.environ.get("PATIENCE", 60)))
    return boto3.client("s3", endpoint_url=os.environ[at], config=config,
        aws_access_key_id=key["access_key"], aws_secret_access_key=key["secret_key"])
def code(call, **arguments):
    try: call(**arguments)
    except botocore.exceptions.ClientError as error: return error.response["Error"]["Code"]
def same(got, wanted): assert got == wanted, f"{got!r:.300} is not {wanted!r:.300}"
def together(work, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool: return list(pool.map(work, items))
END
boto() { "$(dirname "$(command -v s3cmd)")/python" -c "from common import *
$(cat)"; }
