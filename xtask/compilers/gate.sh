#!/bin/sh
# Compiles our crates for the gate. Clippy does it, which saves a second pass over them.
#
# Cargo gives a crate's tests the optimisation of its library, and unit tests compile the whole
# library again. For these crates that takes far longer than their tests run.
case $CARGO_PKG_NAME in
dfs-client | dfs-common | dfs-consensus | dfs-fuse | dfs-keys | dfs-meta | dfs-metrics | dfs-net | dfs-storage | dfs-tasks)
    case " $* " in *" --test "* | *" --crate-type bin "*) set -- "$@" -C opt-level=0 ;; esac
    ;;
dfs-sim | dfs-tests)
    case " $* " in *" --crate-type lib "* | *" --crate-name e2e "*) ;; *) set -- "$@" -C opt-level=0 ;; esac
    ;;
esac
exec clippy-driver "$@"
