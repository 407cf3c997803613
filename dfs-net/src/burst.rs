//! Joins what a connection sends in a row into few system calls.
//!
//! The kernel cuts up to 64 KiB into datagrams in one call, and the receiver's kernel joins them
//! again. A call costs much the same at any size, but quinn hands over a few datagrams at a time.
//!
//! Joined datagrams leave closer together, which a small queue on the path punishes. There the
//! congestion window stays small, so only a connection that has lately sent long runs joins them.
//!
//! Invariant: datagrams leave whole and in order, and one that was accepted is not dropped because
//! the socket is full.

use std::io;
use std::net::{IpAddr, SocketAddr};

use quinn::udp::{EcnCodepoint, Transmit};

/// The largest UDP payload, less room for any headers.
pub(crate) const CALL_MAX_BYTES: usize = 65_000;

/// The kernel's limit for one call.
const CALL_MAX_DATAGRAMS: usize = 64;

/// How many datagrams quinn hands over at a time. Seven jumbo frames fill a call.
pub(crate) const TRANSMIT_DATAGRAMS: usize = 7;

/// A run is what a connection sends without having to wait. One with this many datagrams is long.
const LONG_RUN_DATAGRAMS: usize = 128;

/// Short runs that are still joined after a long one.
const RUNS_TRUSTED: u8 = 32;

/// What all datagrams of a call have in common. Only the last may be shorter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Head {
    destination: SocketAddr,
    ecn: Option<EcnCodepoint>,
    source: Option<IpAddr>,
    datagram_bytes: usize,
}

impl Head {
    fn of(transmit: &Transmit<'_>, datagram_bytes: usize) -> Self {
        Self {
            destination: transmit.destination,
            ecn: transmit.ecn,
            source: transmit.src_ip,
            datagram_bytes,
        }
    }

    fn call_max_bytes(self) -> usize {
        CALL_MAX_BYTES.min(CALL_MAX_DATAGRAMS * self.datagram_bytes)
    }
}

/// Datagrams that wait for more.
#[derive(Debug, Default)]
pub(crate) struct Burst {
    waiting: Option<(Head, Vec<u8>)>,
    /// Datagrams of the present run.
    run: usize,
    trusted_runs: u8,
}

