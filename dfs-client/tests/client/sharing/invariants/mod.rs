//! The invariants that a seed is judged by, one per file.

mod i10_no_plaintext;
mod i11_bounded;
mod i12_audited;
mod i1_nothing_lost;
mod i2_exact;
mod i8_back_in_time;
mod i9_evicted_stay_out;

use super::history::History;
use super::network::Message;
use crate::harness::cluster::Cluster;

#[derive(Clone, Debug)]
pub struct Violation {
    pub invariant: &'static str,
    detail: String,
}

impl Violation {
    pub const fn new(invariant: &'static str, detail: String) -> Self {
        Self { invariant, detail }
    }
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.invariant, self.detail)
    }
}

/// What was seen on the network.
#[derive(Debug, Default)]
pub struct Traffic {
    pub messages: u64,
    /// The most requests that waited at the leader, for each mount.
    pub most_at_leader: usize,
    /// Messages after the last call.
    pub idle_per_mount_and_s: u64,
    in_the_clear: u64,
}

impl Traffic {
    pub fn note(&mut self, message: &Message) {
        self.messages += 1;
        self.in_the_clear += u64::from(i10_no_plaintext::is_readable(message));
    }
}

pub fn judge(history: &History, cluster: &Cluster, traffic: &Traffic) -> Result<(), Violation> {
    let broken = |invariant| move |detail| Violation::new(invariant, detail);
    i2_exact::judge(history).map_err(broken("I2"))?;
    i1_nothing_lost::judge(history).map_err(broken("I1"))?;
    i8_back_in_time::judge(history).map_err(broken("I8"))?;
    i9_evicted_stay_out::judge(history).map_err(broken("I9"))?;
    i10_no_plaintext::judge(traffic.in_the_clear).map_err(broken("I10"))?;
    i11_bounded::judge(traffic.most_at_leader, traffic.idle_per_mount_and_s).map_err(broken("I11"))?;
    i12_audited::judge(history, cluster).map_err(broken("I12"))
}
