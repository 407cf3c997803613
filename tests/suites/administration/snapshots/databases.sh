#!/usr/bin/env bash
# Databases recover from twenty snapshots under load.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

# Commits that were counted before a snapshot began must be in its copy.
command -v pgbench || apt-get install -yq postgresql
# shellcheck disable=SC2012 # These names are plain.
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -1); V=$M/v; dfs volume create "$V"; chmod 755 "$V"; install -d -o postgres -m 700 "$V/pg" run
as() { (cd /; runuser -u postgres -- env PGHOST="$L/run" "$@"); }
postgres() { as "$bin/pg_ctl" -D "$1" -w -s -l "$L/run/log" -o "-k $L/run -h '' -p $2" start; }
ask() { as "$bin/psql" -p "$1" -Atc "$2"; }
as "$bin/initdb" -D "$V/pg" --auth trust --data-checksums > /dev/null; postgres "$V/pg" 5001
trap 'for at in $V/pg $L/run/copy/pg; do as $bin/pg_ctl -D $at -s -m immediate stop 2> /dev/null || true; done; finish' EXIT
as "$bin/pgbench" -p 5001 -q -i -s 1 2> /dev/null; as "$bin/pgbench" -p 5001 -c 3 -T 3000 > /dev/null 2>&1 &
for mode in wal delete; do
    sqlite3 "$V/$mode.db" "pragma journal_mode=$mode; create table t(n integer primary key, x unique)"; echo 0 > $mode.done
    python3 -uc 'import itertools, sqlite3, sys
database = sqlite3.connect(sys.argv[1], isolation_level=None)
database.execute("pragma synchronous=off")
for n in itertools.count(1):
    database.execute("insert into t values (?, randomblob(500))", (n,))
    print(n)' "$V/$mode.db" >> $mode.done & writers+=" $!"
done
for n in $(seq 20); do
    sleep 1
    # shellcheck disable=SC2046 # Split into words on purpose.
    echo $(ask 5001 'select count(*) from pgbench_history') $(tail -qn 1 wal.done delete.done) > "before.$n"
    dfs snapshot create "$V" --name "$n" > /dev/null
done
# shellcheck disable=SC2086 # Split into words on purpose.
kill $writers; as "$bin/pg_ctl" -D "$V/pg" -s -m immediate stop
for n in $(seq 20); do
    read -r history wal delete < "before.$n"; cp -a "$V/.snapshots/$n" run/copy; rm run/copy/pg/postmaster.pid
    postgres "$L/run/copy/pg" 5002
    is "$(ask 5002 "select count(*) >= $history, coalesce(sum(delta), 0) = (select sum(abalance) from pgbench_accounts) from pgbench_history")" 't|t'
    as "$bin/pg_ctl" -D "$L/run/copy/pg" -s stop; as "$bin/pg_checksums" -D "$L/run/copy/pg" > /dev/null
    for mode in wal delete; do
        is "$(sqlite3 run/copy/$mode.db "pragma integrity_check; select count(*) >= ${!mode}, count(*) = max(n) from t" | paste -sd,)" 'ok,1|1'
    done
    echo "snapshot $n has the $history, $wal and $delete commits before it"; rm -r run/copy
done
