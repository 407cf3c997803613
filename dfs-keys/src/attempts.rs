//! Limits how often guests may try, and members renew. Each source has a bucket that drains at a
//! steady rate. Pure.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use dfs_common::{NodeName, UserId};

/// With so many addresses that have tried lately, further ones have to wait.
const BUCKETS_MAX: usize = 16_384;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Address(IpAddr),
    /// Attempts at this user's passphrase, from wherever they come.
    User(UserId),
    /// Each renewal has a record in the audit trail.
    Renewals(NodeName),
}

impl Source {
    /// With IPv6, one machine can use all addresses of its network.
    pub(crate) fn address(address: IpAddr) -> Self {
        Self::Address(match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
            address @ IpAddr::V4(_) => address,
        })
    }

    /// Attempts in a row, and the time that each takes to drain.
    const fn limit(self) -> (u32, Duration) {
        match self {
            Self::Address(_) => (30, Duration::from_secs(1)),
            Self::User(_) => (5, Duration::from_secs(30)),
            Self::Renewals(_) => (20, Duration::from_mins(1)),
        }
    }
}

/// For each source, when its bucket will be empty.
#[derive(Debug, Default)]
pub(crate) struct Attempts(BTreeMap<Source, Duration>);

impl Attempts {
    /// Counts an attempt before its outcome is known, so that many at once count too.
    ///
    /// # Errors
    /// The time until another attempt is allowed.
    pub(crate) fn begin(&mut self, source: Source, now: Duration) -> Result<(), Duration> {
        let (in_a_row, each) = source.limit();
        self.0.retain(|_, empty| *empty > now);
        let empty = self.0.get(&source).copied().unwrap_or(now) + each;
        let wait = empty.saturating_sub(now + each * in_a_row);
        if !wait.is_zero() || self.0.len() >= BUCKETS_MAX {
            return Err(wait.max(Duration::from_secs(1)));
        }
        self.0.insert(source, empty);
        Ok(())
    }

    /// An attempt that has succeeded does not count.
    pub(crate) fn succeeded(&mut self, source: Source) {
        if let Some(empty) = self.0.get_mut(&source) {
            *empty = empty.saturating_sub(source.limit().1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_five_failures_a_user_gets_one_attempt_in_30_seconds() {
        let (mut attempts, at) = (Attempts::default(), Duration::from_secs);
        let (alice, bob) = (Source::User(UserId(1_000)), Source::User(UserId(1_001)));
        for _ in 0..20 {
            attempts.begin(alice, at(0)).unwrap();
            attempts.succeeded(alice);
        }
        assert_eq!((0..20).filter(|_| attempts.begin(alice, at(0)).is_ok()).count(), 5);
        assert_eq!(
            (attempts.begin(alice, at(10)), attempts.begin(bob, at(10))),
            (Err(at(20)), Ok(()))
        );
        assert_eq!(
            (30..3_630)
                .filter(|&now| attempts.begin(alice, at(now)).is_ok())
                .count(),
            120
        );
    }
}
