//! The requesting side of connections to another process. Each lane has its own connections, which
//! are made when needed. All requests that wait for a connection share one attempt. Unused
//! connections are closed, except within a group of metadata or key servers.
//!
//! A deadline is time for the peer's work. If the peer is far away, its round trips come on top.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use dfs_common::units::{MAX_ANSWER_SIZE_BYTES, MAX_HEADER_SIZE_BYTES, MAX_PAYLOAD_SIZE_BYTES};
use dfs_common::wire::observe::{About, SpanKind};
use dfs_common::wire::{Introduction, Lane};
use dfs_common::{Backoff, Incarnation, NodeName, Role, codec};
use dfs_tasks::{Span, trace};
use parking_lot::Mutex;
use quinn::{RecvStream, SendStream, VarInt, WriteError};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::batch::Batches;
use crate::boxed::BoxFuture;
use crate::connect::{Channel, Destination};
use crate::distance::{FAR_MAX, NEAR};
use crate::error::NetError;
use crate::frame::{self, FrameError, ORIGIN_BYTES, PREFIX_BYTES, ResetOnDrop};
use crate::line::Line;
use crate::liveness;
use crate::transport::CLIENT_WINDOW_BYTES;

/// Number of connections for bulk data. With two, two cores can encrypt.
const BULK_CONNECTIONS: usize = 2;
/// Requests up to this size count as short.
const SHORT_MAX_KIB: usize = 64;
const SHORT_KIB: usize = 2 << 10;
const LONG_KIB: usize = (CLIENT_WINDOW_BYTES as usize >> 10) - SHORT_KIB;
const _: () = assert!(
    MAX_PAYLOAD_SIZE_BYTES + MAX_HEADER_SIZE_BYTES + PREFIX_BYTES + ORIGIN_BYTES + frame::CAPABILITY_MAX_BYTES
        <= LONG_KIB << 10,
    "the largest request fits the window"
);

/// A connection is closed when it has had no request for one to two times this long. Keeping it
/// costs both sides several packets a second, and there are many of them.
const UNUSED: Duration = Duration::from_secs(5);

/// A request on a new connection takes three round trips.
const ROUND_TRIPS: u32 = 3;

const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
enum BadMessage {
    #[error("a payload of {0} B is over the limit of {MAX_PAYLOAD_SIZE_BYTES} B")]
    Payload(usize),
    #[error("{peer} sent {error}")]
    Answer { peer: NodeName, error: FrameError },
}

dfs_common::error_code!(BadMessage => BadMessage);

/// A handle on another process. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Peer {
    pub(crate) inner: Arc<PeerInner>,
}

#[derive(derive_more::Debug)]
#[debug("Peer({} at {})", there.name, there.address())]
pub(crate) struct PeerInner {
    there: Destination,
    me: NodeName,
    control: Arc<Slot>,
    bulk: [Arc<Slot>; BULK_CONNECTIONS],
    turn: AtomicUsize,
    line: Line,
    pub(crate) batches: Batches,
    /// Waits for the death of the last process that was reached, while there are connections to it.
    watch: Mutex<Option<(Incarnation, JoinHandle<()>)>>,
    /// The process has died. Until another one listens at its address, connection attempts fail
    /// after at most this silence, instead of waiting for a handshake.
    gone: Arc<Mutex<Option<Duration>>>,
}

impl Drop for PeerInner {
    fn drop(&mut self) {
        if let Some((_, watch)) = self.watch.get_mut() {
            watch.abort();
        }
    }
}

type Attempt = watch::Receiver<Option<Result<Channel, NetError>>>;

/// Holds one connection, or the attempt to make one.
struct Slot {
    state: Mutex<SlotState>,
    /// KiB of requests that a client may still send on this connection. Short requests have their
    /// own budget, so that they never wait for long ones. See [`CLIENT_WINDOW_BYTES`].
    short: Semaphore,
    long: Semaphore,
    /// Each request in flight has a clone.
    users: Arc<()>,
}

