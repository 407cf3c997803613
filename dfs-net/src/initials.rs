//! Drops most of a flood of Initial packets (RFC 9000, 17.2.2) before the server spends CPU time on
//! it.
//!
//! The sender of an Initial packet is unknown, and answering it takes about 50 microseconds.
//! Packets of established connections wait behind it in the same queue: with 20,000 handshakes
//! started per second, they were delayed by a quarter of a second. So beyond a certain rate, only a
//! few packets are read from each address, and more from addresses where a peer with a valid
//! certificate was seen. A caller whose packet is dropped sends it again within milliseconds.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use lru::LruCache;
use parking_lot::Mutex;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};

use crate::socket::Socket;

const WINDOW: Duration = Duration::from_millis(100);
/// Initial packets per window that are always read, whoever sends them.
const READ_AT_LEAST: usize = 100;
/// Beyond that, source addresses are hashed into this many cells, and a few packets per window are
/// read for each cell.
const CELLS: usize = 256;
const READ_PER_CELL: usize = 2;
/// Number of addresses of known members that are remembered. Each may send this many packets per
/// window.
const MET: NonZeroUsize = NonZeroUsize::new(4_096).unwrap();
const READ_PER_MET: usize = 50;
/// Most Initial packets that are read per window in total, because members' addresses can be forged
/// too.
const READ_AT_MOST: usize = 600;

/// Decides which Initial packets are read.
struct Admission {
    /// Randomly keyed, so that an attacker cannot choose an address that shares a cell with a
    /// particular victim.
    hasher: RandomState,
    window_began: Instant,
    /// Packets read in this window, from all addresses.
    total: usize,
    read: usize,
    cells: [usize; CELLS],
    /// Addresses of members, each with the window of its last packet and its number of packets in
    /// that window.
    met: LruCache<IpAddr, (Instant, usize)>,
}

impl Admission {
    fn new(now: Instant) -> Self {
        Self {
            hasher: RandomState::new(),
            window_began: now,
            total: 0,
            read: 0,
            cells: [0; CELLS],
            met: LruCache::new(MET),
        }
    }

    fn admits(&mut self, source: IpAddr, packets: usize, now: Instant) -> bool {
        if now.duration_since(self.window_began) >= WINDOW {
            self.window_began = now;
            self.total = 0;
            self.read = 0;
            self.cells = [0; CELLS];
        }
        let (read, limit) = if self.read + packets <= READ_AT_LEAST {
            (&mut self.read, READ_AT_LEAST)
        } else if let Some((heard, read)) = self.met.get_mut(&source) {
            if *heard != self.window_began {
                (*heard, *read) = (self.window_began, 0);
            }
            (read, READ_PER_MET)
        } else {
            let cell = self.hasher.hash_one(source) as usize % CELLS;
            (&mut self.cells[cell], READ_PER_CELL)
        };
        let admitted = *read + packets <= limit && self.total + packets <= READ_AT_MOST;
        if admitted {
            *read += packets;
            self.total += packets;
        }
        admitted
    }
}

/// What the sender of a packet wants to begin a connection with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Opening {
    /// An Initial packet without a token, or any packet of an unknown version of QUIC.
    Bare,
    /// An Initial packet with a token, which may be forged.
    WithToken,
}

/// `None` for a packet of an existing connection.
fn opening(packet: &[u8]) -> Option<Opening> {
    // Form and type | version 4 | length and destination id | length and source id | token length.
    let token_length = || {
        let destination = usize::from(*packet.get(5)?);
        let source = usize::from(*packet.get(6 + destination)?);
        packet.get(7 + destination + source)
    };
    match packet {
        [] | [..0x80, ..] => None,
        [first, 0, 0, 0, 1, ..] if first & 0b0011_0000 != 0 => None,
        [_, 0, 0, 0, 1, ..] if token_length().is_some_and(|&length| length != 0) => Some(Opening::WithToken),
        _ => Some(Opening::Bare),
    }
}

/// A socket that drops most of a flood of Initial packets.
#[derive(derive_more::Debug)]
#[debug("FilteredSocket({socket:?})")]
pub(crate) struct FilteredSocket {
    socket: Arc<Socket>,
    /// One for each kind of [`Opening`], so that a flood of bare packets does not keep out callers
    /// that return with their token.
    admissions: Mutex<[Admission; 2]>,
}

impl FilteredSocket {
    pub(crate) fn new(socket: Arc<Socket>) -> Self {
        Self {
            socket,
            admissions: Mutex::new(std::array::from_fn(|_| Admission::new(Instant::now()))),
        }
    }

