#!/usr/bin/env bash
# Works with ordinary tools in `$1`, on a user's mount.
set -euo pipefail

cd "$1"
mkdir work
cd work
seq 200000 > a
cp a b
mv b c
cmp a c
mkdir d
for i in $(seq 100); do echo "$i" > "d/$i"; done
tar cf t d
rm -r d
tar xf t
# shellcheck disable=SC2012 # These names are plain.
test "$(ls d | wc -l)" = 100
git init -q r
cd r
cp ../a .
git add a
git -c user.name=a -c user.email=a@a commit -qm a
git fsck
cd ..
sqlite3 db 'create table t(x); insert into t values (7); select x from t' | grep 7
dd if=/dev/zero of=big bs=1M count=20 conv=fsync status=none
truncate -s 5 big
test -w a
chmod 400 a
! test -w a
