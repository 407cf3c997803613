//! Tests of the client against clusters in memory. They are one program, so that shared code is
//! built only once.
#![allow(
    clippy::fn_params_excessive_bools,
    clippy::too_many_lines,
    clippy::disallowed_methods,
    reason = "rules for the product"
)]
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test fails by panicking")]

mod access_epochs;
mod conflicts;
mod far_nodes;
mod files;
mod harness;
mod holds;
mod inline;
mod late_answers;
mod lost_bases;
mod lying_nodes;
mod model;
mod model_regressions;
mod paths;
mod predictions;
mod prefetch;
mod sharing;
mod silent_logs;
mod tiering;
mod two_mounts;
mod walks;
