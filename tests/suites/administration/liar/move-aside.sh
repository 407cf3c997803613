#!/usr/bin/env bash
# Moves meta-1 to another port, so that the liar can take its address.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

seq 300000 > "$M/kept"; sync "$M/kept"; stop meta-1
sed -i "s/^listen = .*/listen = \"127.0.0.1:$(port)\"/" "$D/nodes/meta-1/node.toml"
