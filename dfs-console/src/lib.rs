//! What people look at: the web console, and the screen of `dfs top`.
//!
//! The console calls the operations of `dfs-admin`, so it can do only what commands can, and leaves
//! the same audit records (docs/internals/processes.md).

mod cells;
mod charts;
mod commands;
mod layout;
mod logins;
mod overview;
mod pages;
mod picture;
mod render;
mod screen;
mod server;
mod template;

pub use ratatui::crossterm::event::KeyCode;
pub use screen::{QUIT, Screen, Sheet};
pub use server::{Options, Tokens, serve};
