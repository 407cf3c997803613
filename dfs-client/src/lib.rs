//! A client of dfs without a mount. Most programs need only [`fs::FileSystem`], which works by
//! path. [`Client`] works by inode number, and has everything that a mount needs:
//!
//! ```no_run
//! use dfs_client::{Client, ClientOptions, IfExists, OpenMode, SyncScope};
//! use dfs_common::config::ClusterConfig;
//! use dfs_common::wire::namespace::Caller;
//! use dfs_common::{InodeId, ValidName};
//! use dfs_crypto::{Credentials, Keyring};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let config: ClusterConfig = toml::from_str(&std::fs::read_to_string("cluster.toml")?)?;
//! let credentials = Credentials::load(&config.credentials)?;
//! let keyring = Keyring::of_member(&config)?;
//! let options = ClientOptions::new(config, credentials, keyring, "an example");
//! let client = Client::connect(options).await?;
//!
//! let me = Caller { uid: 0, gid: 0 };
//! let name = ValidName::new("greeting")?;
//! let (file, handle) = client.create(me, InodeId::ROOT, &name, 0o644, IfExists::Open).await?;
//! client.write(handle, 0, "hello".into()).await?;
//! client.fsync(handle, SyncScope::All).await?;
//! client.release(handle)?;
//!
//! let to_read = OpenMode { read: true, ..OpenMode::default() };
//! let (_, handle, _) = client.open(file.inode, to_read).await?;
//! assert_eq!(client.read(handle, 0, 100).await?, "hello");
//! client.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! What a caller may rely on:
//!
//! - Every call ends by the deadline of the options.
//! - [`Client::read`] returns everything that this client has written.
//! - After [`Client::flush`], whoever opens the file on any client sees what was written.
//! - After [`Client::fsync`], it is on the disks of as many replicas as the file's write level
//!   requires.
//! - Two clients that write different bytes of one block both succeed. Appends to one file never
//!   overlap: clients that append at the same time take turns.
#![cfg_attr(
    test,
    allow(
        clippy::fn_params_excessive_bools,
        clippy::too_many_lines,
        clippy::disallowed_methods,
        reason = "rules for the product"
    )
)]

#[doc(hidden)]
pub mod abandoned;
pub mod admin;
mod chunks;
mod client;
mod clock;
#[doc(hidden)]
pub mod config_file;
pub mod conflicts;
mod connect;
mod data;
pub mod disk_cache;
mod earlier;
mod executing;
pub mod fs;
mod gateway;
#[doc(hidden)]
pub mod handover;
mod inline;
mod kernel;
mod keys;
mod leader;
mod lock_table;
mod locks;
pub mod members;
mod meta;
mod mount;
mod network;
pub mod options;
mod programs;
mod refusals;
mod routing;
#[doc(hidden)]
pub mod staged;
pub mod tiering;
pub mod verify;

pub use admin::AdminClient;
#[doc(hidden)]
pub use client::handing_over::Leaving;
pub use client::{Client, OpenDirectory};
pub use data::allocate::Allocation;
pub use data::holes::Seek;
pub use data::share::Sharing;
pub use dfs_file::retry;
#[doc(hidden)]
pub use dfs_namespace::UPLOADS;
pub use kernel::{KernelCache, Refresh, Showing};
pub use keys::Keys;
pub use lock_table::waiting::LockWait;
#[doc(hidden)]
pub use network::{Reply, Transport};
pub use options::{ClientOptions, IfExists, OpenMode, SyncScope};
