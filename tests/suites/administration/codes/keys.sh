#!/usr/bin/env bash
# Raises and clears the health codes of keys.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/codes.sh"

write old; raised NO_KEY_BACKUP; dfs keys backup first <<< 'a long passphrase'; cleared NO_KEY_BACKUP
dfs keys rotate /; survives KEY_BACKUP_STALE; dfs keys backup second <<< 'a long passphrase'; cleared KEY_BACKUP_STALE
soon says destroy-keys dfs audit search; stop keys-1 keys-2 keys-3; dfs keys restore first "$D" <<< 'a long passphrase'
start keys-1 keys-2 keys-3; survives KEYS_LOST; rm "$M/old"; cleared KEYS_LOST

raised KEY_SERVICE_SOFT; export SOFTHSM2_CONF=$L/hsm.conf; mkdir hsm; echo "directories.tokendir = $L/hsm" > hsm.conf
softhsm2-util --init-token --free --label dfs --so-pin 123456 --pin 123456; echo 654321 > pin
for name in keys-1 keys-2 keys-3; do
    printf '[node.wrapper]\nkind = "pkcs11"\nmodule = "/usr/lib/softhsm/libsofthsm2.so"\ntoken = "dfs"\npin_file = "%s"\n' \
        "$L/pin" >> "$D/nodes/$name/node.toml"
    restart $name
done
survives KEY_WRAPPER_FAILED; echo 123456 > pin; cleared KEY_WRAPPER_FAILED; cleared KEY_SERVICE_SOFT
raised NO_CUSTODIANS; dfs keys custodians init --to shares; cleared NO_CUSTODIANS
