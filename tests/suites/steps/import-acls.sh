#!/usr/bin/env bash
# Adds access lists and a capability to the tree of import-tree.sh.
set -euo pipefail

setfacl -m u:1234:rw,g:5678:r large
setfacl -d -m u:1234:rwx deep .
setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 setuid
