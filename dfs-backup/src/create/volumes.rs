//! The volumes of a backup, while others make and remove volumes.
//!
//! Invariant: a backup has every volume below its directory that exists from before its first
//! snapshot until its end. One that is removed meanwhile is either whole or absent.

use std::collections::BTreeSet;
use std::time::Duration;

use dfs_common::wire::snapshots::NewSnapshots;
use dfs_common::{ErrorCode, InodeId, Snapshot, VolumeId};
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::snapshots::{Patience, make_snapshots};

/// Under protocol 36, one volume that is gone fails the snapshots of all.
const ATTEMPTS: u32 = 10;

/// Whoever removes a volume removes its snapshots first, at most this much earlier.
const REMOVAL_TIME: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Takes `new` of the volume that it names. If that is the default one, the volumes below its
/// directory `top` get snapshots too.
pub(super) async fn take_snapshots(
    cluster: &Cluster,
    (top, new): (InodeId, NewSnapshots),
    patience: Patience,
) -> Result<Vec<Snapshot>> {
    if new.volumes != [VolumeId::DEFAULT] {
        return Ok(make_snapshots(&cluster.admin, new, patience).await?);
    }
    let mut made: Vec<Snapshot> = Vec::new();
    let mut failures = 0;
    loop {
        let mut volumes = lacking(cluster, top, &made).await?;
        if made.is_empty() {
            volumes.insert(0, VolumeId::DEFAULT);
        } else if volumes.is_empty() {
            return Ok(made);
        }
        let new = NewSnapshots { volumes, ..new.clone() };
        match make_snapshots(&cluster.admin, new, patience).await {
            Err(error) if error.code == ErrorCode::NotFound && failures < ATTEMPTS => failures += 1,
            more => made.extend(more?),
        }
    }
}

/// The volumes below `top` that have none of these snapshots. After the first, these are the ones
/// that were made between their listing and the snapshot of the default volume.
async fn lacking(cluster: &Cluster, top: InodeId, made: &[Snapshot]) -> Result<Vec<VolumeId>> {
    let (done, mut found): (BTreeSet<_>, _) = (made.iter().map(|it| it.volume).collect(), Vec::new());
    let default = made.iter().find(|it| it.volume == VolumeId::DEFAULT);
    for volume in cluster.admin.volumes().await? {
        let is_later = default.is_some_and(|it| volume.root >= it.next_inode);
        if done.contains(&volume.id) || is_later {
            continue;
        }
        let root = default.map_or(volume.root, |it| it.inode(volume.root));
        // Sessions reserve numbers, so a low one does not prove that the snapshot has it.
        if default.is_some() && cluster.find(root).await?.is_none_or(|it| it.volume != volume.id) {
            continue;
        }
        match is_below(cluster, root, top).await {
            Err(Error::Cluster(error)) if matches!(error.code, ErrorCode::NotFound | ErrorCode::StaleInode) => {}
            is_below => found.extend(is_below?.then_some(volume.id)),
        }
    }
    Ok(found)
}

async fn is_below(cluster: &Cluster, mut at: InodeId, top: InodeId) -> Result<bool> {
    while top != InodeId::ROOT && at.original() != top {
        if at.original() == InodeId::ROOT {
            return Ok(false);
        }
        at = cluster.parent(at).await?;
    }
    Ok(true)
}

/// `None` in the place of an error, if the work has failed because its volume was removed.
pub(super) async fn unless_removed<T>(cluster: &Cluster, volume: VolumeId, done: Result<T>) -> Result<Option<T>> {
    let error = match done {
        Err(error @ (Error::Cluster(_) | Error::Unrestorable(_))) if volume != VolumeId::DEFAULT => error,
        done => return done.map(Some),
    };
    let until = Instant::now() + REMOVAL_TIME;
    while Instant::now() < until {
        match cluster.admin.volume(volume).await {
            Ok(None) => return Ok(None),
            Ok(Some(_)) => sleep(LOOK_EVERY).await,
            Err(_) => break,
        }
    }
    Err(error)
}
