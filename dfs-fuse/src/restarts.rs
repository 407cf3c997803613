//! Refused removals by callers in another pid namespace, whose capabilities this mount cannot see.
//! `ESTALE` makes the kernel check the present inode, so a removal that comes again is allowed.

use std::time::{Duration, Instant};

use dfs_common::InodeId;
use parking_lot::Mutex;

/// How long the kernel may take to start a call again.
const RESTART_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Restarts(Mutex<Vec<((u32, InodeId), Instant)>>);

impl Restarts {
    /// Notes the refusal for this uid and inode. Returns whether the kernel has started it again.
    pub(crate) fn is_repeated(&self, removal: (u32, InodeId)) -> bool {
        let mut known = self.0.lock();
        known.retain(|(_, at)| at.elapsed() < RESTART_TIME);
        let place = known.iter().position(|(other, _)| *other == removal);
        match place {
            Some(place) => drop(known.swap_remove(place)),
            None => known.push((removal, Instant::now())),
        }
        place.is_some()
    }
}
