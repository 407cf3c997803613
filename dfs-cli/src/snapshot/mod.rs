//! `dfs snapshot` and `dfs inventory` (docs/guides/snapshots.md).

pub(crate) mod listing;

use dfs_admin::Admin;
use dfs_admin::snapshot::changes::NewSnapshot;
use dfs_command::{Outcome, output};

use crate::args::snapshot::SnapshotVerb;
use crate::backup::restore::print_restored;

pub(crate) fn run(verb: &SnapshotVerb) -> Outcome {
    match verb {
        SnapshotVerb::Create(it) => it.print(Admin::snapshot_create, |NewSnapshot { view, directory }| {
            let place = directory
                .as_ref()
                .map_or_else(String::new, |it| format!(": {}", it.display()));
            output::line(&format!(
                "snapshot {} of volume {} is made{place}",
                view.name, view.volume
            ));
        }),
        SnapshotVerb::List(it) => it.print(Admin::snapshot_list, listing::print),
        SnapshotVerb::Diff(it) => it.print(Admin::snapshot_diff, |all| listing::print_changes(all)),
        SnapshotVerb::Restore(it) => it.answer(Admin::snapshot_restore, print_restored)?.verdict(),
        SnapshotVerb::Remove(it) => it.send(Admin::snapshot_remove),
        SnapshotVerb::Hold(it) => it.send(Admin::snapshot_hold),
        SnapshotVerb::Schedule(it) => it.send(Admin::snapshot_schedule),
    }
}
