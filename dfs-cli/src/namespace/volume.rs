//! `dfs volume` and `dfs removal`.

use dfs_admin::Admin;
use dfs_admin::namespace::volume::{VolumeDetail, VolumeView};
use dfs_command::{Outcome, Table, output};

use crate::args::volumes::{RemovalVerb, VolumeVerb};
use crate::calling;
use crate::columns::Columns;

pub(crate) fn run(verb: &VolumeVerb) -> Outcome {
    match verb {
        VolumeVerb::Create(it) => it.send(Admin::volume_create),
        VolumeVerb::Set(it) => it.send(Admin::volume_set),
        VolumeVerb::Remove(it) => it.send(Admin::volume_remove),
        VolumeVerb::Show(it) => it.print(Admin::volume_show, print_one),
        VolumeVerb::List(it) => it.print(Admin::volume_list, |all| print(all)),
    }
}

fn print_one(detail: &VolumeDetail) {
    let it = &detail.view;
    let [used, limit, inodes, most] = usage_cells((it.used_bytes, it.limit_bytes), (it.used_inodes, it.limit_inodes));
    output::fields([
        ("path", it.path.clone()),
        ("number", it.id.to_string()),
        ("owner", detail.owner.clone()),
        ("bytes", format!("{used}, limit {limit}")),
        ("inodes", format!("{inodes}, limit {most}")),
        (
            "levels",
            format!("read {}, write {}", detail.read_level, detail.write_level),
        ),
        ("class", dfs_common::ClassName::text_of(detail.class)),
        (
            "opens",
            if it.records_opens { "recorded" } else { "not recorded" }.to_owned(),
        ),
        (
            "inline",
            match detail.inline_bytes {
                0 => "off".to_owned(),
                bytes => format!("up to {}", output::bytes(u64::from(bytes))),
            },
        ),
    ]);
}

/// The cells for what is used and its limit: of bytes, then of inodes.
pub(crate) fn usage_cells(bytes: (u64, Option<u64>), inodes: (u64, Option<u64>)) -> [String; 4] {
    let none = || "none".to_owned();
    [
        output::bytes(bytes.0),
        bytes.1.map_or_else(none, output::bytes),
        inodes.0.to_string(),
        inodes.1.map_or_else(none, |count| count.to_string()),
    ]
}

fn print(views: &[VolumeView]) {
    if views.is_empty() {
        output::line("no volumes found; see: dfs volume create --help");
        return;
    }
    let mut table = Table::new(&["PATH", "USED", "LIMIT", "INODES", "LIMIT"]);
    for view in views {
        let cells = usage_cells(
            (view.used_bytes, view.limit_bytes),
            (view.used_inodes, view.limit_inodes),
        );
        table.row([view.path.clone()].into_iter().chain(cells));
    }
    table.print();
}

pub(crate) fn removal(verb: &RemovalVerb) -> Outcome {
    match verb {
        RemovalVerb::Start(it) => it.send(Admin::removal_start),
        RemovalVerb::Cancel(it) => it.send(Admin::removal_cancel),
        RemovalVerb::List(show) => calling::list(show, Admin::removal_list, |all| {
            Columns::of(all)
                .column("PATH", |it| &it.path)
                .column("BEGAN", |it| &it.began)
                .column("REMOVED", |it| match it.expected_entries {
                    Some(expected) => format!("{} of {expected}", it.removed_entries),
                    None => it.removed_entries.to_string(),
                })
                .column("STATE", |it| match &it.error {
                    Some(why) => format!("failed: {why}"),
                    None => it.state.to_owned(),
                })
                .print();
        }),
    }
}
