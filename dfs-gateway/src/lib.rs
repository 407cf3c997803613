//! The S3 gateway (docs/guides/s3.md, docs/internals/gateway.md).
//!
//! [`Edge`] authenticates callers, limits their rates and keeps a session for each; other services
//! can use it too. `http` takes connections and refuses what must not reach `s3s`, which parses
//! requests and checks signatures. `s3` maps its operations to files.
//!
//! A gateway stores nothing, so any number of them can serve the same buckets.

mod edge;
mod http;
mod s3;

pub use edge::{Edge, Visitor};
pub use http::{Gateway, GatewayOptions, Tls};
