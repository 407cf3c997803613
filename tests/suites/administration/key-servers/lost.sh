#!/usr/bin/env bash
# Two lost key servers are replaced and a stranger's backup is refused.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

echo one > "$M/one"; dfs keys backup backup <<< 'a long passphrase'
stop keys-2 keys-3
for name in keys-2 keys-3; do
    soon dfs keys replace "$D" $name "127.0.0.1:$(port)"; serve "$D/nodes/$name"
done
soon dfs health; is "$(anew cat one)" one

dfs init other --meta 1=127.0.0.1:9 --storage 1=127.0.0.1:8; cp "$D/cluster.toml" other
fails 'has never had' dfs keys restore backup other <<< 'a long passphrase'
