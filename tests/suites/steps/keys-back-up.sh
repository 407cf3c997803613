#!/usr/bin/env bash
# Copies the key servers and the secrets of the running cluster in `$1` to `$2`.
set -euo pipefail

mkdir -p "$2/nodes" && cp -a "$1/root.key" "$1/admin" "$2" &&
    cd "$1" &&
    for _ in $(seq 20); do tar cf "$2.tar" --exclude '*ballast*' nodes/keys-? && break; done &&
    tar xf "$2.tar" -C "$2"
