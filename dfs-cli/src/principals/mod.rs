//! `dfs user`, `dfs service`, `dfs host`, `dfs role` and `dfs group`.

mod credentials;
mod manage;
mod roster;
pub(crate) mod token;
mod view;

pub(crate) use manage::{host, service, user};
pub(crate) use roster::{group, role};
