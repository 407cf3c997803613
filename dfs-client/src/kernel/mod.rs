//! Keeps the caches of a kernel correct: names, attributes, pages and lengths.
//!
//! The rest of the client knows this module only as a [`NameCache`](crate::meta::NameCache) and a
//! [`PageCache`](crate::mount::PageCache). A client without a kernel has neither, and does none of
//! this work.

mod cache;
mod names;
mod pages;
mod rechecks;
mod state;

pub use cache::{KernelCache, Refresh};
pub use names::Showing;
pub(crate) use state::Kernel;
