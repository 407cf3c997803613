# Four processes at once commit to one git repository, and then to one database in each of SQLite's
# journal modes.

export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_{NAME=test,EMAIL=test@localhost}
four() {
    local pids=()
    for number in 1 2 3 4; do "$@" $number & pids+=($!); done
    for pid in "${pids[@]}"; do wait "$pid"; done
}
commits() {
    git clone -q "$MOUNT/shared.git" "$MOUNT/clone-$1"
    cd "$MOUNT/clone-$1"
    for round in $(seq 10); do
        seq "$round" 1000 > "file-$1-$round"
        git add . && git commit -q -m "$1 $round"
        until git push -q 2> /dev/null; do git pull -q --rebase; done
    done
}
git init -q -b main first && git -C first commit -q --allow-empty -m first
git clone -q --bare first "$MOUNT/shared.git"
four commits
git -C "$MOUNT/shared.git" gc -q
git -C "$MOUNT/shared.git" fsck --strict --no-dangling
[ "$(git -C "$MOUNT/shared.git" rev-list --count main)" = 41 ]
echo "git: 40 commits from four processes, fsck is clean"

transactions() {
    {
        echo ".timeout 120000"
        echo "pragma journal_mode = $1;"
        for _ in $(seq 100); do
            echo "begin immediate; update counter set n = n + 1;"
            echo "insert into rows values (randomblob(3000)); commit;"
        done
    } | sqlite3 -bail "$MOUNT/$1.db" > /dev/null
}
for mode in delete truncate persist memory wal off; do
    sqlite3 "$MOUNT/$mode.db" "pragma journal_mode = $mode; create table counter(n);
        insert into counter values (0); create table rows(bytes)" > /dev/null
    four transactions $mode
    found=$(sqlite3 "$MOUNT/$mode.db" 'select n from counter; select count(*) from rows;
        pragma integrity_check' | xargs)
    echo "SQLite, journal $mode: $found"
    [ "$found" = "400 400 ok" ]
done
