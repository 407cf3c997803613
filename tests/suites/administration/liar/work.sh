#!/usr/bin/env bash
# Works on three mounts beside the liar.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

# Each step sees the one before it, which another mount has made.
mkdir two user; dfs mount two
dfs user add alice --uid 2001 --to alice > /dev/null; mkdir "$M/v"; chown 2001 "$M/v"; dfs mount --cluster alice/cluster.toml user
for n in {1..20}; do
    echo "$n" > "$M/n"; is "$(cat two/n)" "$n"; mv two/n two/m; [ ! -e "$M/n" ]
    echo "$n" > "two/v/f$n"; is "$(cat "user/v/f$n")" "$n"
    echo "$n" >> user/v/log; echo "$n" >> two/v/log
done
is "$(cat user/v/log)" "$(seq 20 | sed p)"; [ $(($(stat -c %Y "$M/m") - $(date +%s))) -le 5 ]
