//! The applied state: an ordered map of rows behind a narrow trait.
//!
//! The store is a cache of what the log contains, never the only copy of anything. If it does not
//! open, or does not match the log, the server deletes it and rebuilds it from a snapshot and the
//! log. So no command waits for a sync here, and a commit only has to be atomic: after a crash,
//! either all rows of a batch are there or none, and no batch is there without the ones before it.
//! [`keys`] defines the keys of all rows.

mod index;
mod key;
pub mod keys;
mod map;
mod memory;
mod overlay;
mod typed;
mod value;

pub(crate) use index::{ids_under, whole_id, with_prefix};
pub use key::Key;
pub use map::{Batch, Row, Rows, Spill, Store, StoreError};
pub use memory::MemoryStore;
pub(crate) use overlay::Parents;
pub use overlay::{Overlay, merge};
pub use typed::{decode, encode, for_each_row, get};
pub(crate) use typed::{decode_often, encode_kept, get_often};
pub use value::Value;
