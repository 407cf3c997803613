#!/usr/bin/env bash
# An import follows the access lists of its source and keeps that of its target.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

list() { getfattr --absolute-names --only-values -n user.dfs.access "$1" 2> /dev/null || echo -n none; }
lists() { for path in . f d d/f d/e d/e/f; do echo "$path $(list "$1/$path")"; done; }
again() { dfs import "$M/from" "$M/to"; diff <(lists "$M/from") <(lists "$M/to"); }
mkdir -p "$M/from/d/e"; echo text | tee "$M/from"/{,d/,d/e/}f
dfs acl set "$M/from" everyone=read; dfs acl set "$M/from/d" role:engineer=read; dfs acl set "$M/from/f" role:analyst=read; again
for path in from from/f from/d; do dfs acl remove "$M/$path"; again; done; is "$(list "$M/to/d/e/f")" none

dfs acl set "$M/from/d" role:engineer=read; again
dfs acl set "$M/to/d" role:analyst=read; is "$(list "$M/to/d/e/f")" role:analyst=read

mkdir "$M/closed"; dfs acl set "$M/closed" role:analyst=read; dfs import "$M/from" "$M/closed"
dfs acl remove "$M/from/d"; dfs import "$M/from" "$M/closed"; is "$(lists "$M/closed" | cut -d' ' -f2 | uniq)" role:analyst=read
for _ in 1 2; do fails 'list only in the target' dfs import "$M/from" "$M/to"; is "$(list "$M/to/d")" role:analyst=read; done
dfs import "$M/from" "$M/to" --overwrite; again

mkdir -p plain/d; dfs import plain "$M/plain"; dfs acl set "$M/plain/d" role:analyst=read
dfs import plain "$M/plain"; is "$(list "$M/plain/d")" role:analyst=read
