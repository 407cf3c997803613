#!/usr/bin/env bash
# Writes one database from the mounts `$1` and `$2` at once.
set -euo pipefail

sqlite3 "$1/db" 'create table counter(n); insert into counter values(0); create table rows(name)'
python3 count.py "$1/db" 40 & python3 count.py "$2/db" 40 & wait
