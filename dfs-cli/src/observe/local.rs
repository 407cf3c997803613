//! Lets operations ask the mounts of this machine for their traces and logs.

use dfs_admin::Admin;
use dfs_command::ClusterArgs;
use dfs_daemon::running::local_mounts;

pub(super) fn admin(cluster: &ClusterArgs) -> Admin {
    Admin::for_command(cluster).with_local_mounts(local_mounts(cluster))
}
