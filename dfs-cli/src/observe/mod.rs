//! What processes remember of their recent work: `dfs why`, `dfs top`, `dfs logs` and `dfs trace`
//! (docs/internals/processes.md).

pub(crate) mod console;
mod history;
mod logs;
mod rows;
pub(crate) mod scrape;
mod sources;
mod top;
mod traces;
mod tree;
mod why;

pub(crate) use history::history;
pub(crate) use logs::run as logs;
pub(crate) use sources::{Cursor, Sources};
pub(crate) use top::run as top;
pub(crate) use traces::run as trace;
pub(crate) use why::run as why;
