//! Arguments of `dfs snapshot`, `dfs clone` and `dfs inventory`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_admin::snapshot::changes::{HoldRequest, ScheduleRequest, SnapshotRequest};
use dfs_admin::snapshot::listing::{DiffRequest, SnapshotFilter};
use dfs_admin::snapshot::located::NamedArgs;
use dfs_admin::snapshot::restore::SnapshotRestoration;
use dfs_command::ClusterArgs;

use crate::calling::{Action, Query};

#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotVerb {
    /// Take a snapshot of PATH's volume; it appears under .snapshots at the volume's root
    Create(Query<SnapshotRequest>),
    /// List snapshots with the space that they hold, and schedules
    List(Query<SnapshotFilter>),
    /// List what was created, removed, modified and renamed below a directory
    Diff(Query<DiffRequest>),
    /// Make a file, a directory or a volume what it was; its present state goes into a new snapshot
    Restore(Query<SnapshotRestoration>),
    /// Remove a snapshot; its space returns within seconds
    Remove(Action<NamedArgs>),
    /// Prevent the removal of a snapshot; nobody can shorten a hold
    Hold(Action<HoldRequest>),
    /// Have the cluster take snapshots of a volume, and remove old ones
    Schedule(Action<ScheduleRequest>),
}

#[derive(Debug, Args)]
pub(crate) struct InventoryArgs {
    #[command(flatten)]
    pub(crate) named: NamedArgs,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CloneArgs {
    /// A regular file, also in .snapshots
    pub(crate) source: PathBuf,
    /// A new name in the same volume, or a directory for it
    pub(crate) target: PathBuf,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: dfs_command::args::Format,
}
