//! Decides which callers may begin a handshake, so that strangers cannot use up all places.
//!
//! A handshake keeps its place until it ends or times out, and a stranger can let it time out. A
//! caller that gets no place is ignored, not queued: it sends its packet again by itself.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use parking_lot::Mutex;

/// With this many handshakes in progress, callers must first prove that they receive packets at
/// their address (RFC 9000, 8.1.2). So forged addresses take no more places than this.
const UNPROVEN_MAX: usize = 32;

/// What is known of a caller before its handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reputation {
    /// Its address may be forged.
    Unproven,
    /// It receives packets at its address.
    Stranger,
    /// It receives packets at an address where a peer with a valid certificate has been seen.
    Known,
}

impl Reputation {
    /// Such a caller gets a place while fewer handshakes than this are in progress.
    const fn total_max(self) -> usize {
        match self {
            Self::Unproven => UNPROVEN_MAX,
            Self::Stranger => 192,
            Self::Known => 256,
        }
    }

    /// The same for handshakes from its own address. A machine may start many mounts at once.
    const fn per_address_max(self) -> usize {
        match self {
            Self::Unproven | Self::Stranger => 8,
            Self::Known => 32,
        }
    }
}

#[derive(Debug, Default)]
struct Counts {
    total: usize,
    /// Only proven addresses count here. Otherwise a stranger could use up the places of another
    /// machine by forging its address.
    by_address: HashMap<IpAddr, usize>,
}

/// The handshakes that one server has in progress.
#[derive(Debug, Default)]
pub(crate) struct Handshakes(Arc<Mutex<Counts>>);

/// The place of one handshake. Dropping it frees the place.
#[derive(Debug)]
pub(crate) struct Handshake {
    counts: Arc<Mutex<Counts>>,
    proven: Option<IpAddr>,
}

impl Handshakes {
    /// `None` if there is no place for this caller.
    pub(crate) fn begin(&self, address: IpAddr, standing: Reputation) -> Option<Handshake> {
        let mut counts = self.0.lock();
        if counts.total >= standing.total_max() {
            return None;
        }
        let proven = (standing != Reputation::Unproven).then(|| match standing {
            Reputation::Known => address,
            _ => network_of(address),
        });
        if let Some(address) = proven {
            let count = counts.by_address.entry(address).or_default();
            if *count >= standing.per_address_max() {
                return None;
            }
            *count += 1;
        }
        counts.total += 1;
        let counts = Arc::clone(&self.0);
        Some(Handshake { counts, proven })
    }
}

impl Drop for Handshake {
    fn drop(&mut self) {
        let mut counts = self.counts.lock();
        counts.total -= 1;
        if let Some(address) = self.proven
            && let Some(count) = counts.by_address.remove(&address)
            && count > 1
        {
            counts.by_address.insert(address, count - 1);
        }
    }
}

/// With IPv6, one machine can receive at all addresses of its network.
fn network_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(number: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, number])
    }

    fn fill(handshakes: &Handshakes, address: IpAddr, standing: Reputation) -> Vec<Handshake> {
        std::iter::from_fn(|| handshakes.begin(address, standing)).collect()
    }

    #[test]
    fn forging_an_address_takes_none_of_its_places() {
        let handshakes = Handshakes::default();
        let forged = fill(&handshakes, address(1), Reputation::Unproven);
        assert_eq!(forged.len(), UNPROVEN_MAX);
        assert_eq!(fill(&handshakes, address(1), Reputation::Stranger).len(), 8);
    }

    #[test]
    fn strangers_on_many_machines_leave_places_for_known_peers() {
        let handshakes = Handshakes::default();
        let strangers = (1..100).flat_map(|number| fill(&handshakes, address(number), Reputation::Stranger));
        let strangers: Vec<_> = strangers.collect();
        assert_eq!(strangers.len(), 192);
        assert_eq!(fill(&handshakes, address(200), Reputation::Known).len(), 32);
        drop(strangers);
        let counts = handshakes.0.lock();
        assert!(counts.total == 0 && counts.by_address.is_empty(), "{counts:?}");
    }

    #[test]
    fn the_addresses_of_one_ipv6_network_share_their_places() {
        let handshakes = Handshakes::default();
        let at = |text: &str| text.parse::<IpAddr>().unwrap();
        let _first = fill(&handshakes, at("2001:db8::1"), Reputation::Stranger);
        assert!(handshakes.begin(at("2001:db8::2"), Reputation::Stranger).is_none());
        assert!(handshakes.begin(at("2001:db8:0:1::2"), Reputation::Stranger).is_some());
        let _mapped = fill(&handshakes, at("::ffff:10.0.0.1"), Reputation::Stranger);
        assert!(handshakes.begin(at("::ffff:10.0.0.2"), Reputation::Stranger).is_some());
    }
}
