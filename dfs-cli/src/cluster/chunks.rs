//! `dfs where`: shows the chunks of a file, their chains, and the members of those.

use dfs_admin::cluster::chunks::WhereView;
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
        "{}: inode {}, {}{chunk_size}",
        view.path,
        view.inode,
        output::bytes(view.length_bytes)
    ));
    Columns::of(&view.chunks)
        .if_empty("no chunks: it has no data of its own")
        .column("CHUNK", |it| it.index)
        .column("CHAIN", |it| it.chain.id)
        .column("EPOCH", |it| it.chain.epoch)
        .column("MEMBERS, HEAD FIRST", |it| super::tables::members(&it.chain))
        .print();
}
