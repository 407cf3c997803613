//! Computes a service-level report from a series of seconds. Pure.
//!
//! The series is all that the figures depend on, so anybody can compute them again. A second
//! without a probe counts neither as up nor as down.

#![deny(clippy::disallowed_types)]

mod failures;
mod report;
mod series;

pub use failures::Failures;
pub use report::{Availability, Latency, Objectives, Report, Row, Status};
pub use series::{Counts, Second, Series};
