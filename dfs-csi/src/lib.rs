//! The CSI driver, through which Kubernetes makes and mounts volumes (docs/guides/kubernetes.md).
//!
//! The driver keeps no state, and serves no mount that a pod uses. So it can be killed at any time.
//! The controller runs `dfs` commands, and a node only binds directories of a mount that is there.

mod commands;
mod controller;
mod grpc;
mod layout;
mod messages;
mod node;
mod service;
mod snapshots;
mod status;

pub use commands::Commands;
pub use controller::Controller;
pub use grpc::serve;
pub use layout::Layout;
pub use node::Node;
pub use service::Service;
