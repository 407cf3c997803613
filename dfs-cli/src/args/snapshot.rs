//! Arguments of `dfs snapshot`, `dfs clone` and `dfs inventory`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use dfs_common::{Retention, SnapshotName};

use super::show::{ClusterArgs, ShowArgs, seconds_in};
use crate::moment::Moment;

/// Errors of values without their codes.
pub(super) fn plain<T: std::str::FromStr<Err = dfs_common::Error>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error: dfs_common::Error| error.detail)
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct PatienceArgs {
    /// How long to wait for a mount that writes and does not answer
    #[arg(long, value_name = "TIME", default_value = "90s", value_parser = seconds_in(0..=86_400))]
    pub(crate) wait: u32,
    /// Then go on without that mount's last writes, instead of failing
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct NamedArgs {
    /// A path on a mount
    pub(crate) path: PathBuf,
    /// The snapshot of its volume; not needed if PATH is in .snapshots/NAME
    #[arg(long, visible_alias = "snapshot", value_parser = plain::<SnapshotName>)]
    pub(crate) name: Option<SnapshotName>,
    #[arg(hide = true, conflicts_with = "name", value_parser = plain::<SnapshotName>)]
    pub(crate) bare_name: Option<SnapshotName>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotVerb {
    /// Take a snapshot of PATH's volume; it appears under .snapshots at the volume's root
    Create {
        /// A path on a mount
        path: PathBuf,
        /// [default: manual- and the time]
        #[arg(long, value_parser = plain::<SnapshotName>)]
        name: Option<SnapshotName>,
        /// Nobody can remove it before this date, or for this time
        #[arg(long, value_name = "DATE")]
        hold_until: Option<Moment>,
        #[command(flatten)]
        patience: PatienceArgs,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// List snapshots with the space that they hold, and schedules
    List {
        /// A path on a mount [default: all volumes]
        path: Option<PathBuf>,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// List what was created, removed, modified and renamed below a directory
    Diff {
        /// A directory on a mount
        path: PathBuf,
        /// The earlier snapshot
        #[arg(value_parser = plain::<SnapshotName>)]
        from: SnapshotName,
        /// The later one [default: the present]
        #[arg(value_parser = plain::<SnapshotName>)]
        to: Option<SnapshotName>,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Make a file, a directory or a volume what it was; its present state goes into a new snapshot
    Restore {
        #[command(flatten)]
        named: NamedArgs,
        /// Make a copy at this new path instead
        #[arg(long, value_name = "PATH")]
        to: Option<PathBuf>,
        /// Take no snapshot of the present state
        #[arg(long, conflicts_with = "to")]
        no_snapshot: bool,
        #[command(flatten)]
        patience: PatienceArgs,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Remove a snapshot; its space returns within seconds
    Remove {
        #[command(flatten)]
        named: NamedArgs,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Prevent the removal of a snapshot; nobody can shorten a hold
    Hold {
        #[command(flatten)]
        named: NamedArgs,
        /// A date, or a time from now such as 90d
        #[arg(long, value_name = "DATE")]
        until: Moment,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Have the cluster take snapshots of a volume, and remove old ones
    #[command(group(ArgGroup::new("what").required(true)))]
    Schedule {
        /// A path on a mount
        path: PathBuf,
        /// Such as hourly=24,daily=30; also minutely, weekly, monthly and yearly
        #[arg(long, value_name = "RULES", group = "what", value_parser = plain::<Retention>)]
        keep: Option<Retention>,
        /// End the schedule; its snapshots stay
        #[arg(long, group = "what")]
        off: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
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
    /// A regular file on a mount, also in .snapshots
    pub(crate) source: PathBuf,
    /// A new name in the same volume, or a directory for it
    pub(crate) target: PathBuf,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: super::show::Format,
}
