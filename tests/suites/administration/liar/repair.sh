#!/usr/bin/env bash
# An outvoted node is named and repairs its copy.
# shellcheck source-path=SCRIPTDIR/..
. "$SCRIPTS/lib/prelude.sh"

# Only reads at ONE reach a tail.
wrong() { for file in "$M/f"*; do dfs verify "$file" > /dev/null 2>&1 || echo "$file"; done; }
fewer() { wrong > after; [ "$(wc -l < after)" -lt "$(wc -l < before)" ]; }
wrong > before; [ -s before ]
sed -i '1i confirm_reads = true' "$DFS_CLUSTER"; mkdir two; dfs mount two -o read=ONE
for file in two/f*; do cmp "$file" <(seq 10000); done
raised NODE_OUTVOTED; soon says 'other blocks than the rest' dfs scrub errors; soon fewer
file=$(comm -23 before after | head -1); echo more >> "$file"; sync "$file"; soon dfs verify "$file"
is "$(anew tail -2 "$(basename "$file")" | xargs)" '10000 more'
