#!/usr/bin/env bash
# The queries of the manual work.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

MANUAL=$SCRIPTS/../../../docs/guides/feed.md
# Runs the manual's queries on real hourly files.
python3 -m venv python; python/bin/pip install -q duckdb
dfs feed add all; dfs feed run all --files out &
mkdir "$M/d"; for n in $(seq 300); do echo 1234 > "$M/d/$n"; done; echo 5 >> "$M/d/1"; rm -r "$M/d"
soon grep -q '"remove","path":"/d"' -r out; cd out
for n in 1 2; do sleep 1; echo $n > "$M/$n"; dfs snapshot create "$M"; dfs inventory "$M" > inventory-$n.json; done
soon grep -q '"write","path":"/2"' -r .
../python/bin/python - "$MANUAL" <<'END'
import duckdb, re, sys
view, bursts, written, files, growth, cold = re.findall(r"```sql\n(.*?)```", open(sys.argv[1]).read(), re.S)
duckdb.sql(view)
assert duckdb.sql(bursts).fetchall()[0][2] > 150
assert sum(row[2] for row in duckdb.sql(written).fetchall()) == 300 * 5 + 2 + 2 * 2
duckdb.sql(files)
assert duckdb.sql(growth).fetchall() and not duckdb.sql(cold).fetchall()
END
