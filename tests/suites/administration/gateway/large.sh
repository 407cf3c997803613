#!/usr/bin/env bash
# Uploads of 5 GiB complete. This needs 25 GB of disk.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

gateway ONE
python3 "$SCRIPTS/../s3/long/large.py"
