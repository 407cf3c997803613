//! The key service: a small Raft group that keeps the key-encryption keys of all volumes. It is
//! separate from the metadata group, because whoever stores wrapped keys must not be able to unwrap
//! them (docs/internals/access.md).
//!
//! The replicated state (`vault`) contains only sealed keys. The master key that opens them never
//! enters the log. Each server keeps its own copy (`masters`), wrapped by its own HSM (`wrapper`).
//! Invariants:
//!
//! - A master key is used only after a majority of the servers has wrapped it durably.
//! - A version of a KEK is destroyed only after no file needs it or can still get it (`retire`).
//! - Once there is a backup, no file key moves to a version that no backup has (`backup`).
//! - Each destruction begins a new master key, and every wrapper destroys what wrapped the earlier
//!   one. So the old log and its backups no longer open.
//!
//! Whoever can issue a certificate can get keys. So the key servers issue those too: to members
//! (`members`), and to machines that join and users who log in (`guests`).

mod attempts;
pub mod backup;
mod ended;
mod error;
mod fetches;
mod fill;
mod guests;
mod join_tokens;
mod joins;
mod logins;
mod lost;
mod machine;
mod machine_ticket;
mod masters;
mod members;
mod metadata;
mod provider;
mod report;
mod reporter;
mod requests;
mod retire;
mod server;
mod service;
mod updates;
mod upkeep;
mod vault;
mod volume;
mod wrapper;

pub use server::KeyServer;
