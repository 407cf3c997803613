//! `dfs quota`: limits of users and groups in a volume.

use dfs_admin::Admin;
use dfs_admin::namespace::quota::QuotaView;
use dfs_command::{Outcome, Table};

use crate::args::volumes::QuotaVerb;
use crate::namespace::volume::usage_cells;

pub(crate) fn run(verb: &QuotaVerb) -> Outcome {
    match verb {
        QuotaVerb::List(it) => it.print(Admin::quota_list, |all| print(all)),
        QuotaVerb::Set(it) => it.send(Admin::quota_set),
    }
}

fn print(views: &[QuotaView]) {
    let mut table = Table::new(&["KIND", "ID", "NAME", "USED", "LIMIT", "INODES", "LIMIT"]);
    for it in views {
        let who = [
            it.kind.to_owned(),
            it.id.to_string(),
            it.name.clone().unwrap_or_else(|| "-".to_owned()),
        ];
        table.row(who.into_iter().chain(usage_cells(
            (it.used_bytes, it.limit_bytes),
            (it.used_inodes, it.limit_inodes),
        )));
    }
    table.print();
}
