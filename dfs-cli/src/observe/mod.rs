//! What processes remember of their recent work: `dfs why`, `dfs top`, `dfs logs` and `dfs trace`
//! (docs/internals/processes.md).

pub(crate) mod history;
pub(crate) mod logs;
pub(crate) mod scrape;
pub(crate) mod top;
pub(crate) mod traces;
pub(crate) mod why;
