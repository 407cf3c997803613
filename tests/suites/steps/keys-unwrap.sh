#!/usr/bin/env bash
# Unwraps `$1`, which is in Base64, with the HSM's key `$2` into the file `master`. The other
# arguments are pkcs11-tool and its options.
set -euo pipefail

echo "$1" | base64 -d > wrapped
tail -c 32 wrapped > sealed
"${@:3}" --decrypt --mechanism AES-CBC --id "$2" --input-file sealed --output-file master \
    --iv "$(od -An -tx1 -j1 -N16 wrapped | tr -d ' ')"
