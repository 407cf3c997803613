//! `dfs sla`: records how the cluster serves, and reports that.

mod file;
pub(crate) mod record;
pub(crate) mod report;
