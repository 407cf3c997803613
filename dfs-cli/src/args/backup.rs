//! Arguments of `dfs backup`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_admin::backup::create::{BackupSettings, BackupStop, YEAR};
use dfs_admin::backup::repository::{BackupCheck, BackupPruning};
use dfs_admin::backup::restore::{BackupRestoration, ChoiceArgs};
use dfs_admin::messages::Empty;
use dfs_backup::Location;
use dfs_command::args::seconds_in;
use dfs_command::{ClusterArgs, Format, ShowArgs};

use crate::calling::Action;

#[derive(Debug, Args)]
pub(crate) struct RepositoryArgs {
    /// A directory, s3://BUCKET/PREFIX or https://HOST/BUCKET/PREFIX
    pub(crate) url: Location,
    /// The first line of this file is the passphrase [default: ask for it]
    #[arg(long, value_name = "FILE", env = "DFS_PASSPHRASE_FILE")]
    pub(crate) passphrase_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct BackupRestoreArgs {
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    #[command(flatten)]
    pub(crate) request: BackupRestoration,
    /// Write the backup's audit trail to this file, for dfs audit verify
    #[arg(long, value_name = "FILE")]
    pub(crate) audit: Option<PathBuf>,
    /// Make this empty cluster a read-only standby, and keep restoring new backups
    #[arg(long, conflicts_with_all = ["backup", "paths", "overwrite", "no_users", "audit"])]
    pub(crate) follow: bool,
    /// With --follow: health warns when the restored backup is older
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = seconds_in(1..=YEAR))]
    pub(crate) max_age: u32,
    /// With --follow: compare the files with their backup this often
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = seconds_in(1..=YEAR))]
    pub(crate) check_every: u32,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Debug, Args)]
pub(crate) struct DrillArgs {
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    #[command(flatten)]
    pub(crate) choice: ChoiceArgs,
    /// Where the scratch cluster keeps three copies of the files
    #[arg(long, value_name = "DIR", default_value = "/var/tmp")]
    pub(crate) scratch: PathBuf,
    /// A table for people, or JSON for programs
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: Format,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BackupVerb {
    /// Make a repository; nobody can read it without its passphrase
    Init(RepositoryArgs),
    /// Back up a directory from a snapshot; only what has changed is read and sent
    Create(BackupCreateArgs),
    /// List the backups in a repository
    List(RepositoryQuery<Empty>),
    /// Read and decrypt everything, and name the files that are lost
    Check(RepositoryQuery<BackupCheck>),
    /// Remove backups, and free what no backup needs
    Prune(RepositoryQuery<BackupPruning>),
    /// Restore a backup into a cluster or a local directory, or keep a standby up to date
    Restore(BackupRestoreArgs),
    /// Make a standby cluster writable
    Promote {
        /// Also in the middle of a restore, when the files are a mixture of two backups
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Restore into a scratch cluster, compare, and print the recovery point and time
    Drill(DrillArgs),
    /// Expect no more backups of a path, and remove the snapshots that were kept for the next
    Stop(Action<BackupStop>),
}

#[derive(Debug, Args)]
pub(crate) struct BackupCreateArgs {
    #[command(flatten)]
    pub(crate) settings: BackupSettings,
    /// The first line of this file is the passphrase [default: ask for it]
    #[arg(long, value_name = "FILE", env = "DFS_PASSPHRASE_FILE")]
    pub(crate) passphrase_file: Option<PathBuf>,

    /// Keep running, and begin a backup this often
    #[arg(long, value_name = "TIME", conflicts_with = "full", value_parser = seconds_in(1..=YEAR))]
    pub(crate) every: Option<u32>,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RepositoryQuery<R: Args> {
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    #[command(flatten)]
    pub(crate) request: R,
    /// A table for people, or JSON for programs
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: Format,
}
