//! Handles panics, and tracks which request a task works for ([`trace`]).
//!
//! A panic is a bug in dfs. Rust ends only the thread or task that panics. The work of that task
//! then stops silently, and any change that it had half made stays half made. Therefore:
//!
//! - A **server** exits on any panic and restarts from the state on its disk ([`watch`] with a
//!   handler that does so). The cluster recovers from the death of a server within milliseconds. It
//!   may not recover from a server that continues in an undefined state. sled panics on some disk
//!   errors, which are not bugs in dfs: [`tolerated`].
//! - A **mount** cannot restart without failing the programs that use it. Instead its long-running
//!   tasks restart ([`keep()`]), and a request that panics fails with an error ([`contained()`]).
//! - Every panic is logged, and `dfs health detail` shows those of the last hour ([`recent`]).

mod contained;
mod eager;
mod keep;
mod on_request;
mod panics;
pub mod trace;

pub use contained::{contained, tolerated};
pub use eager::{Started, start};
pub use keep::keep;
pub use on_request::panic_if_requested;
pub use panics::{recent, restore, saved, watch};
