//! Shows the progress of resyncs, pauses and resumes them.

use std::time::Duration;

use dfs_command::Outcome;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::cluster::status::{self, ResyncView};
use crate::messages::{Empty, Receipt};

/// Time between the two samples that give the rate.
pub(crate) const BETWEEN: Duration = Duration::from_secs(1);

#[derive(Debug, Serialize, JsonSchema)]
pub struct ResyncStatus {
    pub paused: bool,
    pub bytes_per_second: u64,
    pub bytes_left: u64,
    /// `None`: nothing is left to copy, or nothing is being copied.
    pub seconds_left: Option<u64>,
    pub resyncs: Vec<ResyncView>,
}

/// Whether an administrator has paused all resyncs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resyncs {
    Running,
    Paused,
}

pub(crate) async fn show(admin: &Admin, _: &Empty) -> Outcome<ResyncStatus> {
    let client = admin.client().await?;
    let first = client.status().await?;
    tokio::time::sleep(BETWEEN).await;
    let second = client.status().await?;

    let state = if second.routing.resyncs_paused {
        Resyncs::Paused
    } else {
        Resyncs::Running
    };
    Ok(view(
        &status::view(&first).resyncs,
        status::view(&second).resyncs,
        state,
    ))
}

pub(crate) async fn pause(admin: &Admin, _: &Empty) -> Outcome<Receipt> {
    admin.client().await?.pause_resyncs().await?;
    Ok(Receipt::new(
        "nothing is copied until: dfs resync resume. Replicas that are out of sync stay out of sync",
    ))
}

pub(crate) async fn resume(admin: &Admin, _: &Empty) -> Outcome<Receipt> {
    admin.client().await?.resume_resyncs().await?;
    Ok(Receipt::new("copying continues; see: dfs resync status"))
}

/// Bytes copied between two samples.
pub(crate) fn copied(first: &[ResyncView], second: &[ResyncView]) -> u64 {
    let moved = second.iter().map(|now| {
        let before = first
            .iter()
            .find(|before| before.chain == now.chain && before.to == now.to);
        now.bytes_done
            .saturating_sub(before.map_or(0, |before| before.bytes_done))
    });
    moved.sum()
}

/// Computes the rate from two samples that are a second apart. Pure.
fn view(first: &[ResyncView], second: Vec<ResyncView>, state: Resyncs) -> ResyncStatus {
    let bytes_per_second = copied(first, &second);
    let bytes_left: u64 = second
        .iter()
        .map(|resync| resync.bytes_total.saturating_sub(resync.bytes_done))
        .sum();
    ResyncStatus {
        paused: state == Resyncs::Paused,
        bytes_per_second,
        bytes_left,
        seconds_left: (!second.is_empty() && state == Resyncs::Running)
            .then(|| bytes_left.checked_div(bytes_per_second))
            .flatten(),
        resyncs: second,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_estimate_comes_from_two_looks() {
        let resync = |bytes_done| ResyncView {
            chain: 1,
            to: "storage-1".into(),
            chunks_done: 1,
            chunks_total: 4,
            bytes_done,
            bytes_total: 100,
        };
        let moving = view(&[resync(20)], vec![resync(30)], Resyncs::Running);
        assert_eq!(
            (moving.bytes_per_second, moving.bytes_left, moving.seconds_left),
            (10, 70, Some(7))
        );
        let still = view(&[resync(20)], vec![resync(20)], Resyncs::Running);
        assert_eq!(still.seconds_left, None);
        assert_eq!(
            view(&[resync(20)], vec![resync(30)], Resyncs::Paused).seconds_left,
            None
        );
        assert_eq!(view(&[resync(20)], Vec::new(), Resyncs::Running).seconds_left, None);
    }
}
