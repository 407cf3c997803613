//! What one handle has read ahead.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use dfs_common::Result;
use dfs_file::window::ReadWindow;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::Instant;

/// Greatest age of read-ahead. It bounds how stale a read can be while another mount writes.
pub(crate) const SEGMENT_AGE: Duration = Duration::from_secs(1);

pub(crate) type SegmentReceiver = watch::Receiver<Option<Result<Bytes>>>;

pub(crate) struct Segment {
    pub(crate) data: SegmentReceiver,
    pub(crate) at: Instant,
    /// Its share of the mount's budget.
    pub(crate) _room: OwnedSemaphorePermit,
}

/// Read-ahead of one handle.
#[derive(Default)]
pub(crate) struct Ahead {
    pub(crate) window: ReadWindow,
    pub(crate) segments: BTreeMap<u64, Segment>,
    pub(crate) generation: u64,
    pub(crate) is_off: bool,
}

impl Ahead {
    pub(crate) fn clear(&mut self) {
        self.segments.clear();
        self.window.reset();
    }
}

/// Waits for the bytes of a segment. `None` if fetching them failed; the caller then reads from the
/// chain.
pub(crate) async fn fetched(mut data: SegmentReceiver, deadline: Instant) -> Option<Bytes> {
    let ready = tokio::time::timeout_at(deadline, data.wait_for(Option::is_some))
        .await
        .ok()?
        .ok()?;
    ready.as_ref()?.as_ref().ok().cloned()
}
