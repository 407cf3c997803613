//! Fetches the trash as a mount shows it.

use std::path::Path;

use dfs_common::InodeId;

use crate::args::ClusterArgs;
use crate::failure::Outcome;
use crate::namespace::place::{Cluster, Place, Use};

use super::tree::Trash;

/// The part of the trash that the mount of this path shows.
pub(super) async fn open(path: &Path, cluster: &ClusterArgs, wanted: Use) -> Outcome<(Place, Cluster, Trash)> {
    let place = Place::planned(path)?;
    // A mount reports removals a moment later.
    let _ = crate::namespace::sync::make_durable(&place.mount.mount_point);
    let cluster = place.connect(cluster, wanted).await?;
    let trash = Trash::new(cluster.client.trash().await?);
    let trash = if cluster.top == InodeId::ROOT {
        trash
    } else {
        trash.placed()
    };
    Ok((place, cluster, trash))
}
