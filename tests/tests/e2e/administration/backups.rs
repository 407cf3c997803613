//! `dfs backup`, with a directory as the repository.

use dfs_tests::{DevCluster, run};

use super::{script, script_command};

#[test]
fn backups_send_only_changes_and_name_what_is_damaged() {
    script(&DevCluster::up(), "backups/local");
}

#[test]
fn a_standby_follows_with_users_and_limits_and_is_promoted() {
    with_standby("backups/standby");
}

/// Runs a script beside a second cluster, whose mount is `$OTHER` and whose data is `$OTHER_DATA`.
#[track_caller]
pub(super) fn with_standby(name: &str) {
    let (primary, standby) = (DevCluster::up(), DevCluster::up());
    let mut command = script_command(&primary, name);
    command.env("OTHER", &standby.mount).env("OTHER_DATA", &standby.data);
    let _ = run(&mut command).expect_ok(name);
}

/// Each directory in `tests/releases/repositories` has a repository that a release has made, and
/// the listing of its tree.
#[test]
fn the_repositories_of_every_release_are_restored() {
    script(&DevCluster::up(), "backups/releases");
}
