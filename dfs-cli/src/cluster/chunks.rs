//! `dfs where`: shows the chunks of a file, their chains, and the members of those.

use dfs_common::DataId;
use serde::Serialize;

use crate::args::WhereArgs;
use crate::cluster::status::{ChainView, chain_view};
use crate::failure::Outcome;
use crate::namespace::place::{Place, Use};
use crate::output::{self, Table};
use crate::system::runtime::block_on;

#[derive(Debug, Serialize)]
struct WhereView {
    path: String,
    inode: u64,
    data: Option<DataId>,
    length_bytes: u64,
    chunk_size_bytes: Option<u32>,
    chunks: Vec<ChunkView>,
}

#[derive(Debug, Serialize)]
struct ChunkView {
    index: u32,
    chain: ChainView,
}

pub(crate) fn show(arguments: &WhereArgs) -> Outcome {
    let place = Place::of(&arguments.path)?;
    let (attributes, places) = block_on(async {
        let cluster = place.connect(&arguments.show.cluster, Use::Read).await?;
        let attributes = cluster.attributes(&place).await?;
        let places = cluster.client.locate(&attributes).await?;
        cluster.client.close().await;
        Ok((attributes, places))
    })?;
    let view = WhereView {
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
    };
    output::print(arguments.show.output, &view, || print(&view))
}

fn print(view: &WhereView) {
    let chunk_size = view.chunk_size_bytes.map_or(String::new(), |size| {
        format!(", chunks of {}", output::bytes(u64::from(size)))
    });
    output::line(&format!(
        "{}: inode {}, {}{chunk_size}",
        view.path,
        view.inode,
        output::bytes(view.length_bytes)
    ));
    if view.chunks.is_empty() {
        output::line("no chunks: it has no data of its own");
        return;
    }
    let mut table = Table::new(&["CHUNK", "CHAIN", "EPOCH", "MEMBERS, HEAD FIRST"]);
    for chunk in &view.chunks {
        let members = chunk.chain.members.iter();
        let members = members.map(|member| format!("{} {}", member.name, output::coloured(&member.state)));
        table.row([
            chunk.index.to_string(),
            chunk.chain.id.to_string(),
            chunk.chain.epoch.to_string(),
            members.collect::<Vec<_>>().join(", "),
        ]);
    }
    table.print();
}
