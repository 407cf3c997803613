//! What people look at: the web console, the screen of `dfs top`, and progress bars.
//!
//! Nothing here talks to a cluster. The console runs `dfs` commands with its own credentials, so it
//! can do only what they can, and leaves the same audit records (docs/design/processes.md).

mod commands;
mod pages;
mod progress;
mod render;
mod screen;
mod server;

pub use commands::Commands;
pub use progress::Progress;
pub use screen::{Key, Screen, Sheet};
pub use server::{Tokens, serve};
