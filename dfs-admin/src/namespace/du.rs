//! The size of a tree, which the metadata group adds up.

use dfs_command::Outcome;
use dfs_common::wire::namespace::FileKind;
use dfs_common::wire::usage::TreeUsage;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::PathRequest;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;

#[derive(Debug, Serialize, JsonSchema)]
pub struct UsageView {
    pub path: String,
    #[serde(flatten)]
    pub usage: TreeUsage,
}

pub(crate) async fn measure(admin: &Admin, PathRequest { path }: &PathRequest) -> Outcome<UsageView> {
    let target = Target::new(admin, path, Place::of)?;
    let (cluster, mut usage) = (target.connect(Use::Read).await?, TreeUsage::default());
    if target.is_directory().await? {
        usage = cluster.client.usage_below(target.inode().await?).await?;
    } else {
        let file = target.attributes(&cluster).await?;
        usage.add_file(if file.kind == FileKind::Regular {
            file.length_bytes
        } else {
            0
        });
    }
    Ok(UsageView {
        path: path.to_string_lossy().into_owned(),
        usage,
    })
}
