#!/usr/bin/env bash
# Kubernetes accepts the chart, its pods form a cluster, and a real kubelet gives its volumes to pods.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

micromamba create -qy -p "$L/programs" -c conda-forge etcd kubernetes-{helm,client,server} python pyyaml
PATH=$L/programs/bin:$PATH
"$SCRIPTS/../kubernetes/chart.sh"
python3 "$SCRIPTS/../kubernetes/pods.py"
"$SCRIPTS/../kubernetes/node/run.py" test --noexec
