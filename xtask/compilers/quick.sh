#!/bin/sh
# Compiles our crates for `cargo xtask quick`, with the dependencies of the gate.
exec clippy-driver "$@" -C opt-level=0 -C codegen-units=256
