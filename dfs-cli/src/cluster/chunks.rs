//! `dfs where`: shows the chunks of a file, their chains, and the members of those.

use dfs_admin::cluster::chunks::{CodedView, WhereView};
use dfs_command::output;

use crate::columns::Columns;

pub(crate) fn print(view: &WhereView) {
    if view.inline {
        let length = output::bytes(view.length_bytes);
        output::line(&format!("{}: inode {}, {length}, inline", view.path, view.inode));
        output::line("no chunks: its encrypted content is in the metadata, on every metadata server");
        return;
    }
    let chunk_size = view.chunk_size_bytes.map_or(String::new(), |size| {
        format!(", chunks of {}", output::bytes(u64::from(size)))
    });
    output::line(&format!(
        "{}: inode {}, {}{chunk_size}; class {}, {}",
        view.path,
        view.inode,
        output::bytes(view.length_bytes),
        dfs_common::ClassName::text_of(view.class),
        view.scheme
    ));
    if !view.coded.is_empty() {
        let members = |it: &CodedView| {
            it.shards
                .iter()
                .map(super::tables::members)
                .collect::<Vec<_>>()
                .join("; ")
        };
        Columns::of(&view.coded)
            .column("CHUNK", |it| it.index)
            .column("FIRST CHAIN", |it| it.shards.first().map_or(0, |chain| chain.id))
            .column("FOUR DATA SHARDS, TWO OF PARITY", members)
            .print();
        if view.chunks.is_empty() {
            return;
        }
        output::line("changes since the encoding go to these replicas:");
    }
    Columns::of(&view.chunks)
        .if_empty("no chunks: it has no data of its own")
        .column("CHUNK", |it| it.index)
        .column("CHAIN", |it| it.chain.id)
        .column("EPOCH", |it| it.chain.epoch)
        .column("MEMBERS, HEAD FIRST", |it| super::tables::members(&it.chain))
        .print();
}
