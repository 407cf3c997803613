//! What people look at: the web console, the screen of `dfs top`, and progress bars.
//!
//! Nothing here talks to a cluster. The console runs `dfs` commands, so it can do only what they
//! can, and leaves the same audit records (docs/internals/processes.md).

mod cells;
mod charts;
mod commands;
mod layout;
mod logins;
mod overview;
mod pages;
mod picture;
mod progress;
mod render;
mod screen;
mod server;
mod template;
mod tls;

pub use commands::Commands;
pub use logins::Roles;
pub use progress::Progress;
pub use screen::{Key, Screen, Sheet};
pub use server::{Options, Tokens, serve};
pub use tls::Certificate;
