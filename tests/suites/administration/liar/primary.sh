#!/usr/bin/env bash
# Changes the primary until the liar `is` or `isnt` the primary, as `$1` says.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/primary.sh"

primary "$1"
