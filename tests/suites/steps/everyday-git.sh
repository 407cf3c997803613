#!/usr/bin/env bash
# Commits a tree, clones the repository and checks the clone.
set -euo pipefail

git init -q repo
cd repo
git config user.email a@b
git config user.name a
cp -r ../../same/src .
git add -A
git commit -qm one
cd ..
git clone -q repo clone
cd clone
git fsck --strict
git status --porcelain
test -z "$(git status --porcelain)"
