//! The FUSE adapter: kernel requests in, calls of [`dfs_client::Client`] out, errno back.
//!
//! This crate only translates between the types of the kernel and those of the client. Invariants:
//! every request is answered exactly once; a request never blocks a FUSE thread while it waits for
//! the cluster; a wait for a lock ends with any signal; another request is answered at once if its
//! process is seen to be killed, and else by the client's deadline.

mod access_times;
mod callers;
mod capabilities;
mod convert;
mod directory;
mod filesystem;
mod following;
mod groups;
mod handlers;
mod handover;
mod ids;
mod kernel;
mod locks;
mod mount;
mod mount_error;
pub mod mounts;
mod moved;
mod next_names;
mod notifications;
mod open_files;
mod operation;
mod own_cookies;
mod ownership;
mod pause;
mod permissions;
mod privileges;
mod processes;
mod readers;
mod recent;
mod recovery;
mod requests;
mod restarts;
mod resumed;
mod signals;
mod stat;
mod transfer;
mod unmount;
mod wal;

pub use access_times::AccessTimes;
pub use following::Follower;
pub use handover::{Handover, NotReplaced};
pub use mount::{
    Checks, Earlier, MountOptions, Mounted, check_mount_point, mount, remount, resolve_mount_point, resume,
};
pub use mount_error::MountError;
pub use recovery::Recovery;
pub use unmount::{Connection, IfInUse, unmount};
