//! Programs written against the `dfs-client` of each release. They only have to compile, and they
//! never change: if one stops compiling, a user's program would too (docs/guides/upgrading.md).
#![allow(
    dead_code,
    deprecated,
    unreachable_patterns,
    unused_imports,
    unused_must_use,
    clippy::all,
    clippy::pedantic,
    reason = "nothing here runs, and a new lint is no reason to change it"
)]

mod release_76cfdf84;
mod release_af4d57e;
