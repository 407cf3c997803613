#!/usr/bin/env bash
# The repositories of every release are restored.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"
. "$SCRIPTS/lib/repository.sh"

KEPT=$SCRIPTS/../../releases/repositories
for release in "$KEPT"/*/; do
    to=$M/$(basename "$release"); cp -r "$release/repository" .; dfs backup check "$R"; dfs backup restore "$R" "$to"; dfs user show alice
    (cd "$to"; find . -printf '%p %y %m %U:%G %n %T@ %l\n' | sort; find . -type f | sort | xargs md5sum) | diff "$release/listing" -
    says role:engineer=read dfs acl get "$to/v/d/text"; says '1.0 GiB' dfs volume show "$to/v"; rm -r "$R"
done
