#!/usr/bin/env bash
# Rclone and restic behind HAProxy.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

REPOSITORY=$SCRIPTS/../../..
gateway ONE; gateway TWO; gateway THREE; dfs s3 limit set unlimited
FRONT=http://127.0.0.1:$(port); export FRONT
sed -E "s/bind :8080/bind ${FRONT#*//}/; s/10.0.0.1:9000/${ONE#*//}/; s/10.0.0.2:9000/${TWO#*//}/; s/10.0.0.3:9000/${THREE#*//}/" \
    "$REPOSITORY/packaging/haproxy.cfg" > haproxy.cfg
haproxy -db -f haproxy.cfg > haproxy.log 2>&1 &
soon curl -fs "$FRONT/_dfs/ready"
mkdir -p tree/sub; seq 5000000 > tree/sub/numbers; for n in {1..200}; do echo "$n" > "tree/file $n"; done
# rclone 1.60 does not start if this is set.
unset AWS_CA_BUNDLE
export RCLONE_S3_PROVIDER=Other RCLONE_S3_ENV_AUTH=true RCLONE_S3_ENDPOINT=$FRONT RESTIC_PASSWORD=secret
rclone -q sync tree :s3:synced; rclone -q check tree :s3:synced; diff -r tree "$M/synced"
export RESTIC_REPOSITORY=s3:$FRONT/restic
restic -q init; restic -q backup tree; restic -q check --read-data; restic -q restore latest --target back; diff -r tree back/tree
restic -q forget --keep-last 1 --prune
boto <<'END'
s3 = client("alice", "FRONT")
def write(n):
    end = time.time() + 6
    while time.time() < end: s3.put_object(Bucket="synced", Key=f"busy{n}", Body=b"x" * (100_000 if n < 4 else 100))
subprocess.Popen("sleep 2; kill $THREE_pid", shell=True)
together(write, range(6))
END
# shellcheck disable=SC2154 # `gateway` sets it.
wait "$THREE_pid"
echo "no request failed while a gateway stopped"
