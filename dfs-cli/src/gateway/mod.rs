//! `dfs gateway`, and `dfs s3`, which manages who may use gateways and how much.

mod manage;
mod serve;

pub(crate) use manage::manage;
pub(crate) use serve::serve;
