#!/bin/sh
# Compiles our crates for the gate. Clippy does it, which saves a second pass over them.
#
# Unoptimised Rust is slow because of its many small calls. These passes of LLVM remove them, in
# less than half the time that a whole level of optimisation takes.
passes='cgscc(inline,function(sroa,early-cse,instcombine<no-verify-fixpoint>,simplifycfg,memcpyopt)),globaldce'
back_end='-fast-isel -enable-misched=false -disable-cgp -disable-lsr -disable-copyprop -disable-branch-fold'
back_end="$back_end -disable-block-placement -disable-machine-cse -disable-machine-licm -disable-machine-sink"

# Tests start the program thousands of times. At a fixed address it has nothing to relocate.
if [ "${CARGO_BIN_NAME:-}" = dfs ]; then set -- "$@" -C relocation-model=static; fi

case " $* " in
*" opt-level="*) ;;
*) exec clippy-driver "$@" ;;
esac

# Cargo gives a crate's tests the level of its library, and unit tests compile the whole library
# again. Some of them run far shorter than any optimisation takes.
case "$CARGO_PKG_NAME $* " in
*" --crate-type lib "*) set -- "$@" -C llvm-args="$back_end" ;;
dfs-common* | dfs-fuse* | dfs-meta* | dfs-metrics* | dfs-net* | dfs-tasks*) exec clippy-driver "$@" -C opt-level=0 ;;
*) set -- "$@" -C opt-level=0 ;;
esac
exec clippy-driver "$@" -C no-prepopulate-passes -C passes="$passes"
