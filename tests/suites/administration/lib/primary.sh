# shellcheck shell=bash
# `primary is` or `primary isnt` makes the primary change until that holds for the liar.
leader() { dfs status -o json | jq -r .meta.leader; }
isnt() { [ "$1" != "$2" ]; }
primary() {
    soon dfs health
    # shellcheck disable=SC2086 # An empty name must fail as a missing argument.
    until P=$(leader); $1 $P meta-1 2> /dev/null; do P=$(pid $P); kill -STOP $P; touch "$M/turn"; sync "$M/turn"; kill -CONT $P; soon dfs health; done
}
