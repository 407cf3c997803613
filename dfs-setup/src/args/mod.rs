//! Arguments of these verbs. Their doc comments are the text of `--help`.

pub mod dev;
pub mod keys;
pub mod machines;
pub mod members;
pub mod servers;
