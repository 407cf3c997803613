//! Moves and replaces metadata and key servers, and converts their group.

pub mod byzantine;
pub(crate) mod conversion;
pub mod moving;
