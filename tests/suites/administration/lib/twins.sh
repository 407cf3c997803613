# shellcheck shell=bash
# `twin NAME` starts a second process as the primary NAME, and points another server at it.
primary() { dfs status -o json | jq -r '.meta.leader'; }
healthy() { soon dfs health; }
address_of() { sed -n 's/^listen = "\(.*\)"/\1/p' "$D/nodes/$1/node.toml"; }
twin() {
    local old new witness=meta-$((${1#meta-} % 4 + 1))
    old=$(address_of "$1"); new=127.0.0.1:$(port)
    rm -rf twin; mkdir twin; cp -a "$D/nodes/$1" twin/ || true
    sed -i "s/$old/$new/" "twin/$1/node.toml" "$D/nodes/$witness/node.toml"
    serve "twin/$1"
    # shellcheck disable=SC2034 # The calling script uses it.
    TWIN=$!; sleep 1
    stop $witness; start $witness
    sed -i "s/$new/$old/" "$D/nodes/$witness/node.toml"
}
