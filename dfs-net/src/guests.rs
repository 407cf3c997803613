//! Callers without a certificate, which only key servers accept. A guest sends one small request
//! and gets one answer.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::members::{GuestRequest, GuestResponse};
use dfs_common::wire::{ALPN, Protocols};
use dfs_common::{Cause, NodeName, codec};
use dfs_crypto::certificate::{Fingerprint, dns_name};
use dfs_crypto::tls;
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{ClientConfig, Connection, TokioRuntime, VarInt};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::error::NetError;
use crate::handshakes::{Handshake, Handshakes, Reputation};
use crate::rejection::Rejection;
use crate::transport;

/// Guests that a server attends to at a time.
const GUESTS_MAX: usize = 32;

const MESSAGE_MAX_BYTES: usize = 16 << 10;

/// A machine gets a certificate for each of its disks.
const ANSWER_MAX_BYTES: usize = 256 << 10;

/// For a message to travel, and for the work in between.
const TRANSFER: Duration = Duration::from_secs(2);
const WORK: Duration = Duration::from_secs(15);

#[derive(Debug, thiserror::Error)]
#[error("this key server speaks {}; use the same version of dfs", Protocols::OURS)]
struct OtherProtocol;

dfs_common::error_code!(OtherProtocol => Incompatible);

/// The guests of one server.
#[derive(Debug)]
pub(crate) struct Guests {
    all: Semaphore,
    /// The place of a handshake may be one that does not count for its address.
    by_address: Handshakes,
}

impl Guests {
    pub(crate) fn new() -> Self {
        Self {
            all: Semaphore::new(GUESTS_MAX),
            by_address: Handshakes::default(),
        }
    }

    /// `None`: there are too many.
    pub(crate) fn place(&self, from: IpAddr) -> Option<(Handshake, SemaphorePermit<'_>)> {
        Some((
            self.by_address.begin(from, Reputation::Stranger)?,
            self.all.try_acquire().ok()?,
        ))
    }
}

/// Answers the request of one guest. `None`: the guest has left, or was too slow.
pub(crate) async fn attend<F: Future<Output = GuestResponse>>(
    connection: &Connection,
    answer: impl FnOnce(GuestRequest) -> F,
) -> Option<()> {
    let read = async {
        let (send, mut recv) = connection.accept_bi().await.ok()?;
        Some((send, recv.read_to_end(MESSAGE_MAX_BYTES).await.ok()?))
    };
    let (mut send, request) = timeout(TRANSFER, read).await.ok()??;
    let spoken = request.split_first_chunk();
    let spoken = spoken.filter(|(version, _)| is_understood(u32::from_le_bytes(**version)));
    let answer = match spoken.map(|(_, request)| codec::decode(request)) {
        Some(Ok(request)) => timeout(WORK, answer(request)).await.ok()?,
        Some(Err(error)) => GuestResponse::Failed(error),
        None => GuestResponse::Failed(OtherProtocol.into()),
    };
    let write = async {
        send.write_all(&codec::encode(&answer).ok()?).await.ok()?;
        send.finish().ok()?;
        connection.closed().await;
        Some(())
    };
    timeout(TRANSFER, write).await.ok()?
}

/// A guest names the older of the two protocols that it speaks.
fn is_understood(oldest: u32) -> bool {
    let newest = oldest.saturating_add(1);
    Protocols::OURS.common(Protocols { oldest, newest }).is_some()
}

/// Asks a key server without having a certificate. Nothing is sent unless the server's certificate
/// is of this name, and of the authority with this fingerprint.
///
/// # Errors
/// `Refused` if it is not, and `Unreachable`.
pub async fn ask_as_guest(
    authority: Fingerprint,
    (peer, address): (NodeName, SocketAddr),
    request: &GuestRequest,
) -> Result<GuestResponse, NetError> {
    let unreachable = |reason: Cause| NetError::Unreachable { peer, address, reason };
    let tls = tls::guest_config(authority, ALPN).map_err(NetError::credentials)?;
    let mut config = ClientConfig::new(Arc::new(
        QuicClientConfig::try_from(tls).map_err(NetError::credentials)?,
    ));
    config.transport_config(transport::toward(address));
    let socket = transport::socket(transport::any_address_like(address)).await?;
    let endpoint = quinn::Endpoint::new(transport::endpoint_config(), None, socket, Arc::new(TokioRuntime));
    let endpoint = endpoint.map_err(|error| unreachable(error.into()))?;
    let connecting = endpoint.connect_with(config, address, &dns_name(peer));
    let connection = connecting.map_err(|error| unreachable(error.into()))?.await;
    let connection = connection.map_err(|error| match Rejection::of(&error) {
        Some(rejection) => NetError::Refused {
            peer,
            address,
            reason: rejection.with_source(error),
        },
        None => unreachable(error.into()),
    })?;
    // Nothing is negotiated here, and the server may be of the release before.
    let request = [&Protocols::OURS.oldest.to_le_bytes()[..], &codec::encode(request)?].concat();
    let exchange = async {
        let (mut send, mut recv) = connection.open_bi().await?;
        send.write_all(&request).await?;
        send.finish()?;
        Ok::<_, Cause>(recv.read_to_end(ANSWER_MAX_BYTES).await?)
    };
    let answer = timeout(WORK + 2 * TRANSFER, exchange).await;
    connection.close(VarInt::from_u32(0), b"done");
    let _ = timeout(TRANSFER / 10, endpoint.wait_idle()).await;
    let answer = answer.unwrap_or_else(|_| Err("no answer".into()));
    Ok(codec::decode(&answer.map_err(unreachable)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guests_of_the_releases_before_and_after_are_understood() {
        let own = Protocols::OURS.oldest;
        let named = [own - 2, own - 1, own, own + 1, own + 2, u32::MAX];
        assert_eq!(named.map(is_understood), [false, true, true, true, false, false]);
    }
}
