#!/usr/bin/env bash
# A form upload and a public link work in Chromium.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/gateways.sh"

gateway ONE --private-buckets
"$DFS_GATEWAY_CLIENTS/bin/python" "$SCRIPTS/../s3/long/browser.py"
