#!/bin/bash
# Lays out /etc/dfs as `dfs init` does. A Secret is read-only, and a client renews its certificate.
set -euo pipefail
umask 077
cd /etc/dfs
mkdir -p credentials
cp /seed/host/* credentials
sed 's/^credentials *=.*/credentials = "credentials"/' credentials/cluster.toml > cluster.toml
rm credentials/cluster.toml
if [ -d /seed/admin ]; then
    mkdir -p admin
    cp /seed/admin/* admin
fi
# The copies have the Secret's mode, which would keep the next start from replacing them.
chmod -R u+w ./*