impl Default for Slot {
    fn default() -> Self {
        Self {
            state: Mutex::default(),
            short: Semaphore::new(SHORT_KIB),
            long: Semaphore::new(LONG_KIB),
            users: Arc::default(),
        }
    }
}

struct SlotState {
    standing: Option<Channel>,
    attempt: Option<Attempt>,
    backoff: Backoff,
    not_before: Option<Instant>,
    /// A request has begun since the last check for that.
    was_used: bool,
}

impl Default for SlotState {
    fn default() -> Self {
        Self {
            standing: None,
            attempt: None,
            backoff: Backoff::new(BACKOFF_MIN, BACKOFF_MAX),
            not_before: None,
            was_used: false,
        }
    }
}

impl Peer {
    #[must_use]
    pub fn name(&self) -> NodeName {
        self.inner.there.name
    }

    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.inner.there.address()
    }

    /// Whether the control lane is connected at this moment.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        self.inner.control.standing().is_some()
    }

    /// Protocol version of the control lane, if it is connected.
    #[must_use]
    pub fn protocol(&self) -> Option<u32> {
        self.inner.control.standing().map(|standing| standing.protocol)
    }

    /// Smoothed round-trip time of the control lane.
    #[must_use]
    pub fn round_trip(&self) -> Option<Duration> {
        self.inner.control.standing().map(|standing| standing.connection.rtt())
    }

    /// The shortest round trip of the last seconds in which it was called. Zero if it is near.
    #[must_use]
    pub fn distance(&self) -> Duration {
        self.inner.there.distance.get()
    }

    /// Sends a request and waits for its response. `deadline` limits the whole exchange. Dropping
    /// the future cancels the work at the peer.
    ///
    /// # Errors
    /// `Remote` with the peer's own error; `Timeout`, `Unreachable` (the caller cannot know whether
    /// the request was sent), `Refused`.
    pub async fn call<Q: Serialize + Sync, R: DeserializeOwned>(
        &self,
        lane: Lane,
        request: &Q,
        payload: &[Bytes],
        deadline: Duration,
    ) -> Result<(R, Bytes), NetError> {
        self.call_showing(lane, (&[], request), payload, deadline).await
    }

    /// Like [`Self::call`], with a capability. One that does not fit into the frame is left out.
    pub async fn call_showing<Q: Serialize + Sync, R: DeserializeOwned>(
        &self,
        lane: Lane,
        (capability, request): (&[u8], &Q),
        payload: &[Bytes],
        deadline: Duration,
    ) -> Result<(R, Bytes), NetError> {
        let capability = if capability.len() <= frame::CAPABILITY_MAX_BYTES {
            capability
        } else {
            &[]
        };
        let header = codec::encode(request)?;
        let payload_size: usize = payload.iter().map(Bytes::len).sum();
        if payload_size > MAX_PAYLOAD_SIZE_BYTES {
            return Err(NetError::Remote(BadMessage::Payload(payload_size).into()));
        }
        let inner = &self.inner;
        let (header, payload) = inner.measured(lane, (capability, &header), payload, deadline).await?;
        Ok((codec::decode_within::<MAX_ANSWER_SIZE_BYTES, _>(&header)?, payload))
    }

    /// Whether the process is there within this time, even if it refuses this one.
    pub fn answers(&self, time: Duration) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let connected = timeout(time, self.inner.connection(&self.inner.control, Lane::Control)).await;
            matches!(connected, Ok(Ok(_) | Err(NetError::Refused { .. })))
        })
    }

    /// Sends a request from one metadata server to another, and gets no answer. It is lost if the
    /// connection breaks.
    pub async fn post<Q: Serialize + Sync>(&self, request: &Q, deadline: Duration) -> Result<(), NetError> {
        let (inner, header) = (&self.inner, codec::encode(request)?);
        let posted = async {
            let standing = inner.connection(&inner.control, Lane::Control).await?;
            let posted = inner.line.post(&standing.connection, &header, deadline).await;
            posted.map_err(|error| inner.there.unreachable(error))
        };
        let time = deadline + ROUND_TRIPS * self.distance();
        timeout(time, posted).await.unwrap_or_else(|_| {
            let (peer, address) = (self.name(), self.address());
            Err(NetError::Timeout {
                peer,
                address,
                deadline,
            })
        })
    }

    /// Returns when the `expected` process is certainly dead. Without `expected`, watches the
    /// process that answers first. May never return.
    pub fn death(&self, expected: Option<Incarnation>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            liveness::death_of(&self.inner.there, self.inner.me, expected).await;
        })
    }
}

