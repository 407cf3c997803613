//! The chunks of a file, their chains, and the members of those.

use std::time::Duration;

use dfs_command::Outcome;
use dfs_common::erasure::SHARDS;
use dfs_common::inline::Placement;
use dfs_common::wire::namespace::FileAttributes;
use dfs_common::{ChunkIndex, ClassName, DataId, RoutingTable, RoutingVersion};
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
    /// The class that it is on. `None`: disks of any class.
    pub class: Option<ClassName>,
    /// replicas or erasure-coded.
    pub scheme: String,
    /// The erasure-coded chunks. Bytes that were written since the encoding are in `chunks`.
    pub coded: Vec<CodedView>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct CodedView {
    pub index: u32,
    /// The chains of the four data shards, and then of the two parity shards.
    pub shards: Vec<ChainView>,
}

/// More would make an answer too long.
const CODED_MAX: usize = 16_384;

fn coded(routing: &RoutingTable, file: &FileAttributes) -> Vec<CodedView> {
    let Some((layer, visible)) = file.layers.visible().find(|(layer, _)| layer.base.is_cold()) else {
        return Vec::new();
    };
    let (layout, table) = (layer.layout, routing.tables.get(&layer.layout.table));
    let next = |from| Some(layout.chunk_of(visible.first_from(from)?.start));
    let view = |index: ChunkIndex| {
        let chain = |shard| routing.chain(layout.chain_of(table?, index.of_shard(shard))?);
        let shards = (0..SHARDS).filter_map(chain).map(chain_view).collect();
        CodedView {
            index: index.get(),
            shards,
        }
    };
    let indexes = std::iter::successors(next(0), |index| next(layout.chunk_start(index.next())));
    indexes.take(CODED_MAX).map(view).collect()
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
    let mut places = cluster.client.locate(&attributes).await?;
    let routing = cluster
        .client
        .routing(RoutingVersion(0), Duration::ZERO)
        .await?
        .unwrap_or_default();
    let file = attributes.file.as_ref();
    places.retain(|_| file.is_some_and(|it| it.placement != Placement::Cold));
    let layout = file.map(|it| it.layers.cold().map_or(it.layout, |cold| cold.layout));
    let tier = layout.map_or_default(|it| routing.classes.tier_of(it.table));
    Ok(WhereView {
        class: tier.class,
        scheme: tier.scheme.to_string(),
        coded: file.map_or_default(|it| coded(&routing, it)),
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
