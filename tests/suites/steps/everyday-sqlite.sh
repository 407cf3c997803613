#!/usr/bin/env bash
# Commits 30 transactions and checks the database.
set -euo pipefail

sqlite3 base.db 'create table t(a integer primary key, b text);' &&
    for i in $(seq 1 30); do sqlite3 base.db "begin; insert into t(b) values(hex(randomblob(500))); insert into t(b) values('x$i'); commit;"; done &&
    test "$(sqlite3 base.db 'select count(*) from t')" = 60 &&
    test "$(sqlite3 base.db 'pragma integrity_check')" = ok