impl PeerInner {
    pub(crate) fn new(there: Destination, me: NodeName) -> Self {
        Self {
            there,
            me,
            control: Arc::default(),
            bulk: std::array::from_fn(|_| Arc::default()),
            turn: AtomicUsize::new(0),
            line: Line::default(),
            batches: Batches::default(),
            watch: Mutex::new(None),
            gone: Arc::default(),
        }
    }

    pub(crate) fn steady_distance(&self, now: Instant) -> Duration {
        self.there.distance.steady(now)
    }

    /// Closes every connection, which fails all requests on them.
    pub(crate) fn close(&self, reason: &str) {
        for slot in self.bulk.iter().chain([&self.control]) {
            slot.close(reason, |_| true);
        }
    }

    /// Makes the next requests use new connections.
    pub(crate) fn retire(&self) {
        for slot in self.bulk.iter().chain([&self.control]) {
            slot.state.lock().standing = None;
        }
    }

    /// One exchange within its deadline, as a span.
    async fn measured(
        &self,
        lane: Lane,
        (capability, header): (&[u8], &[u8]),
        payload: &[Bytes],
        deadline: Duration,
    ) -> Result<(Bytes, Bytes), NetError> {
        let (peer, address) = (self.there.name, self.there.address());
        let span = Span::child(
            SpanKind::Call,
            "call",
            About {
                peer: Some(peer),
                ..About::default()
            },
        );
        let trace = span.trace().or_else(trace::current).unwrap_or_else(trace::draw);
        let origin = frame::origin(trace, capability);
        let mut exchange = self.exchange((lane, &origin), header, payload, deadline);
        let mut answer = timeout(deadline, &mut exchange).await;
        if answer.is_err()
            && let more = ROUND_TRIPS * self.distance_when_late(lane)
            && !more.is_zero()
        {
            answer = timeout(more, &mut exchange).await;
        }
        drop(exchange);
        let answer = answer.unwrap_or(Err(NetError::Timeout {
            peer,
            address,
            deadline,
        }));
        span.end(answer.as_ref().err().map(|error| error.clone().into()).as_ref());
        answer
    }

    /// If the link has become slower than a deadline, no answer arrives to show that. QUIC knows it
    /// from acknowledgements.
    fn distance_when_late(&self, lane: Lane) -> Duration {
        let slot = if lane == Lane::Control {
            &self.control
        } else {
            &self.bulk[0]
        };
        let estimate = slot.standing().map(|standing| standing.connection.rtt());
        let estimate = estimate.filter(|time| *time >= NEAR).unwrap_or_default();
        self.there.distance.get().max(estimate.min(FAR_MAX))
    }

