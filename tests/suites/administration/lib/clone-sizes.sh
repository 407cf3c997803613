# shellcheck shell=bash
# Measures what a clone shares, and how many MiB the cluster uses.
shared() { getfattr --absolute-names --only-values -n user.dfs.shared "$1"; }
used() { df -BM --output=used "$M" | tail -1 | tr -dc 0-9; }
below() { [ "$(used)" -lt "$1" ]; }
