#!/usr/bin/env bash
# Fills the lower layer of an overlay.
set -euo pipefail

mkdir a b c && for f in a/one a/two b/three c/four; do echo $f > $f; done
ln -s one a/link