    fn exchange<'a>(
        &'a self,
        (lane, origin): (Lane, &'a [u8]),
        header: &'a [u8],
        payload: &'a [Bytes],
        deadline: Duration,
    ) -> BoxFuture<'a, Result<(Bytes, Bytes), NetError>> {
        Box::pin(async move {
            let slot = match lane {
                Lane::Control => &self.control,
                // Requests that follow each other need only one connection.
                Lane::Bulk if Arc::strong_count(&self.bulk[0].users) == 1 => &self.bulk[0],
                Lane::Bulk => &self.bulk[self.turn.fetch_add(1, Ordering::Relaxed) % BULK_CONNECTIONS],
            };
            let _in_use = Arc::clone(&slot.users);
            let size_kib = (PREFIX_BYTES + origin.len() + header.len() + payload.iter().map(Bytes::len).sum::<usize>())
                .div_ceil(1024);
            let window = if size_kib <= SHORT_MAX_KIB {
                &slot.short
            } else {
                &slot.long
            };
            let _in_flight = match self.me.role {
                Role::Client => window.acquire_many(size_kib as u32).await.ok(),
                Role::Meta | Role::Storage | Role::Admin | Role::Keys => None,
            };
            let (send, mut recv, connection) = self.open(slot, lane).await?;
            let began = Instant::now();
            let mut send = ResetOnDrop(send);
            let deadline_ms = u32::try_from(deadline.as_millis()).unwrap_or(u32::MAX);
            match frame::write(&mut send.0, deadline_ms, origin, header, payload).await {
                Ok(()) => send.0.finish().map_err(|error| self.there.unreachable(error))?,
                // The peer has answered already and does not need the rest of the request.
                Err(WriteError::Stopped(_)) => {}
                Err(error) => return Err(self.there.unreachable(error)),
            }
            let broken = |error: FrameError| match error {
                FrameError::TooBig { .. } => {
                    let peer = self.there.name;
                    NetError::Remote(BadMessage::Answer { peer, error }.into())
                }
                _ => self.there.unreachable(error),
            };
            let prefix = frame::read_answer_prefix(&mut recv).await.map_err(broken)?;
            let now = Instant::now();
            // The peer's work is no part of the round trip, and QUIC's own estimate falls slowly.
            let took = now - began;
            self.there
                .distance
                .note(now, if took < NEAR { took } else { took.min(connection.rtt()) });
            let answer = frame::read_body(&mut recv, prefix).await.map_err(broken)?;
            if answer.word == 0 {
                Ok((answer.header, answer.payload))
            } else {
                Err(NetError::Remote(codec::decode(&answer.header)?))
            }
        })
    }

    /// Opens a stream on an existing connection. If that connection turns out to be dead before
    /// anything was sent, a new one replaces it.
    async fn open(
        &self,
        slot: &Arc<Slot>,
        lane: Lane,
    ) -> Result<(SendStream, RecvStream, quinn::Connection), NetError> {
        loop {
            let standing = self.connection(slot, lane).await?;
            match standing.connection.open_bi().await {
                Ok((send, recv)) => return Ok((send, recv, standing.connection)),
                Err(error) => match self.there.classify(error) {
                    refused @ NetError::Refused { .. } => return Err(refused),
                    _ => slot.forget(&standing),
                },
            }
        }
    }

    async fn connection(&self, slot: &Arc<Slot>, lane: Lane) -> Result<Channel, NetError> {
        let mut attempt = {
            let mut state = slot.state.lock();
            state.was_used = true;
            if let Some(standing) = state.standing() {
                return Ok(standing);
            }
            match &state.attempt {
                Some(attempt) => attempt.clone(),
                None => self.start(slot, &mut state, lane),
            }
        };
        let done = attempt
            .wait_for(Option::is_some)
            .await
            .map_err(|_| self.there.unreachable("the attempt to connect was abandoned"))?;
        let result = done
            .clone()
            .unwrap_or_else(|| Err(self.there.unreachable("no attempt")));
        if let Ok(standing) = &result {
            self.keep_watch(standing.met, standing.address);
        }
        result
    }

    /// Watches the process through its kernel, because a process that is killed cannot notify its
    /// peers. When it dies, every request in flight to it fails at once.
    fn keep_watch(&self, met: Introduction, address: SocketAddr) {
        let mut watch = self.watch.lock();
        if let Some((process, task)) = &*watch {
            if *process == met.process && !task.is_finished() {
                return;
            }
            task.abort();
        }
        let slots: Vec<_> = self.bulk.iter().chain([&self.control]).map(Arc::clone).collect();
        for slot in &slots {
            slot.close("another process has taken its place", |other| other != met.process);
        }
        let (there, me, gone) = (self.there.pinned(address), self.me, Arc::clone(&self.gone));
        let task = dfs_tasks::spawn(async move {
            let silence = liveness::death(&there, me, met).await;
            tracing::debug!(peer = %there.name, address = %there.address(), "its process died");
            *gone.lock() = Some(silence);
            for slot in slots {
                slot.close("its process died", |other| other == met.process);
            }
        });
        *watch = Some((met.process, task));
    }

    /// Starts one connection attempt for all waiting requests. It continues even if some of them
    /// are cancelled.
    fn start(&self, slot: &Arc<Slot>, state: &mut SlotState, lane: Lane) -> Attempt {
        let (publish, attempt) = watch::channel(None);
        state.attempt = Some(attempt.clone());
        // An election must not wait for a handshake.
        let is_of_own_group = self.me.role == self.there.name.role && self.me.role != Role::Storage;
        let (not_before, closes_unused) = (state.not_before, !is_of_own_group);
        let (slot, there, gone) = (Arc::clone(slot), self.there.clone(), Arc::clone(&self.gone));
        dfs_tasks::spawn(async move {
            if let Some(not_before) = not_before {
                sleep_until(not_before).await;
            }
            let silence = *gone.lock();
            let result = if let Some(silence) = silence
                && liveness::is_deserted(there.address(), silence).await
            {
                there.look_again();
                let (peer, address) = (there.name, there.address());
                Err(NetError::NobodyListens { peer, address })
            } else {
                *gone.lock() = None;
                there.connect(lane).await
            };
            // The check needs the slot's lock. When a higher issue becomes required at the same
            // time, either this check sees it, or the connection is already in the slot and is
            // closed there.
            let mut state = slot.state.lock();
            let result = result.and_then(|standing| there.still_accepts(standing));
            state.finish(&result);
            drop(state);
            if closes_unused && let Ok(standing) = &result {
                dfs_tasks::spawn(close_when_unused(
                    Arc::downgrade(&slot),
                    standing.connection.stable_id(),
                ));
            }
            let _ = publish.send(Some(result));
        });
        attempt
    }
}

