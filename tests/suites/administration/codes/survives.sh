#!/usr/bin/env bash
# The health code `$1` is raised, and survives a change of the metadata leader.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/codes.sh"

survives "$1"
