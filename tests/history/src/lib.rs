//! Checks histories of registers: what clients asked, which answers they got, and when.
//!
//! - [`check`]: is there one order of all operations that explains every answer and respects real
//!   time (linearizable)?
//! - [`goes_back`]: did one client see a value and then an older one?
//! - [`stale_reads`]: which reads returned a value that had certainly been overwritten before they
//!   began?
//!
//! The checks do not depend on where a history comes from, so the simulator and the runs over real
//! processes use the same ones. They are pure and deterministic, and need no other crate.
//!
//! Sources: Wing and Gong, *Testing and Verifying Concurrent Objects* (1993); Lowe, *Testing for
//! Linearizability* (2017), whose cache of (operations placed, value) makes the search affordable.
//! If every value is written once and there is no CAS, the method of Gibbons and Korach, *Testing
//! Shared Memories* (1997), needs no search at all.
#![deny(clippy::disallowed_types)]

mod counterexample;
mod linearizable;
mod operation;
mod reduce;
mod register;
mod search;
mod session;
mod zones;

pub use counterexample::Counterexample;
pub use linearizable::{Verdict, check};
pub use operation::{Action, ClientId, Key, Operation, Value};
pub use search::Budget;
pub use session::{Regression, StaleRead, goes_back, stale_reads};
