//! What a backup has besides files and principals: the settings of volumes, and the audit trail.

use std::collections::BTreeMap;

use dfs_common::{Snapshot, VolumeId, VolumeLimits};

use crate::error::Result;
use crate::format::{AuditPart, VolumeSettings};
use crate::packer::Packer;
use crate::source::Cluster;

pub(super) async fn of_volumes(
    cluster: &Cluster,
    snapshots: &[Snapshot],
) -> Result<BTreeMap<VolumeId, VolumeSettings>> {
    let (mut schedules, mut all) = (cluster.admin.protection().await?.schedules, BTreeMap::new());
    for volume in cluster.admin.volumes().await? {
        if snapshots.iter().any(|snapshot| snapshot.volume == volume.id) {
            let quotas = cluster
                .admin
                .quotas(volume.id)
                .await?
                .into_iter()
                .map(|(account, quota)| (account, quota.limits));
            let settings = VolumeSettings {
                limits: volume.limits,
                quotas: quotas
                    .filter(|(_, limits)| *limits != VolumeLimits::default())
                    .collect(),
                records_opens: volume.records_opens,
                schedule: schedules.remove(&volume.id).map(|schedule| schedule.retention),
            };
            all.insert(volume.id, settings);
        }
    }
    Ok(all)
}

/// Stores the segments that the last backup lacks, and drops the parts that the cluster has
/// dropped.
pub(super) async fn store_audit(cluster: &Cluster, packer: &Packer, before: &[AuditPart]) -> Result<Vec<AuditPart>> {
    let (oldest, _) = cluster.admin.audit_segments(Some(0)).await?;
    let (open, _) = cluster.admin.audit_segments(None).await?;
    // The last part has the segment that was still open.
    let complete = before.split_last().map_or(&[][..], |(_, complete)| complete);
    let mut parts: Vec<AuditPart> = complete
        .iter()
        .filter(|part| part.first + part.count > oldest)
        .copied()
        .collect();
    let mut next = parts.last().map_or(oldest, |last| last.first + last.count);
    loop {
        let (first, mut segments) = cluster.admin.audit_segments(Some(next)).await?;
        if first != next {
            parts.clear();
        }
        let is_last = first >= open;
        segments.truncate(if is_last { 1 } else { (open - first) as usize });
        let count = segments.len() as u64;
        parts.push(AuditPart {
            first,
            count,
            blob: packer.add_value(&segments).await?,
        });
        next = first + count;
        if is_last {
            return Ok(parts);
        }
    }
}
