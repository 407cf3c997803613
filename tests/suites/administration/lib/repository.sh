# shellcheck shell=bash
# The path `$R` for a backup repository, and its passphrase.
printf '\xef\xbb\xbfa long passphrase\r\n' > pass; export DFS_PASSPHRASE_FILE=$L/pass
# shellcheck disable=SC2034 # The calling script uses it.
R=$L/repository
