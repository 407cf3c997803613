//! Stores the principals, roles and groups of the cluster.

use dfs_client::AdminClient;
use dfs_common::Principals;
use dfs_common::wire::listing::{PrincipalSet, Query};

use crate::error::Result;
use crate::format::BlobRef;
use crate::pack;
use crate::packer::Packer;

/// A list ends after this many bytes. A cluster of protocol 36 has fewer, so that release can read
/// its backups.
const LIST_BYTES: usize = dfs_common::units::MAX_ANSWER_SIZE_BYTES;

/// Returns the blobs for the principals of a manifest and the lists before it.
pub(super) async fn store(admin: &AdminClient, packer: &Packer) -> Result<(BlobRef, Vec<BlobRef>)> {
    let (mut earlier, mut all, mut bytes) = (Vec::new(), Vec::new(), 0);
    let mut query = Query::of(PrincipalSet::All);
    query.limit = u32::MAX;
    loop {
        let (page, roster) = admin.principal_page(&query).await?;
        bytes += pack::encode(&page.entries)?.len();
        all.extend(page.entries);
        query.after = page.next;
        if query.after.is_none() {
            return Ok((packer.add_value(&Principals { all, roster }).await?, earlier));
        }
        if bytes > LIST_BYTES {
            earlier.push(packer.add_value(&std::mem::take(&mut all)).await?);
            bytes = 0;
        }
    }
}
