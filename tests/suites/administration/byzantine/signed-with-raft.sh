#!/usr/bin/env bash
# A mount signs when storage nodes demand it.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

# One mount was forgotten when the key was set.
for name in meta-{1,2,3} storage-{1,2,3}; do sed -i '1i sign_writes = true' "$D/nodes/$name/node.toml"; done
seq 2000000 > "$M/f"; sync "$M/f"
for name in meta-{1,2,3} storage-{1,2,3}; do stop "$name"; start "$name"; soon dfs health; done
truncate -s 6 "$M/f"; echo 4 >> "$M/f"; sync "$M/f"; is "$(anew cat f | xargs)" '1 2 3 4'
soon says 'REFUSED.*by storage' dfs audit search --denied
rm "$M/f"; soon sh -c 'dfs status -o json | jq -e ".orphans == 0"'