/// Watches one connection, until it is closed or replaced.
async fn close_when_unused(slot: Weak<Slot>, connection: usize) {
    loop {
        sleep(UNUSED).await;
        let Some(slot) = slot.upgrade() else { return };
        let mut state = slot.state.lock();
        let is_watched = |standing: &Channel| standing.connection.stable_id() == connection;
        let Some(standing) = state.standing().filter(is_watched) else {
            return;
        };
        // A request counts as a user before it looks for the connection under this lock.
        let is_idle = Arc::strong_count(&slot.users) == 1;
        if !std::mem::take(&mut state.was_used) && is_idle {
            state.standing = None;
            standing.connection.close(VarInt::from_u32(0), b"unused");
            return;
        }
    }
}

impl Slot {
    fn standing(&self) -> Option<Channel> {
        self.state.lock().standing()
    }

    /// Closes the connection if `to` accepts the process at its other end.
    fn close(&self, reason: &str, to: impl FnOnce(Incarnation) -> bool) {
        let mut state = self.state.lock();
        if let Some(standing) = state.standing.take_if(|standing| to(standing.met.process)) {
            standing.connection.close(VarInt::from_u32(0), reason.as_bytes());
        }
    }

    fn forget(&self, dead: &Channel) {
        let is_dead = |standing: &mut Channel| standing.connection.stable_id() == dead.connection.stable_id();
        self.state.lock().standing.take_if(is_dead);
    }
}

impl SlotState {
    fn standing(&self) -> Option<Channel> {
        let stands = |standing: &&Channel| standing.connection.close_reason().is_none();
        self.standing.as_ref().filter(stands).cloned()
    }

    fn finish(&mut self, result: &Result<Channel, NetError>) {
        self.attempt = None;
        self.standing = result.as_ref().ok().cloned();
        // If nobody listens, the other host's kernel said so, and another attempt costs little.
        // Requests may be waiting for the process to come back.
        if matches!(result, Ok(_) | Err(NetError::NobodyListens { .. })) {
            self.backoff.reset();
        }
        self.not_before = result.is_err().then(|| Instant::now() + self.backoff.next_pause());
    }
}
