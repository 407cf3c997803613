//! What a replica asks of its shell.

use std::sync::Arc;

use dfs_common::MetaId;
use serde::{Deserialize, Serialize};

use crate::message::{Decision, Evidence, Message, Step};

/// An entry of the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// Of the height after the last decision.
    Step(Step),
    Decided(Arc<Decision>),
    /// This replica may have forgotten votes up to this height, so it casts none there.
    SilentUntil(u64),
}

impl Record {
    pub const fn decision(&self) -> Option<&Arc<Decision>> {
        match self {
            Self::Decided(decision) => Some(decision),
            Self::Step(_) | Self::SilentUntil(_) => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Append this to the journal. Apply the block if it is a decision.
    Record(Record),
    /// `None`: to all others. See [`Message::binds`].
    Send(Option<MetaId>, Message),
    /// Send this server some decisions from this height on, followed by a status.
    CatchUp(MetaId, u64),
    /// The server is banned here from now on.
    Convict(Box<Evidence>),
}
