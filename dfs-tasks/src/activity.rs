//! Counts what programs do on this mount, for `dfs top` and `dfs sla`. Metrics cannot have that,
//! because users and files are not bounded.

use std::collections::BTreeMap;

use dfs_common::wire::observe::{Activity, BUCKETS_US, Interval, Outcomes, Tally};
use dfs_common::{ChainId, InodeId, StorageId};
use parking_lot::Mutex;
use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::shelf::wall_clock;

/// With this many rows in an interval, further inodes are counted together. With twice as many,
/// further uids are too.
const ROWS_MAX: usize = 256;

/// A request of a program that has ended.
#[derive(Clone, Copy, Debug)]
pub struct FinishedRequest {
    pub uid: u32,
    pub inode: InodeId,
    /// A small number for the operation, and its name.
    pub operation: (u8, &'static str),
    pub tally: Tally,
    /// dfs could not carry it out.
    pub has_failed: bool,
}

#[derive(Clone, Debug, Default)]
struct Counts {
    name: &'static str,
    failed: u64,
    buckets: [u64; BUCKETS_US.len()],
}

#[derive(Debug)]
struct OpenInterval {
    /// By the number of the operation.
    outcomes: Vec<Counts>,
    rows: FxHashMap<(u32, u8, Option<InodeId>), Tally>,
    traffic: BTreeMap<(ChainId, StorageId), Tally>,
}

impl OpenInterval {
    const fn new() -> Self {
        Self {
            outcomes: Vec::new(),
            rows: FxHashMap::with_hasher(FxBuildHasher),
            traffic: BTreeMap::new(),
        }
    }
}

static OPEN: Mutex<OpenInterval> = Mutex::new(OpenInterval::new());

pub fn note(ended: &FinishedRequest) {
    let (index, name) = ended.operation;
    let bucket = BUCKETS_US.partition_point(|&bound| u64::from(bound) * 1_000 < ended.tally.waited_ns);
    let open = &mut *OPEN.lock();
    if open.outcomes.len() <= usize::from(index) {
        open.outcomes.resize(usize::from(index) + 1, Counts::default());
    }
    let counts = &mut open.outcomes[usize::from(index)];
    counts.name = name;
    counts.failed += u64::from(ended.has_failed);
    counts.buckets[bucket.min(BUCKETS_US.len() - 1)] += 1;
    let keys = [
        ((ended.uid, index, Some(ended.inode)), ROWS_MAX),
        ((ended.uid, index, None), 2 * ROWS_MAX),
        ((u32::MAX, index, None), usize::MAX),
    ];
    let fitting = keys
        .into_iter()
        .find(|(key, most)| open.rows.len() < *most || open.rows.contains_key(key));
    if let Some((key, _)) = fitting {
        open.rows.entry(key).or_default().add(ended.tally);
    }
}

/// A request to a storage node has ended.
pub fn note_traffic(to: (ChainId, StorageId), tally: Tally) {
    OPEN.lock().traffic.entry(to).or_default().add(tally);
}

/// Ends the present interval. `None`: nothing has happened in it.
#[must_use]
pub fn take(sequence: u64) -> Option<Interval> {
    let OpenInterval {
        outcomes,
        rows,
        traffic,
    } = std::mem::replace(&mut *OPEN.lock(), OpenInterval::new());
    if rows.is_empty() && traffic.is_empty() {
        return None;
    }
    let activity = rows.into_iter().map(|((uid, index, inode), tally)| {
        let operation = outcomes[usize::from(index)].name.to_owned();
        (Activity { uid, operation, inode }, tally)
    });
    let of_operation = |counts: &Counts| Outcomes {
        operation: counts.name.to_owned(),
        failed: counts.failed,
        buckets: BUCKETS_US
            .into_iter()
            .zip(counts.buckets)
            .filter(|(_, count)| *count > 0)
            .collect(),
    };
    Some(Interval {
        sequence,
        ended: wall_clock(),
        activity: activity.collect(),
        outcomes: outcomes
            .iter()
            .filter(|counts| !counts.name.is_empty())
            .map(of_operation)
            .collect(),
        traffic: traffic.into_iter().take(4 * ROWS_MAX).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_bounded_and_no_request_is_lost() {
        for number in 0..10_000 {
            note(&FinishedRequest {
                uid: number / 10,
                inode: InodeId(number.into()),
                operation: (3, "read"),
                tally: Tally {
                    count: 1,
                    waited_ns: 50_000_000 + u64::from(number % 2),
                    ..Tally::default()
                },
                has_failed: number == 7,
            });
        }
        let interval = take(1).unwrap();
        assert!(interval.activity.len() <= 2 * ROWS_MAX + 1);
        assert_eq!(
            interval.activity.iter().map(|(_, tally)| tally.count).sum::<u64>(),
            10_000
        );
        let [Outcomes { failed: 1, buckets, .. }] = &interval.outcomes[..] else {
            panic!("{:?}", interval.outcomes)
        };
        assert_eq!((&buckets[..], take(2)), (&[(50_000, 5_000), (70_000, 5_000)][..], None));
    }
}
