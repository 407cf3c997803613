//! Rolling upgrades (docs/guides/upgrading.md).
//!
//! The *cluster's protocol* is a row of the replicated state. Nothing of a later protocol is
//! stored, so every program that speaks it can take any place. Finalizing an upgrade raises it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::id::SessionId;

/// Which `dfs` a process runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    pub version: String,
    /// The beginning of the linker's build id. Empty if the program has none.
    pub build: String,
    /// The newest that it speaks.
    pub protocol: u32,
}

impl Program {
    /// Whether a peer's texts are fit to be kept and shown.
    #[must_use]
    pub fn is_plausible(&self) -> bool {
        let is_word = |text: &str| text.len() <= 64 && text.bytes().all(|byte| byte.is_ascii_graphic());
        is_word(&self.version) && is_word(&self.build)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpgradeRequest {
    /// Mounts and gateways accept no connections, so they say now and then what they run.
    Announce {
        session: SessionId,
        program: Program,
    },
    Status,
    /// The asking server wants to restart now. It is refused with `Busy` unless the cluster can
    /// spare it, and no other of its kind has just been allowed to.
    Turn,
    /// Like `Status`, without the sessions. Storage nodes ask it.
    Protocol,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeStatus {
    /// The cluster's protocol.
    pub protocol: u32,
    /// Those that the leader has heard lately.
    pub sessions: BTreeMap<SessionId, Speaker>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Speaker {
    /// Of its connection to the leader.
    pub protocol: u32,
    /// `None`: it has not announced one.
    pub program: Option<Program>,
}

/// Raises the cluster's protocol, unless a server or session speaks only an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finalize {
    pub protocol: u32,
    pub silent: Silent,
}

/// What becomes of servers and sessions whose protocol is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Silent {
    Awaited,
    /// They are refused if they return with an earlier program.
    Ignored,
}
