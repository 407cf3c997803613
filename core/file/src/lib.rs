//! What a mount knows and decides about the data of one file, without I/O, clock or randomness.
//!
//! [`state::FileCore`] is the state of an open file. `write_call` and `read_call` decide on a
//! program's calls. A write is first `dirty`. `blocks` plans the requests that send it, and `retry`
//! decides what follows a failure. After its `arrival` on a chain the write is `kept` until the
//! chain is no longer `unsynced` and the `pending` commit is done. `fate` decides whether a chain
//! has lost it, and `errseq` who learns of a loss. Reads use `window` for read-ahead, and `seen` so
//! that they never go back in time.
//!
//! `dfs-client` owns the locks, the tasks and the network. It passes the time as an argument, and
//! it determines the order of these steps.
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "rules for the product"))]
#![deny(clippy::disallowed_types)]

pub mod acknowledged;
pub mod arrival;
pub mod attempt;
pub mod background;
pub mod blocks;
pub mod budget;
mod commit;
mod cuts;
pub mod dirty;
pub mod draws;
pub mod errseq;
pub mod fate;
pub mod kept;
pub mod kernel_pages;
pub mod opens;
pub mod page_time;
pub mod pending;
pub mod read_call;
pub mod readers;
pub mod retry;
pub mod seen;
pub mod spans;
pub mod state;
pub mod unsynced;
pub mod watch;
pub mod window;
pub mod write_call;
mod write_right;
pub mod write_state;
pub mod writes;
