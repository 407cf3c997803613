#!/usr/bin/env bash
# Prints the policies in the tree of import-tree.sh.
set -euo pipefail

for name in read_level write_level conflict; do getfattr -n user.dfs.$name . deep deep/er large nothing; done
