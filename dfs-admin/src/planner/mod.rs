//! What could bring the cluster down. The figures come from `dfs-planner`.

pub mod advice;
pub mod check;
pub mod risk;
