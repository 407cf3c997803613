#!/usr/bin/env bash
# Backups send only changes and name what is damaged.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/trees.sh"
. "$SCRIPTS/lib/repository.sh"

dfs volume create "$M/v"; fill "$M/v"; mkdir "$M/top"; echo 1 > "$M/top/file"
fails 'backup init' dfs backup create "$M" --to "$R"; dfs backup init "$R"; fails 'not empty' dfs backup init "$R"
echo 'a long passphrase' > plain; echo 'another passphrase' > wrong
fails 'does not open' dfs backup list "$R" --passphrase-file wrong; dfs backup list "$R" --passphrase-file plain
first=$(dfs backup create "$M" --to "$R" -o json | jq -r .id); cp -a "$M" first
# shellcheck disable=SC2012 # These names are plain.
old=$(ls -S "$R/packs"/*/* | head -1)
is "$(dfs backup create "$M" --to "$R" -o json | jq .read_bytes)" 0
alter "$M/v"; [ "$(dfs backup create "$M" --to "$R" -o json | jq .read_bytes)" -lt 5600000 ]
echo 2 >> "$M/top/file"; mv "$M/v/large" "$M/v/moved/"; is "$(dfs backup create "$M" --to "$R" -o json | jq .read_bytes)" 4
dfs backup restore "$R" new; same "$M" new; fails 'not empty' dfs backup restore "$R" new
dfs backup restore "$R" old --backup "$first" --audit trail; same first old; [ -s trail ]
dfs backup restore "$R" part --path v/d/text; is "$(find part -type f)" part/v/d/text
mkdir outside trap; ln -s "$L/outside" trap/v; dfs backup restore "$R" trap --overwrite; same "$M" trap; is "$(ls outside)" ""
dfs backup restore "$R" "$M/top/inside" --path top; cmp "$M/top/file" "$M/top/inside/top/file"; rm -r "$M/top/inside"
dfs backup check "$R"; says 'complete backup' dfs compliance report --since 1h

cp -a "$R" damaged; printf xxxx | dd of="damaged/${old#"$R"/}" bs=1 seek=3000000 conv=notrunc status=none
fails v/large dfs backup check damaged; fails v/large dfs backup restore damaged rest --backup "$first"
cmp first/v/d/text rest/v/d/text; [ ! -e rest/v/large ]
cp "$M/v/moved/large" "$M/v/large"; setfacl -d -m u:9:r rest/top
for to in $M rest; do fails v/large dfs backup restore damaged "$to" --backup "$first" --overwrite --path v/large --path top; done
cmp "$M/v/moved/large" "$M/v/large"; is "$(getfacl -dc rest/top)" ""
dfs backup prune "$R" --keep last=1; is "$(dfs backup list "$R" -o json | jq length)" 1; dfs backup check "$R"
dfs backup restore "$R" pruned; same new pruned

mkdir small; mount -t tmpfs -o size=2M none small; dfs backup init small/r
fails 'No space' dfs backup create "$M" --to small/r; mount -o remount,size=50M small
is "$(dfs backup create "$M" --to small/r -o json | jq .resumed)" true; dfs backup check small/r
dfs backup stop "$M" --to small/r; dfs backup stop "$M" --to "$R"; says 'no snapshots' dfs snapshot list
