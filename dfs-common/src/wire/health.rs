//! Messages about findings: their history, and which ones are muted.

use serde::{Deserialize, Serialize};

use crate::health::{HealthCode, HealthEvent};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HealthRequest {
    /// The events of the last `within_seconds`, from this number on.
    Events { from: u64, within_seconds: u32 },
}

/// A part of the history, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthEvents {
    pub events: Vec<HealthEvent>,
    /// The number with which to continue. `None`: there are no more.
    pub next: Option<u64>,
}

/// Time for which a code is still muted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Muted {
    pub code: HealthCode,
    pub seconds_left: u32,
}

/// Why a storage node stands aside.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandsAside {
    pub cause: AsideCause,
    /// For people.
    pub reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AsideCause {
    /// Its neighbours do not hear from it.
    Unheard,
    /// Its disk is far slower than those of its peers.
    Slow,
}
