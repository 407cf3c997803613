//! The CSI driver, through which Kubernetes makes and mounts volumes (docs/guides/kubernetes.md).
//!
//! The driver keeps no state, and serves no mount that a pod uses. So it can be killed at any time.
//! The controller calls `dfs-admin`, and a node only binds directories of a mount that is there.

mod cluster;
mod controller;
mod grpc;
mod layout;
mod messages;
mod node;
mod service;
mod snapshots;
mod status;

pub use controller::Controller;
pub use grpc::serve;
pub use layout::Layout;
pub use node::Node;
pub use service::Service;
