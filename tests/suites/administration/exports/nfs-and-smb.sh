#!/usr/bin/env bash
# NFS and SMB clients go on while a node is killed.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

python3 -m venv py; py/bin/pip install -q smbprotocol==1.17.0
PYTHON=$L/py/bin/python "$SCRIPTS/../exports/run.sh"
