//! The metrics of a dfs process, and the HTTP server from which Prometheus fetches them.
//!
//! Every metric is declared in `catalogue`, with its name, its unit and all values that its labels
//! can have. So no label can grow with users, files or names, and the number of samples is known.
//! docs/reference/metrics.md is generated from the same declarations.
//!
//! There are three kinds of metrics:
//!
//! - [`Operations`]: rate, errors and duration of one kind of work, such as the requests to a disk.
//! - [`Count`]: something that is counted when it happens.
//! - [`Reading`]: something that the process knows anyway. It is read when somebody asks.
//!
//! The first two are global, because a process is one server or one mount. Counting takes a few
//! nanoseconds: no lock, no allocation.

mod catalogue;
mod counts;
#[cfg(test)]
mod document;
mod encode;
mod exporter;
mod failure;
#[cfg(test)]
mod monitoring;
mod operations;
mod page;
mod process;
mod readings;

pub use catalogue::{
    API, ApiOperation, CHAIN, CONSENSUS, ChainRequest, ConsensusStep, Count, DISK, DiskOperation, GATEWAY,
    GatewayOperation, METADATA, MOUNT, MetadataRequest, MountOperation, Process, Reading,
};
pub use exporter::{export, export_others};
pub use failure::is_failure;
pub use operations::{Operation, OperationTimer, Operations};
pub use page::Page;
pub use readings::Readings;
