//! Handles panics, tracks which request a task works for ([`trace`]), and remembers the recent work
//! of this process ([`Span`], [`activity`], [`recent_log`]).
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

pub mod activity;
pub mod beat;
mod contained;
pub mod inline;
mod keep;
mod on_request;
mod panics;
mod program;
pub mod recent_log;
pub mod recorder;
mod shelf;
mod span;
mod spawn;
mod throttle;
pub mod trace;

pub use contained::{contained, tolerated};
pub use keep::keep;
pub use on_request::panic_if_requested;
pub use panics::{recent, restore, saved, watch};
pub use program::program;
pub use shelf::Shelf;
pub use span::Span;
pub use spawn::{BlockingTask, erased, spawn, spawn_blocking};
pub use throttle::{Throttle, thread_time};

use dfs_common::wire::observe::{Answer, Question};

/// Answers a question about this process itself.
#[must_use]
pub fn observe(question: Question) -> Answer {
    match question {
        Question::Spans { trace, after } => Answer::Spans(recorder::spans(&recorder::Reason::EVERY, after, |span| {
            trace.is_none_or(|id| span.trace == id)
        })),
        Question::Logs { after } => Answer::Logs(recent_log::lines(after, |_| true)),
        Question::Cpu => Answer::Cpu {
            ns_per_core: cpu_ns_per_core(),
        },
        Question::Program => Answer::Program(program()),
        Question::Intervals { .. } | Question::Notes { .. } | Question::History { .. } | Question::Follow(_) => {
            Answer::Nothing
        }
    }
}

fn cpu_ns_per_core() -> u64 {
    let used = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    std::time::Duration::try_from(used).unwrap_or_default().as_nanos() as u64 / cores as u64
}
