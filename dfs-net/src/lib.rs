//! Requests between processes: QUIC with mutual TLS 1.3. The certificate identifies the peer, and
//! every operation has a deadline.
//!
//! Each process has one [`Endpoint`]. [`Endpoint::peer`] returns a handle on another process, which
//! connects on first use and again after a failure. [`Endpoint::serve`] passes incoming requests to
//! a [`Service`]. Each request has its own QUIC stream, so no request waits behind the bytes of
//! another, and dropping the future cancels the work on both sides.

mod batch;
pub mod boot_clock;
mod boxed;
mod burst;
mod connect;
mod distance;
pub mod endpoint;
pub mod error;
mod frame;
pub mod group;
mod guests;
mod handshakes;
mod initials;
mod leader;
mod line;
mod liveness;
mod local;
pub mod machine;
pub mod names;
mod outlets;
mod pacing;
pub mod peer;
pub mod quorum;
mod refusals;
mod rejection;
mod renewal;
mod runtime;
mod server;
mod shares;
mod socket;
mod transport;
mod validity;
mod writes;

pub use boot_clock::{BootInstant, wall_clock};
pub use boxed::BoxFuture;
pub use endpoint::Endpoint;
pub use error::NetError;
pub use guests::ask_as_guest;
pub use leader::{GroupLeader, Redirect};
pub use liveness::bars_new_connections;
pub use pacing::{Class, transfer_cost};
pub use peer::Peer;
pub use renewal::{keep_renewed, renew};
pub use server::{Incoming, Outgoing, Service};
pub use shares::Weight;
pub use tokio_util::sync::CancellationToken;
pub use validity::check_expiry;
pub use writes::Urgency;
