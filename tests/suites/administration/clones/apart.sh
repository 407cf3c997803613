#!/usr/bin/env bash
# Clones stay apart through changes snapshots backups and a rotation.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/repository.sh"
. "$SCRIPTS/lib/clone-sizes.sh"
. "$SCRIPTS/lib/clone-model.sh"

dfs backup init "$R"; model 1 40 model one/v two/v; dfs backup create "$V" --to "$R"
dfs snapshot create "$V" --name 'then'; cp -a model 'then'
head -c 3000000 /dev/urandom > model/s; head -c 3000000 /dev/urandom > model/t; cp model/[st] one/v
cp one/v/s one/v/u; dfs backup create "$V" --to "$R"; cp one/v/t one/v/u; cp model/t model/u; is "$(shared "$V/u")" 3000000
for n in $(seq 40); do for at in model one/v; do fallocate -p -o "${n}0K" -l 1K $at/u; done; done
for n in a b c d e; do dfs clone one/v/.snapshots/then/$n one/v/old-$n; cp then/$n model/old-$n; : > one/v/$n; : > model/$n; done
dfs backup create "$V" --to "$R"; dfs backup restore "$R" restored; diff -r model restored
dfs snapshot remove "$V" --name 'then'; rm one/v/[st] model/[st]; dfs keys rotate "$V" --wait; sleep 7
anew diff -r "$L/model" v; dfs verify "$V"
rm one/v/*; dfs backup stop "$V" --to "$R"; soon below 2
