//! What every command of `dfs` needs from its machine: configuration, files, output and exit codes.
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "rules for the product"))]

pub mod addresses;
pub mod args;
pub mod client_options;
pub mod config;
pub mod failure;
pub mod files;
pub mod known;
pub mod moment;
pub mod mount_socket;
pub mod moves;
pub mod output;
pub mod prompt;
pub mod system;

pub use args::{ClusterArgs, Format, ShowArgs};
pub use config::ClusterFile;
pub use failure::{Code, Failure, Outcome};
pub use moment::{Moment, now};
pub use output::Table;
pub use system::runtime::block_on;
pub use system::signals::on_signal;
