//! Frees the space that the log takes, by asking for snapshots.
//!
//! A snapshot writes the whole state. So it is made when the log has grown by as much as the last
//! one took, and its cost for each command does not grow with the state (Ongaro, "Consensus:
//! Bridging Theory and Practice", 2014, section 5.1.2).

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::types::Raft;
use crate::room::Room;

/// Interval between checks; a snapshot takes a while.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// A few entries are worth a snapshot if they have this many bytes, as those of an import or a
/// rotation do.
const USUAL_BYTES: u64 = 256 << 20;

/// On a disk that is nearly full, a snapshot is made at once for this many entries, and for fewer
/// after [`AFTER_A_WHILE`].
const WORTH_ENTRIES: u64 = 100;
const AFTER_A_WHILE: Duration = Duration::from_secs(10);

/// All servers have the same log, so their snapshots would always be due together, and slow every
/// quorum. Each waits this many checks longer than the one before it, so they drift apart.
const TURN_LOOKS: usize = 3;

/// Delays the snapshots of the server with this place in the group.
pub(super) struct Turn {
    place: usize,
    usual_entries: u64,
    due_looks: usize,
}

impl Turn {
    pub(super) const fn new(place: usize, usual_entries: u64) -> Self {
        Self {
            place,
            usual_entries,
            due_looks: 0,
        }
    }

    /// Call this at each check.
    fn has_come(&mut self, entries: u64, room: &Room) -> bool {
        let is_due = is_due(entries, self.usual_entries, room);
        self.due_looks = if is_due { self.due_looks + 1 } else { 0 };
        self.due_looks > self.place * TURN_LOOKS
    }
}

/// Whether a snapshot is due on a disk with room, this many entries after the last one.
fn is_due(entries: u64, usual_entries: u64, room: &Room) -> bool {
    let logged_bytes = room.logged_bytes();
    (entries >= usual_entries || (entries > 0 && logged_bytes >= USUAL_BYTES)) && room.has_log_outgrown_snapshot()
}

/// Makes snapshots when they are due. While the disk is nearly full, makes them early and keeps no
/// log entries behind them. A server that falls behind meanwhile gets the snapshot.
pub(super) async fn relieve(raft: Raft, room: Arc<Room>, mut turn: Turn) {
    let mut made = Instant::now();
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let (applied, snapshot, purged) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow();
            let next = |id: Option<super::types::LogId>| id.map_or(0, |id| id.index + 1);
            (next(metrics.last_applied), next(metrics.snapshot), next(metrics.purged))
        };
        let worth = if made.elapsed() < AFTER_A_WHILE {
            WORTH_ENTRIES
        } else {
            1
        };
        let (entries, is_low) = (applied.saturating_sub(snapshot), room.report().is_low());
        let asked = if turn.has_come(entries, &room) || (is_low && entries >= worth) {
            made = Instant::now();
            raft.trigger().snapshot().await
        } else if is_low && snapshot > purged {
            raft.trigger().purge_log(snapshot - 1).await
        } else {
            Ok(())
        };
        if asked.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL_ENTRIES: u64 = 50_000;

    fn is_due(entries: u64, room: &Room) -> bool {
        super::is_due(entries, USUAL_ENTRIES, room)
    }

    #[test]
    fn servers_take_turns_at_each_snapshot() {
        let room = Room::open(std::path::Path::new("/nowhere"));
        let mut turns = [0, 1, 2].map(|place| Turn::new(place, USUAL_ENTRIES));
        for _ in 0..2 {
            let waits = turns
                .each_mut()
                .map(|turn| (0..99).position(|_| turn.has_come(USUAL_ENTRIES, &room)));
            assert_eq!(waits, [0, TURN_LOOKS, 2 * TURN_LOOKS].map(Some));
            assert!(turns.iter_mut().all(|turn| !turn.has_come(0, &room)));
        }
    }

    #[test]
    fn a_few_large_entries_are_worth_a_snapshot() {
        let room = Room::open(std::path::Path::new("/nowhere"));
        room.note_logged(USUAL_BYTES - 1);
        assert!(!is_due(1_000, &room));
        room.note_logged(1);
        assert!(is_due(1_000, &room));
    }

    #[test]
    fn a_larger_state_waits_for_a_longer_log() {
        let room = Room::open(std::path::Path::new("/nowhere"));
        assert!(!is_due(USUAL_ENTRIES - 1, &room));
        assert!(is_due(USUAL_ENTRIES, &room));
        room.note_snapshot(200 << 20);
        room.note_logged(199 << 20);
        assert!(!is_due(10 * USUAL_ENTRIES, &room));
        room.note_logged(1 << 20);
        assert!(is_due(USUAL_ENTRIES, &room));
    }
}
