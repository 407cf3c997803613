//! What the leader knows of gateways: which of them run, and the bucket of requests that each user
//! has for all of them. Pure. A new leader begins with full buckets.

use std::collections::BTreeMap;

use dfs_common::UserId;
use dfs_common::wire::gateway::{GatewayStatus, Loan, Rate};

/// A loan is the requests of this time. What a gateway leaves unused is lost to the others.
const LOAN_MS: u64 = 20;
const FORGOTTEN_MS: u64 = 600_000;
const GATEWAYS_MAX: usize = 1_024;

#[derive(Clone, Copy, Debug)]
struct Bucket {
    /// In thousandths of a request.
    level: u64,
    at_ms: u64,
    /// From then on it is like a new one, and is forgotten.
    full_at_ms: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Gateways {
    term: Option<u64>,
    /// How long each was silent at a time.
    silences: BTreeMap<String, Silence>,
    buckets: BTreeMap<UserId, Bucket>,
}

#[derive(Clone, Copy, Debug)]
struct Silence {
    lasted_ms: u64,
    at_ms: u64,
}

impl Silence {
    const fn ms(self, now_ms: u64) -> u64 {
        self.lasted_ms + now_ms.saturating_sub(self.at_ms)
    }
}

impl Gateways {
    /// What it has heard in an earlier term is out of date. A term begins with the gateways that
    /// the group has recorded.
    pub(crate) fn enter(&mut self, term: u64, now_ms: u64, recorded: impl FnOnce() -> Vec<GatewayStatus>) {
        if self.term.replace(term) != Some(term) {
            let silence = |lasted_ms| Silence {
                lasted_ms,
                at_ms: now_ms,
            };
            self.silences = recorded()
                .into_iter()
                .map(|it| (it.name, silence(it.silent_ms)))
                .collect();
            self.buckets.clear();
        }
        self.silences.retain(|_, silence| silence.ms(now_ms) < FORGOTTEN_MS);
    }

    pub(crate) fn report(&mut self, now_ms: u64, name: String) {
        self.buckets.retain(|_, bucket| now_ms < bucket.full_at_ms);
        if self.silences.len() < GATEWAYS_MAX || self.silences.contains_key(&name) {
            self.silences.insert(
                name,
                Silence {
                    lasted_ms: 0,
                    at_ms: now_ms,
                },
            );
        }
    }

    pub(crate) fn leave(&mut self, name: &str) {
        self.silences.remove(name);
    }

    pub(crate) fn status(&self, now_ms: u64) -> Vec<GatewayStatus> {
        let all = self.silences.iter();
        all.map(|(name, silence)| GatewayStatus {
            name: name.clone(),
            silent_ms: silence.ms(now_ms),
        })
        .collect()
    }

    pub(crate) fn lend(&mut self, now_ms: u64, user: UserId, rate: Rate) -> Loan {
        let gateways = self.status(now_ms).iter().filter(|it| !it.is_down()).count().max(1) as u32;
        let Rate::Limited { per_second, burst } = rate else {
            return Loan {
                rate,
                requests: u32::MAX,
                retry_ms: 0,
                gateways,
            };
        };
        let (per_ms, full) = (u64::from(per_second.max(1)), u64::from(burst) * 1_000);
        let bucket = self.buckets.entry(user).or_insert(Bucket {
            level: full,
            at_ms: now_ms,
            full_at_ms: now_ms,
        });
        let level = bucket
            .level
            .saturating_add(now_ms.saturating_sub(bucket.at_ms).saturating_mul(per_ms))
            .min(full);
        let wanted = (per_ms * LOAN_MS / 1_000).clamp(1, u64::from(burst.max(1)));
        let requests = wanted.min(level / 1_000);
        let left = level - requests * 1_000;
        *bucket = Bucket {
            level: left,
            at_ms: now_ms,
            full_at_ms: now_ms + (full - left).div_ceil(per_ms).min(FORGOTTEN_MS),
        };
        let retry_ms = if requests == 0 {
            (wanted * 1_000 - level).div_ceil(per_ms)
        } else {
            0
        };
        Loan {
            rate,
            requests: requests as u32,
            retry_ms: retry_ms as u32,
            gateways,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_gets_the_burst_and_then_the_rate_however_often_gateways_ask() {
        for every_ms in [1, 7, 15] {
            let mut gateways = Gateways::default();
            let mut lend = |now_ms, user| gateways.lend(now_ms, UserId(user), Rate::default()).requests;
            let flood: u32 = (0..=10_000)
                .step_by(every_ms)
                .map(|now_ms| lend(now_ms, 1) + lend(now_ms, 1))
                .sum();
            assert!((1_095..=1_100).contains(&flood), "{flood}");
            assert_eq!(lend(10_000, 2), 2);
        }
    }

    #[test]
    fn only_buckets_that_are_not_full_are_kept() {
        let mut gateways = Gateways::default();
        for user in 0..1_000 {
            gateways.lend(0, UserId(user), Rate::default());
        }
        while gateways.lend(0, UserId(7), Rate::default()).requests > 0 {}
        gateways.report(500, "gateway".into());
        assert_eq!(gateways.buckets.keys().collect::<Vec<_>>(), [&UserId(7)]);
    }
}
