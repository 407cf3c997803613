//! How the process of a mount begins.

use std::os::fd::OwnedFd;

use dfs_fuse::{Handover, Recovery};

pub(crate) enum Start {
    New,
    /// It must only show that it could take over.
    Rehearsal,
    /// Another process still serves the mount.
    Successor,
    /// An earlier program has handed over this state and this device.
    Resumed(Box<Handover>, OwnedFd),
    /// An earlier process has died, and a keeper had these.
    Recovered(Box<Recovery>, OwnedFd),
}
