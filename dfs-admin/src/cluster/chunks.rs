//! The chunks of a file, their chains, and the members of those.

use dfs_command::Outcome;
use dfs_common::DataId;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::cluster::status::{ChainView, chain_view};
use crate::messages::PathRequest;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;

#[derive(Debug, Serialize, JsonSchema)]
pub struct WhereView {
    pub path: String,
    pub inode: u64,
    pub data: Option<DataId>,
    pub length_bytes: u64,
    pub chunk_size_bytes: Option<u32>,
    pub chunks: Vec<ChunkView>,
    /// The metadata servers have its content, so it has no chunks.
    pub inline: bool,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct ChunkView {
    pub index: u32,
    pub chain: ChainView,
}

pub(crate) async fn locate(admin: &Admin, request: &PathRequest) -> Outcome<WhereView> {
    let place = Target::new(admin, &request.path, Place::of)?;
    let cluster = place.connect(Use::Read).await?;
    let attributes = place.attributes(&cluster).await?;
    let places = cluster.client.locate(&attributes).await?;
    Ok(WhereView {
        path: place.path.display().to_string(),
        inode: attributes.inode.get(),
        data: attributes.file.as_ref().map(|file| file.data),
        length_bytes: attributes.length_bytes,
        chunk_size_bytes: attributes.file.as_ref().map(|file| file.layout.chunk_size_bytes),
        chunks: places
            .iter()
            .map(|place| ChunkView {
                index: place.index.get(),
                chain: chain_view(&place.chain),
            })
            .collect(),
        inline: attributes
            .file
            .as_ref()
            .is_some_and(|file| file.placement.is_in_metadata()),
    })
}
