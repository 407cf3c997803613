//! Errors in the communication between two processes.

use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::{Cause, Error, ErrorCode, NodeName};

#[derive(Clone, Debug, thiserror::Error)]
pub enum NetError {
    #[error("{address}: {reason}")]
    Bind {
        address: SocketAddr,
        #[source]
        reason: Cause,
    },
    #[error("{peer} at {address} did not answer within {} ms", deadline.as_millis())]
    Timeout {
        peer: NodeName,
        address: SocketAddr,
        deadline: Duration,
    },
    #[error("{peer} at {address} cannot be reached: {reason}")]
    Unreachable {
        peer: NodeName,
        address: SocketAddr,
        #[source]
        reason: Cause,
    },
    /// The peer's host answers, but the process is not running.
    #[error("{peer} at {address} cannot be reached: nobody listens there")]
    NobodyListens { peer: NodeName, address: SocketAddr },
    /// The peer rejects this process's certificate, or this process rejects the peer's.
    #[error(
        "{peer} at {address} and this process do not accept each other's certificate or protocol: {reason}; check that the credentials are of this cluster and role"
    )]
    Refused {
        peer: NodeName,
        address: SocketAddr,
        #[source]
        reason: Cause,
    },
    #[error("{0}")]
    Remote(#[from] Error),
    #[error("credentials: {0}")]
    Credentials(#[source] Cause),
}

impl NetError {
    pub(crate) fn credentials(cause: impl Into<Cause>) -> Self {
        Self::Credentials(cause.into())
    }

    pub(crate) fn no_randomness(error: getrandom::Error) -> Self {
        Self::Credentials(Cause::context("no randomness", error))
    }
}

impl From<NetError> for Error {
    #[expect(clippy::disallowed_methods, reason = "the text is that of a typed error")]
    fn from(error: NetError) -> Self {
        let code = match &error {
            NetError::Remote(inner) => return inner.clone(),
            NetError::Timeout { .. } => ErrorCode::Timeout,
            NetError::Unreachable { .. } | NetError::NobodyListens { .. } => ErrorCode::Unreachable,
            NetError::Refused { .. } | NetError::Credentials(_) => ErrorCode::Unauthorized,
            NetError::Bind { .. } => ErrorCode::InvalidArgument,
        };
        Self::new(code, error.to_string())
    }
}
