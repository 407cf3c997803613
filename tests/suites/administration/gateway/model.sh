#!/usr/bin/env bash
# Random calls through gateways and mounts agree with a model.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/s3-suite.sh"

gateway ONE; gateway TWO; mount_as alice; mount_as bob
suite model
