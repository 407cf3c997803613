//! I9: what a mount had not sent when its session was ended never takes effect, although the mount
//! goes on in a new session.

use crate::sharing::history::{History, NOTHING, Recorded};
use crate::sharing::plan::{Action, Object};

pub fn judge(history: &History) -> Result<(), String> {
    let is_read = |call: &&Recorded| call.action == Action::Read && call.object != Object::Log && call.has_succeeded();
    for read in history
        .calls
        .iter()
        .filter(is_read)
        .filter(|read| read.value != NOTHING)
    {
        let source = history.changes(read.object).find(|change| change.value == read.value);
        // The mount itself reads its buffer until it learns of its eviction.
        let source = source.filter(|source| source.mount != read.mount);
        let Some(evicted) = source.and_then(|source| history.evicted_after(source)) else {
            continue;
        };
        let replaces =
            |change: &Recorded| evicted < change.began && change.ended < read.began && history.is_certain(change);
        if history.changes(read.object).any(replaces) {
            return Err(format!(
                "this has read what an evicted mount wrote over a later change: {read:?}"
            ));
        }
    }
    Ok(())
}
