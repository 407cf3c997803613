//! Reads and checks everything stored, round after round, so that rot is found while there are
//! copies to mend it from. `scrub` keeps the progress and sets the pace.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::storage::{DamageOutcome, FoundBy, ScrubReport};
use dfs_common::{ChainId, ChunkId};
use tokio::time::Instant;

use super::damage::Rot;
use super::node::Node;
use crate::store::{HeaderCheck, StoreError};

/// While clients use the disk, a requested round reads for 1/`YIELD_SHARE` of the time.
const YIELD_SHARE: u32 = 4;

/// Chunks listed at a time.
const LIST_CHUNKS: usize = 256;

/// Delay of the first background round after a start: a node that has just returned has more urgent
/// work.
const FIRST_ROUND: Duration = Duration::from_mins(10);

/// Pause between two background rounds, so that a nearly empty store is not read without end.
const BETWEEN_ROUNDS: Duration = Duration::from_hours(1);

/// Starts a round for an administrator, and reports the progress.
pub(super) fn request(node: &Node) -> ScrubReport {
    let report = node.scrub.request(node.store.usage().used_bytes);
    node.damage.hurry();
    with_damage(node, report)
}

/// Reports the progress of the round.
pub(super) fn progress(node: &Node) -> ScrubReport {
    with_damage(node, node.scrub.report())
}

fn with_damage(node: &Node, mut report: ScrubReport) -> ScrubReport {
    let counts = node.damage.counts();
    report.found = counts.found;
    report.mended = counts.mended;
    report.open = counts.open;
    report.lost = counts.lost;
    report.damage = node.damage.remembered();
    report.damage.extend(node.aside.describe());
    report
}

/// Scrubs until the server stops.
pub(crate) async fn run(node: Arc<Node>) {
    let mut wait = FIRST_ROUND;
    loop {
        tokio::select! {
            () = node.stopping.cancelled() => return,
            () = node.scrub.start.notified() => {
                if !node.scrub.is_requested() {
                    continue;
                }
            }
            () = tokio::time::sleep(wait) => {}
        }
        wait = BETWEEN_ROUNDS;
        node.scrub.begin(node.store.usage().used_bytes);
        round(&node).await;
        if node.stopping.is_cancelled() || node.current_fault().is_some() {
            node.scrub.cancel();
        } else {
            node.scrub.complete();
        }
    }
}

async fn round(node: &Arc<Node>) {
    check_files(node).await;
    check_headers(node).await;
    Box::pin(super::erasure::survey_all(node)).await;
    let mut after: Option<(ChainId, ChunkId)> = None;
    while !node.stopping.is_cancelled() && node.current_fault().is_none() {
        let listed = node.store.chunks_after(after, LIST_CHUNKS);
        let Some(&last) = listed.last() else { break };
        for (chain, chunk) in listed {
            if node.stopping.is_cancelled() {
                return;
            }
            check_chunk(node, chain, chunk).await;
        }
        after = Some(last);
    }
}

async fn check_chunk(node: &Arc<Node>, chain: ChainId, chunk: ChunkId) {
    let writes = node.writes.begun();
    let start = Instant::now();
    let store = node.store.clone();
    let checked = dfs_tasks::spawn_blocking(move || {
        let bytes = store.size_bytes(chunk);
        store.bad_blocks(chunk).map(|bad| (bytes, bad))
    });
    let bytes = match checked.await {
        Ok(Ok((bytes, bad))) => {
            if let Some(first) = bad.first() {
                let blocks: u32 = bad.iter().map(|run| run.blocks).sum();
                let (first, more) = (first.first, blocks - 1);
                node.note_damage(chunk, FoundBy::Scrub, &Rot::Blocks { first, more }.into());
            }
            bytes
        }
        Ok(Err(error @ StoreError::Corrupt { .. })) => {
            node.note_damage(chunk, FoundBy::Scrub, &error.into());
            0
        }
        Ok(Err(error)) => {
            tracing::warn!(%chunk, %error, "not scrubbed");
            0
        }
        Err(_) => 0,
    };
    if chain.is_shard() && !node.damage.is_damaged(chunk) {
        Box::pin(super::erasure::check_parity(node, chain, chunk)).await;
    }
    let took = start.elapsed();
    let mut pause = node.scrub.count(bytes, took);
    if node.writes.begun() != writes {
        pause = pause.max(took * (YIELD_SHARE - 1));
    }
    tokio::select! {
        () = node.stopping.cancelled() => {}
        // A round that has just been requested speeds up at once.
        () = node.scrub.start.notified(), if pause > Duration::from_secs(1) => {}
        () = tokio::time::sleep(pause) => {}
    }
}

/// Checks the segment headers that the start has trusted.
async fn check_headers(node: &Arc<Node>) {
    while node.current_fault().is_none() {
        let (store, start) = (node.store.clone(), Instant::now());
        match dfs_tasks::spawn_blocking(move || store.check_header()).await {
            Ok(Ok(Some(HeaderCheck::Sound))) => {}
            Ok(Ok(Some(HeaderCheck::Rebuilt(what)))) => note_rebuilt(node, what),
            Ok(Err(error)) => tracing::warn!(%error, "a segment's header was not checked"),
            Ok(Ok(None)) | Err(_) => return,
        }
        if !node.is_running_after(start.elapsed() * (YIELD_SHARE - 1)).await {
            return;
        }
    }
}

fn note_rebuilt(node: &Node, what: String) {
    tracing::error!(what, "damaged on this disk; rewritten");
    node.damage.note_structure(FoundBy::Scrub, what, DamageOutcome::Rebuilt);
}

/// Checks the store's own files. Damaged ones are rewritten from memory.
async fn check_files(node: &Arc<Node>) {
    let store = node.store.clone();
    match dfs_tasks::spawn_blocking(move || store.check_files()).await {
        Ok(Ok(rebuilt)) => {
            for what in rebuilt {
                note_rebuilt(node, what);
            }
        }
        Ok(Err(error)) => tracing::warn!(%error, "the store's own files were not checked"),
        Err(_) => {}
    }
}
