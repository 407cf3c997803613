//! Arguments about volumes and quotas.

use clap::Subcommand;
use dfs_admin::PathRequest;
use dfs_admin::namespace::quota::QuotaFilter;
use dfs_admin::namespace::quota::QuotaRequest;
use dfs_admin::namespace::removal::RemovalStart;
use dfs_admin::namespace::volume::{VolumeRemoval, VolumeRequest};
use dfs_admin::paging::PageRequest;
use dfs_command::ShowArgs;

use crate::calling::{Action, Query};

#[derive(Debug, Subcommand)]
pub(crate) enum VolumeVerb {
    /// Make a directory with limits and a key of its own
    Create(Action<VolumeRequest>),
    /// List the volumes with what they contain
    List(Query<PageRequest>),
    /// Show the volume that a path is in
    Show(Query<PathRequest>),
    /// Change the limits, the owner or the auditing of a volume
    Set(Action<VolumeRequest>),
    /// Remove a volume
    Remove(Action<VolumeRemoval>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum QuotaVerb {
    /// List what each user and group has in a volume, and may have
    List(Query<QuotaFilter>),
    /// Limit what a user or a group may have in a volume
    Set(Action<QuotaRequest>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum RemovalVerb {
    /// Have the cluster remove a directory with everything in it
    Start(Action<RemovalStart>),
    /// List the removals that run, and the last ones that have ended
    List(ShowArgs),
    /// Stop a removal; what is left stays
    Cancel(Action<PathRequest>),
}
