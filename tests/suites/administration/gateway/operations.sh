#!/usr/bin/env bash
# Every operation of S3 works, or is refused and changes nothing.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/s3-suite.sh"

gateway ONE
suite operations
