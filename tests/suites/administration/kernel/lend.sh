#!/usr/bin/env bash
# Lends a volume with a small quota through a token.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

dfs volume create "$M/lent" --bytes 1G --owner giver; chmod 755 "$M/lent"; dfs acl set "$M/lent" user:giver=all
dfs quota set "$M/lent" --user giver --bytes 8M --inodes 1000
# shellcheck disable=SC2094 # The command does not read that file.
dfs token issue "$M/lent" --permissions read,write,delete --for 12h --as giver --to holder > token
