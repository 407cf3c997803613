#!/usr/bin/env bash
# Changes the tree of import-tree.sh.
set -euo pipefail

echo new > deep/new
setfacl -b deep/new
echo more >> many/1
chmod 600 many/2
rm many/3
mkdir many/3
cp -a large copy
mv copy deep/hard
ln -f many/4 many/5
