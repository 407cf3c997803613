//! Storage classes, the rules of tiering, and the moves of files.

pub mod classes;
pub mod moves;
mod pass;
pub mod rules;
pub mod service;

pub use pass::PassView;