type Sink<'a> = &'a dyn Fn(&Transmit<'_>) -> io::Result<()>;

impl Burst {
    pub(crate) const fn run_datagrams(&self) -> usize {
        self.run
    }

    pub(crate) const fn is_waiting(&self) -> bool {
        self.waiting.is_some()
    }

    /// The connection has nothing more to send, or may not.
    pub(crate) const fn end_run(&mut self) {
        // A single datagram is mostly an acknowledgement.
        if self.run > 1 {
            self.trusted_runs = self.trusted_runs.saturating_sub(1);
        }
        self.run = 0;
    }

    /// Keeps or sends the datagrams. After an error of `send`, it has done neither.
    pub(crate) fn add(&mut self, transmit: &Transmit<'_>, send: Sink<'_>) -> io::Result<()> {
        self.keep_or_send(transmit, send)?;
        self.run += transmit
            .segment_size
            .map_or(1, |size| transmit.contents.len().div_ceil(size));
        if self.run >= LONG_RUN_DATAGRAMS {
            self.trusted_runs = RUNS_TRUSTED;
        }
        Ok(())
    }

    fn keep_or_send(&mut self, transmit: &Transmit<'_>, send: Sink<'_>) -> io::Result<()> {
        let (contents, size) = (transmit.contents, transmit.segment_size);
        if let Some((head, bytes)) = &mut self.waiting
            && *head == Head::of(transmit, size.unwrap_or(contents.len().max(head.datagram_bytes)))
            && bytes.len().is_multiple_of(head.datagram_bytes)
            && bytes.len() + contents.len() <= head.call_max_bytes()
        {
            bytes.extend_from_slice(contents);
            return Ok(());
        }
        self.flush(send)?;
        // Nothing follows a short transmit, and nothing fits beside a large one.
        let is_worth_a_copy =
            |size: &usize| contents.len() == TRANSMIT_DATAGRAMS * size && 2 * contents.len() <= CALL_MAX_BYTES;
        let Some(size) = size.filter(is_worth_a_copy).filter(|_| self.trusted_runs > 0) else {
            return send(transmit);
        };
        let mut bytes = Vec::with_capacity(CALL_MAX_BYTES);
        bytes.extend_from_slice(contents);
        self.waiting = Some((Head::of(transmit, size), bytes));
        Ok(())
    }

    /// After an error of `send`, the datagrams still wait.
    pub(crate) fn flush(&mut self, send: Sink<'_>) -> io::Result<()> {
        if let Some((head, contents)) = &self.waiting {
            send(&Transmit {
                destination: head.destination,
                ecn: head.ecn,
                contents,
                segment_size: Some(head.datagram_bytes),
                src_ip: head.source,
            })?;
            self.waiting = None;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use proptest::prelude::*;

    use super::*;

    fn transmit(port: u16, size: usize, contents: &[u8]) -> Transmit<'_> {
        Transmit {
            destination: ([127, 0, 0, 1], port).into(),
            ecn: None,
            contents,
            segment_size: (contents.len() > size).then_some(size),
            src_ip: None,
        }
    }

    fn datagrams(transmit: &Transmit<'_>) -> Vec<(u16, Vec<u8>)> {
        let parts = transmit.contents.chunks(transmit.segment_size.unwrap_or(usize::MAX));
        parts.map(|it| (transmit.destination.port(), it.to_vec())).collect()
    }

    fn after_a_long_run() -> Burst {
        let mut burst = Burst::default();
        for _ in 0..LONG_RUN_DATAGRAMS {
            burst.add(&transmit(1, 1_472, &[0]), &|_| Ok(())).unwrap();
        }
        burst.end_run();
        burst
    }

    #[test]
    fn a_connection_with_short_runs_joins_nothing() {
        let joined_runs = |mut burst: Burst| {
            let is_joined = |_: &u32| {
                burst
                    .add(&transmit(1, 1_472, &vec![0; 7 * 1_472]), &|_| Ok(()))
                    .unwrap();
                let is_waiting = burst.is_waiting();
                burst.flush(&|_| Ok(())).unwrap();
                burst.end_run();
                is_waiting
            };
            (0..100).filter(is_joined).count()
        };
        assert_eq!(joined_runs(Burst::default()), 0);
        assert_eq!(joined_runs(after_a_long_run()), usize::from(RUNS_TRUSTED) - 1);
    }

    #[test]
    fn ordinary_frames_share_calls_and_others_leave_at_once() {
        for (size, count, expected) in [(1_472, 7, vec![42, 42]), (8_972, 7, vec![7; 12]), (90, 1, vec![1; 12])] {
            let (calls, mut burst) = (RefCell::new(Vec::new()), after_a_long_run());
            let send = |sent: &Transmit<'_>| {
                calls.borrow_mut().push(datagrams(sent).len());
                Ok(())
            };
            for _ in 0..12 {
                burst.add(&transmit(1, size, &vec![0; count * size]), &send).unwrap();
            }
            assert_eq!(burst.is_waiting(), size == 1_472);
            burst.flush(&send).unwrap();
            assert_eq!(calls.into_inner(), expected);
        }
    }

    proptest! {
        #[test]
        fn datagrams_leave_as_they_came_although_the_socket_is_full_at_times(
            steps in prop::collection::vec((
                prop_oneof![9 => Just(1_u16), 1 => Just(2)],
                prop_oneof![8 => Just(1_472_usize), 1 => Just(300), 1 => Just(8_972)],
                prop_oneof![4 => Just(TRANSMIT_DATAGRAMS), 1 => 1..TRANSMIT_DATAGRAMS],
                prop_oneof![6 => Just(0_usize), 1 => 1..300_usize],
                0..3_u32,
            ), 1..60),
        ) {
            let (sent, refusals) = (RefCell::new(Vec::new()), Cell::new(0));
            let send = |call: &Transmit<'_>| {
                if refusals.replace(refusals.get().max(1) - 1) > 0 {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                assert!(call.contents.len() <= CALL_MAX_BYTES && datagrams(call).len() <= CALL_MAX_DATAGRAMS);
                sent.borrow_mut().extend(datagrams(call));
                Ok(())
            };
            let (mut burst, mut given) = (after_a_long_run(), Vec::new());
            for (number, (port, size, count, short_by, full_for)) in steps.into_iter().enumerate() {
                let contents = vec![number as u8; size * count - short_by];
                let transmit = transmit(port, size, &contents);
                given.extend(datagrams(&transmit));
                refusals.set(full_for);
                while burst.add(&transmit, &send).is_err() {}
            }
            while burst.flush(&send).is_err() {}
            prop_assert!(sent.into_inner() == given);
        }
    }
}
