#!/usr/bin/env bash
# Ordinary use: files, names that do not exist, locks, and more than one segment of data.
set -euo pipefail

python3 -c "
import os
for i in range(300):
    with open(f'file-{i}', 'w') as out: print(i, file=out)
    assert open(f'file-{i}').read() == f'{i}\n'
    assert not os.path.exists(f'no-file-{i}')"
sqlite3 data.db 'create table t(x); insert into t values (1), (2); select sum(x) from t'
head -c 100M /dev/zero > big && sync big && rm -rf file-1* big
ls -lR . > /dev/null && df . > /dev/null && chmod 600 file-2* && truncate -s 5 file-2*
