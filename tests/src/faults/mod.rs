//! Fault runs over real processes. From one seed comes a schedule of faults for a running cluster,
//! which is under a mixed load from two mounts. The run ends with a verdict.
//!
//! The seed decides which faults happen, in which order, on which servers and for how long. It does
//! not decide how the processes are scheduled meanwhile. So a seed that failed fails again often,
//! but not always, and a failure keeps all logs and the history.

pub mod draw;
pub mod felt;
pub mod inject;
pub mod load;
pub mod names;
pub mod overwrites;
pub mod power;
pub mod registers;
pub mod rotations;
pub mod run;
pub mod schedule;

pub use run::{Options, Report};
pub use schedule::Kind;
