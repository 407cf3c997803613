# PostgreSQL has its data on the mount. pgbench runs while a storage node and then the metadata
# leader are killed. Afterwards PostgreSQL is killed too, and must recover every transaction.

bin=/usr/lib/postgresql/15/bin
sockets=$(mktemp -d /tmp/dfs-pgbench.XXXXXX)
chown postgres "$sockets"
install -d -o postgres -m 700 "$MOUNT/postgres"
as() { (cd / && runuser -u postgres -- env PGHOST="$sockets" PGDATA="$MOUNT/postgres" "$@"); }
start() { as $bin/pg_ctl -w -s -l "$sockets/log" -o "-k $sockets -h ''" start; }
trap 'as $bin/pg_ctl -s -m immediate stop || true; rm -rf "$sockets"' EXIT
as $bin/initdb --auth trust --data-checksums > /dev/null
start
as $bin/pgbench -q -i -s 2 2> /dev/null

as $bin/pgbench -c 4 -T 24 > pgbench.log 2>&1 &
leader=$("$DFS" status --cluster "$DATA/cluster.toml" -o json | python3 -c '
import json, sys
print(json.load(sys.stdin)["meta"]["leader"])')
for victim in storage-1 "$leader"; do
    sleep 5
    "$DFS" dev kill --data "$DATA" "$victim"
    sleep 4
    "$DFS" dev start --data "$DATA" "$victim"
done
wait $!
acknowledged=$(sed -n 's/^number of transactions actually processed: //p' pgbench.log)
as $bin/pg_ctl -s -m immediate stop
start
found=$(as $bin/psql -A -t -c 'select count(*) from pgbench_history')
agree=$(as $bin/psql -A -t -c 'select (select sum(delta) from pgbench_history) =
    (select sum(abalance) from pgbench_accounts)')
echo "pgbench: $acknowledged transactions acknowledged, $found found, balances agree: $agree"
[ "$acknowledged $agree" = "$found t" ]
