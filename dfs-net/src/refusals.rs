//! Callers that this process has refused lately. By that, `dfs health` tells a server that is
//! locked out from one that is down.

use std::net::SocketAddr;
use std::time::Duration;

use dfs_common::NodeName;
use parking_lot::Mutex;

use crate::boot_clock::BootInstant;

/// A server that runs tries again much sooner.
const KEPT: Duration = Duration::from_secs(10);
/// Strangers can cause any number.
const REFUSALS_MAX: usize = 256;

#[derive(Clone, Debug)]
pub(crate) struct Refusal {
    /// `None`: its certificate is not of this cluster.
    pub(crate) name: Option<NodeName>,
    pub(crate) reason: String,
}

#[derive(Debug, Default)]
pub(crate) struct Refusals(Mutex<Vec<(BootInstant, SocketAddr, Refusal)>>);

impl Refusals {
    pub(crate) fn note(&self, address: SocketAddr, refusal: Refusal) {
        let mut all = self.0.lock();
        all.retain(|(at, from, _)| at.elapsed() < KEPT && *from != address);
        if all.len() >= REFUSALS_MAX {
            let stranger = all.iter().position(|(.., refusal)| refusal.name.is_none());
            all.remove(stranger.unwrap_or(0));
        }
        all.push((BootInstant::now(), address, refusal));
    }

    pub(crate) fn of(&self, name: NodeName, address: SocketAddr) -> Option<String> {
        let all = self.0.lock();
        let mut recent = all.iter().rev().filter(|(at, ..)| at.elapsed() < KEPT);
        let is_from = |from: SocketAddr| (from.ip().to_canonical(), from.port()) == (address.ip(), address.port());
        let found = recent.find(|(_, from, it)| it.name.map_or_else(|| is_from(*from), |known| known == name));
        found.map(|(.., refusal)| refusal.reason.clone())
    }
}
