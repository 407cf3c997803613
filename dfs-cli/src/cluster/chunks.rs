//! `dfs where`: shows the chunks of a file, their chains, and the members of those.

use dfs_admin::cluster::chunks::WhereView;
use dfs_command::{Table, output};

pub(crate) fn print(view: &WhereView) {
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
