//! Which protocols servers and sessions speak, as their connections to this leader show.

use std::collections::BTreeMap;
use std::time::Duration;

use dfs_common::wire::upgrade::{Program, Speaker};
use dfs_common::{NodeName, SessionId};
use tokio::time::Instant;

/// All of them call at least once a second. After this time, another program may have started.
const KNOWN_FOR: Duration = Duration::from_secs(3);

/// A session that was silent for this long has ended.
const KEPT_FOR: Duration = Duration::from_millis(dfs_common::wire::meta::SESSION_LEASE_MS);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Caller {
    Server(NodeName),
    Session(SessionId),
}

#[derive(Debug, Default)]
pub(crate) struct Speakers {
    heard: BTreeMap<Caller, (Instant, Speaker)>,
    pruned: Option<Instant>,
}

impl Speakers {
    pub(crate) fn hear(&mut self, now: Instant, caller: Caller, protocol: u32) {
        if self.pruned.is_none_or(|at| now.duration_since(at) > KEPT_FOR) {
            self.heard.retain(|_, (at, _)| now.duration_since(*at) < KEPT_FOR);
            self.pruned = Some(now);
        }
        let known = self
            .heard
            .remove(&caller)
            .filter(|(_, known)| known.protocol == protocol);
        let program = known.and_then(|(_, known)| known.program);
        self.heard.insert(caller, (now, Speaker { protocol, program }));
    }

    pub(crate) fn announce(&mut self, session: SessionId, program: Program) {
        if let Some((_, speaker)) = self.heard.get_mut(&Caller::Session(session)) {
            speaker.program = Some(program).filter(Program::is_plausible);
        }
    }

    pub(crate) fn get(&self, now: Instant, caller: Caller) -> Option<&Speaker> {
        let (at, speaker) = self.heard.get(&caller)?;
        (now.duration_since(*at) < KNOWN_FOR).then_some(speaker)
    }
}
