//! Programs written against the `dfs-client` of each release. They only have to compile, and they
//! never change: if one stops compiling, a user's program would too
//! (docs/internals/compatibility.md).
#![allow(
    dead_code,
    deprecated,
    irrefutable_let_patterns,
    unreachable_patterns,
    unused_imports,
    unused_must_use,
    unused_variables,
    clippy::all,
    clippy::pedantic,
    reason = "nothing here runs, and a new lint is no reason to change it"
)]

mod release_76cfdf84;
mod release_aee6836f;
mod release_af4d57e;
