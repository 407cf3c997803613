//! Fetches the trash below the base of a path.

use std::path::Path;

use dfs_command::{Outcome, files};
use dfs_common::InodeId;

use super::tree::Trash;
use crate::admin::Admin;
use crate::paths::place::{Cluster, Place, Use};
use crate::paths::target::Target;

/// The part of the trash that the mount of this path shows.
pub(crate) async fn open<'a>(admin: &'a Admin, path: &Path, wanted: Use) -> Outcome<(Target<'a>, Cluster, Trash)> {
    let place = Target::new(admin, path, Place::planned)?;
    // A mount reports removals a moment later.
    let _ = place.mount.as_ref().map(|it| files::make_durable(&it.mount_point));
    let cluster = place.connect(wanted).await?;
    let trash = Trash::new(cluster.client.trash().await?);
    let trash = if cluster.top == InodeId::ROOT {
        trash
    } else {
        trash.placed()
    };
    Ok((place, cluster, trash))
}
