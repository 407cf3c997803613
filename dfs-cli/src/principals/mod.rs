//! `dfs user`, `dfs service`, `dfs host`, `dfs role` and `dfs group`.

pub(crate) mod import;
pub(crate) mod roster;
pub(crate) mod s3;
pub(crate) mod token;
pub(crate) mod users;
