//! The pause for a snapshot, when each server asks for its own. One alone cannot stop the mount.

use dfs_common::wire::byzantine::{MEMBERS, WITNESSES};
use dfs_common::wire::snapshots::{PauseId, Paused};

/// The mount goes on by itself some time after its pause began. A server that asks later than this
/// would rely on the pause beyond that.
const TOGETHER_MS: u64 = 1_500;

#[derive(Debug, Default)]
pub(super) struct Pauses {
    /// What each server asks for, and whether it still needs the mount's report.
    asked: [Option<(PauseId, bool)>; MEMBERS],
    /// The mount's pause, and when it began.
    present: Option<(PauseId, u64)>,
    reported: Option<Paused>,
    count: u64,
}

impl Pauses {
    pub(super) fn hear(&mut self, now_ms: u64, server: usize, pause: Option<PauseId>) {
        if self.asked[server].map(|(id, _)| id) != pause {
            let is_in_time = self.present.is_none_or(|(_, began_ms)| now_ms < began_ms + TOGETHER_MS);
            self.asked[server] = pause.map(|id| (id, is_in_time));
        }
        if self.asked.iter().flatten().count() < WITNESSES {
            (self.present, self.reported) = (None, None);
        } else if self.present.is_none() {
            self.count += 1;
            self.present = Some((
                PauseId {
                    term: 1,
                    number: self.count,
                },
                now_ms,
            ));
        }
    }

    pub(super) fn present(&self) -> Option<PauseId> {
        self.present.map(|(id, _)| id)
    }

    pub(super) fn report(&mut self, paused: Paused) {
        if self.present() == Some(paused.pause) {
            self.reported = Some(paused);
        }
    }

    pub(super) fn take_reports(&mut self) -> Vec<(usize, Paused)> {
        let Some(paused) = self.reported else { return Vec::new() };
        let report = |(server, asked): (usize, &mut Option<(PauseId, bool)>)| {
            let (pause, is_awaited) = asked.as_mut()?;
            std::mem::take(is_awaited).then_some((
                server,
                Paused {
                    pause: *pause,
                    ..paused
                },
            ))
        };
        self.asked.iter_mut().enumerate().filter_map(report).collect()
    }
}
