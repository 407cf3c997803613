#!/usr/bin/env bash
# What no wait can cure ends a resumed mount and a schedule.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/users.sh"

# The certificate is revoked between the rehearsal and the start of the new program.
cat > late <<'END'
#!/bin/sh
[ "$DFS_HANDOVER" != resume ] || { dfs cert revoke alice; sleep 1; } < /dev/null
exec dfs "$@"
END
chmod +x late; fails 'has ended' dfs upgrade mount alice --program late; grep -q 'refuses this mount' alice.log

echo 'a passphrase for a test' > passphrase; export DFS_PASSPHRASE_FILE=passphrase; mkdir "$M/gone"; dfs backup init repository
timeout 60 dfs backup create "$M/gone" --to repository --every 1s & job=$!; soon says /gone dfs backup list repository
soon rmdir "$M/gone"; code=0; wait $job || code=$?; is $code 1
