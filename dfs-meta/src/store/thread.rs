//! The threads of the write-back layer. dfs-shuttle replaces this module to choose their order.

pub(super) use std::thread::{Builder, JoinHandle};
