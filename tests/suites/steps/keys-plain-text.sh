#!/usr/bin/env bash
# Starts a key server whose OpenBao has a remote address without TLS.
set -euo pipefail

dfs init c --meta 1=127.0.0.1:9 --keys 1=127.0.0.1:8
cd c/nodes/keys-1
printf '[node.wrapper]\nkind = "openbao"\nurl = "http://192.0.2.1/v1/t"\ntoken_file = "t"' >> node.toml
timeout 20 dfs keys --config node.toml --listen 127.0.0.1:0
