//! Erasure coding of chunks: the codec, and the steps that store, read, check and repair the six
//! shards of one chunk (docs/internals/tiering.md).
//!
//! A shard is up to 256 whole sealed blocks. Parity covers seals and ciphertext, so nothing here
//! needs a key. The steps are async only to wait for a [`ShardSource`], so clients, storage nodes
//! and the simulator run the same code.
//!
//! Invariant: a shard that is absent or misshapen counts as missing, and never as zeros.

#![deny(clippy::disallowed_types)]

mod check;
mod codec;
mod geometry;
mod read;
mod reason;
mod repair;
mod source;
mod store;
mod survey;
#[cfg(test)]
mod tests;

pub use check::{Finding, examine, rebuild};
pub use codec::{BLOCK_BYTES, Shards, decode, encode};
pub use geometry::{CHUNK_BLOCKS, Piece, SHARD_BLOCKS_MAX, pieces, shard_blocks};
pub use read::{Route, read};
pub use repair::{Keeper, Seat, Surveys, survey};
pub use source::{ShardSink, ShardSource, payload_of};
pub use store::store;
pub use survey::Listing;
