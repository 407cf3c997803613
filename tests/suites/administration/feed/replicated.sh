#!/usr/bin/env bash
# Checks a replicated stream of the installed NATS server. The arguments name further checks.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

python3 "$SCRIPTS/../feed/replicated.py" nats-server "$@"