    /// Remembers that a peer with a certificate of the cluster has this address.
    pub(crate) fn met(&self, address: IpAddr) {
        for admission in &mut *self.admissions.lock() {
            let window = admission.window_began;
            admission.met.get_or_insert(address, || (window, 0));
        }
    }

    pub(crate) fn has_met(&self, address: IpAddr) -> bool {
        self.admissions.lock()[Opening::WithToken as usize]
            .met
            .contains(&address)
    }
}

impl AsyncUdpSocket for FilteredSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Arc::clone(&self.socket).create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.socket.try_send(transmit)
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        received: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let count = ready!(self.socket.poll_recv(cx, buffers, received))?;
        for (buffer, meta) in buffers.iter().zip(received.iter_mut()).take(count) {
            let Some(opening) = opening(&buffer[..meta.len]) else {
                continue;
            };
            // The kernel may combine several packets of one sender in one buffer.
            let packets = meta.len.div_ceil(meta.stride.max(1));
            if !self.admissions.lock()[opening as usize].admits(meta.addr.ip(), packets, Instant::now()) {
                meta.len = 0;
            }
        }
        Poll::Ready(Ok(count))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.socket.max_transmit_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.socket.max_receive_segments()
    }

    fn may_fragment(&self) -> bool {
        self.socket.may_fragment()
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn a_flood_is_mostly_dropped_and_another_address_still_gets_through() {
        let begun = Instant::now();
        let mut admission = Admission::new(begun);
        let (honest, member) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        admission.met.put(member, (begun, 0));
        let forged: Vec<_> = (0..CELLS as u32 / 2)
            .map(|number| IpAddr::from(Ipv4Addr::from(0xc0a8_0000 + number)))
            .collect();
        let (mut read, mut heard) = (0, 0);
        for window in 0..100 {
            let now = begun + WINDOW * window;
            read += (0..2_000)
                .filter(|&number| admission.admits(forged[number % forged.len()], 1, now))
                .count();
            heard += usize::from(admission.admits(honest, 1, now));
            assert!((0..READ_PER_MET).all(|_| admission.admits(member, 1, now)));
            assert!(!admission.admits(member, 1, now), "its address may be forged too");
        }
        let most = READ_AT_LEAST + forged.len() * READ_PER_CELL;
        assert!(read <= 100 * most, "{read} packets");
        // Its address may share a cell with one of the forged ones.
        let shares = forged.iter().any(|&forged| {
            let cell = |address| admission.hasher.hash_one::<IpAddr>(address) as usize % CELLS;
            cell(forged) == cell(honest)
        });
        assert!(heard == 100 || shares, "heard {heard} times of 100");
    }

    #[test]
    fn members_addresses_can_be_forged_too() {
        let begun = Instant::now();
        let mut admission = Admission::new(begun);
        let members: Vec<_> = (0..1_000)
            .map(|number| IpAddr::from(Ipv4Addr::from(0x0a00_0000 + number)))
            .collect();
        for &member in &members {
            admission.met.put(member, (begun, 0));
        }
        let flood = (0..20_000).filter(|number| admission.admits(members[number % members.len()], 1, begun));
        assert_eq!(flood.count(), READ_AT_MOST);
    }

    #[test]
    fn neither_a_token_nor_another_version_avoids_the_limits() {
        let initial = |first: u8, token: u8| [&[first, 0, 0, 0, 1, 2, 8, 8, 1, 9, token][..], &[0; 40]].concat();
        assert_eq!(opening(&initial(0xc3, 0)), Some(Opening::Bare));
        assert_eq!(opening(&initial(0xc3, 5)), Some(Opening::WithToken));
        assert_eq!(opening(&[0xe3, 9, 9, 9, 9, 0, 0]), Some(Opening::Bare));
        assert_eq!(opening(&initial(0xe3, 0)), None, "a Handshake packet");
        assert_eq!(opening(&initial(0x43, 0)), None, "a packet of a connection");
        for length in 1..11 {
            assert_eq!(opening(&initial(0xc3, 5)[..length]), Some(Opening::Bare));
        }
    }

    #[test]
    fn damaged_packets() {
        // An Initial packet with two ids of eight bytes and a token of four.
        let sample = [&[0xc0, 0, 0, 0, 1, 8][..], &[1; 8], &[8], &[2; 8], &[4], &[3; 4]].concat();
        assert_eq!(opening(&sample), Some(Opening::WithToken));
        dfs_fuzz::decoder(&[sample], 0, dfs_fuzz::no_checksums, opening);
    }
}
