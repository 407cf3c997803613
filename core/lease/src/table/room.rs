//! Limits how often the room in a full volume is recalled.

use std::collections::BTreeMap;

use dfs_common::VolumeId;

/// One volume's room is recalled at most this often.
const AGAIN_MS: u64 = 40;

/// Every mount answers a recall. After so many in a row, the leader asks one mount a millisecond.
const BURST: u64 = 64;

#[derive(Debug, Default)]
pub(super) struct RoomRecalls {
    last_ms: BTreeMap<VolumeId, u64>,
    /// When the recalls so far would have been sent at the limited rate.
    paid_ms: u64,
}

impl RoomRecalls {
    pub(super) fn admit(&mut self, now_ms: u64, volume: VolumeId, mounts: u64) -> bool {
        self.last_ms.retain(|_, last_ms| now_ms < *last_ms + AGAIN_MS);
        let is_due = !self.last_ms.contains_key(&volume) && self.paid_ms <= now_ms + BURST * mounts;
        if is_due {
            self.last_ms.insert(volume, now_ms);
            self.paid_ms = self.paid_ms.max(now_ms) + mounts;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_at_its_limit_cannot_keep_many_mounts_busy() {
        let in_a_minute = |mounts| {
            let mut room = RoomRecalls::default();
            (0..60_000)
                .filter(|&now_ms| room.admit(now_ms, VolumeId(1), mounts))
                .count() as u64
        };
        assert_eq!(in_a_minute(3), 60_000 / AGAIN_MS);
        assert_eq!(in_a_minute(1_000), BURST + 60);
    }
}
