//! Stores the audit trail.

use crate::cluster::Cluster;
use crate::error::Result;
use crate::format::AuditPart;
use crate::packer::Packer;

/// Stores the segments that the last backup lacks, and drops the parts that the cluster has
/// dropped.
pub(super) async fn store(cluster: &Cluster, packer: &Packer, before: &[AuditPart]) -> Result<Vec<AuditPart>> {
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
