//! The CSI driver, through which Kubernetes makes and mounts volumes
//! (docs/internals/kubernetes.md).
//!
//! The [`Controller`] makes and removes volumes through `dfs-admin`. On each machine the
//! [`Mounter`] runs a mount for each volume in use, and the [`Node`] binds those into pods. None of
//! the three keeps state of its own, so each can be killed at any time.

mod capability;
mod controller;
mod grpc;
mod layout;
mod messages;
mod mounter;
mod node;
mod service;
mod status;
mod turns;

pub use controller::Controller;
pub use grpc::serve;
pub use layout::{Layout, NodeDirectory};
pub use mounter::{Mounter, MounterOptions};
pub use node::{Node, Source};
pub use service::Service;
