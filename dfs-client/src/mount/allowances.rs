//! The allowances of a mount: by how much the files of each owner in a volume may grow before it
//! reports their lengths. `draw` says how they are used.

use std::collections::BTreeMap;
use std::sync::Arc;

use dfs_common::{Owner, SessionId, VolumeId};
use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(crate) struct Allowances(pub(crate) Mutex<BTreeMap<(VolumeId, Owner), Arc<Allowance>>>);

impl Allowances {
    /// Takes all of `bytes`, or nothing.
    pub(crate) fn take(&self, of: (VolumeId, Owner), session: SessionId, bytes: u64) -> bool {
        let all = self.0.lock();
        all.get(&of).is_some_and(|it| it.state.lock().take(session, bytes))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Allowance {
    pub(crate) state: Mutex<State>,
    /// Allows one request at a time. During a request, `left` is 0.
    pub(crate) asking: tokio::sync::Mutex<()>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct State {
    pub(crate) session: Option<SessionId>,
    /// The allowance that the group has recorded, in bytes.
    pub(crate) granted: u64,
    /// The part of it that no file has drawn yet.
    pub(crate) left: u64,
    /// Drawn since `Mount::return_allowances` last looked.
    pub(crate) drawn: u64,
    /// Whether the last request for more has got all that it wanted. `None`: there was none lately.
    pub(crate) is_ample: Option<bool>,
    /// When it was last returned to a full volume.
    pub(crate) yielded: Option<tokio::time::Instant>,
}

impl State {
    /// Takes all of `bytes`, or nothing.
    pub(crate) fn take(&mut self, session: SessionId, bytes: u64) -> bool {
        let has_them = self.session == Some(session) && self.left >= bytes;
        if has_them {
            self.left -= bytes;
            self.drawn = self.drawn.saturating_add(bytes);
        }
        has_them
    }
}
