//! The S3 gateway (docs/guides/s3.md, docs/internals/gateway.md).
//!
//! [`Edge`] authenticates callers, limits their rates and keeps a session for each; other services
//! can use it too. `http` takes connections, and authenticates and checks requests, while `body`
//! decodes their content. `s3s` only parses and serializes. `s3` maps its operations to files, and
//! `sts` issues temporary credentials.
//!
//! A gateway stores nothing, so any number of them can serve the same buckets.

mod body;
mod edge;
mod http;
mod iam;
mod s3;
mod sts;

pub use edge::{Edge, Visitor};
pub use http::{Gateway, GatewayOptions, Tls};
