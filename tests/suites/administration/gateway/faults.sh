#!/usr/bin/env bash
# An unusual request has its full meaning, or is refused before it changes anything.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/s3-suite.sh"

gateway ONE --behind-tls
suite faults
