//! I2: a call sees every change that had returned before it began, on whichever mount. That also
//! holds for a mount that has just been paused or cut off.
//!
//! A change is *certain* if it was synced or its mount had no fault. Any other may take effect at
//! any later time, or never.

use crate::sharing::history::{History, Moment, NOTHING, Recorded};
use crate::sharing::plan::{Action, Object};

pub fn judge(history: &History) -> Result<(), String> {
    for object in Object::all() {
        let changes: Vec<_> = history
            .changes(object)
            .map(|change| (change, history.is_certain(change)))
            .collect();
        let is_read = |call: &&Recorded| call.object == object && matches!(call.action, Action::Read | Action::List);
        for read in history
            .calls
            .iter()
            .chain(&history.snapshot_reads)
            .filter(is_read)
            .filter(|read| read.has_succeeded())
        {
            let before = changes
                .iter()
                .filter(|(change, certain)| *certain && change.ended < read.began);
            let begun = changes.iter().filter(|(change, _)| change.began < read.ended);
            let is_right = if object == Object::Log {
                (before.count()..=begun.count()).contains(&(read.value as usize))
            } else {
                // Whatever had ended before this moment has been replaced.
                let replaced: Option<Moment> = before.map(|(change, _)| change.began).max();
                let current = begun.filter(|(change, certain)| !certain || Some(change.ended) > replaced);
                let first = replaced.is_none().then_some(NOTHING);
                let mut values = current.map(|(change, _)| change.value).chain(first);
                values.any(|value| match read.action {
                    Action::List => u32::from(value != NOTHING) == read.value,
                    _ => value == read.value,
                })
            };
            if !is_right {
                return Err(format!("this is not current: {read:?}"));
            }
        }
    }
    Ok(())
}
