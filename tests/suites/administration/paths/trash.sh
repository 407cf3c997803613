#!/usr/bin/env bash
# The directory that has the trash comes back and users restore their own.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

mkdir "$M/plain" "$M/home"; dfs volume create "$M/volume" --bytes 1M; dfs volume create "$M/home/nested"
for at in plain volume home; do dfs policy set "$M/$at" -R --trash 7d; done
for at in $M/plain $M/volume $M/home/nested; do
    mkdir -p "$at/src/deep"; echo 1 > "$at/README"; echo 2 > "$at/src/deep/main.c"; rm -rf "$at"
    says "$at\$" dfs trash list "$at"
    dfs trash restore "$at/src/deep/main.c"; is "$(ls "$at")" src
    dfs trash restore "$at"; is "$(cat "$at/README" "$at/src/deep/main.c" | xargs)" '1 2'
    rm -r "${at:?}"/*; dfs trash restore "$at"; is "$(anew cat "${at#"$M"/}/README")" 1
done
is "$(dfs volume show "$M/volume" -o json | jq .limit_bytes)" 1048576
is "$(dfs trash list "$M" -o json)" '[]'

chmod 1777 "$M/home"
for name in alice bob; do
    dfs user add $name --to $name.keys; mkdir $name; dfs mount --cluster $name.keys/cluster.toml $name
    mkdir $name/home/$name; echo $name > $name/home/$name/file; rm -r "${name:?}/home/$name"
done
id=$(dfs trash list "$M/home/bob" -o json | jq '.[0].id')
unset DFS_CLUSTER
is "$(dfs trash list alice -o json | jq -r '.[].path')" "$L/alice/home/alice"
fails 'not in the trash' dfs trash restore alice/home/x --id "$id"
fails 'may not empty' dfs trash empty alice
dfs trash restore alice/home/alice; is "$(cat alice/home/alice/file)" alice
echo again > alice/home/alice/file; rm alice/home/alice/file
dfs trash restore alice/home/alice; is "$(cat alice/home/alice/file)" again
