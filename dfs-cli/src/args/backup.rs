//! Arguments of `dfs backup`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_admin::backup::create::{BackupSettings, BackupStop, YEAR};
use dfs_backup::Location;
use dfs_command::args::{plain, seconds_in};
use dfs_command::{ClusterArgs, Format, ShowArgs};
use dfs_common::Retention;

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
pub(crate) struct ChoiceArgs {
    /// Which backup, by the beginning of its id [default: the newest that lacks no files]
    #[arg(long, value_name = "ID")]
    pub(crate) backup: Option<String>,
    /// The path in the cluster that was backed up, if the repository has several
    #[arg(long, value_name = "PATH")]
    pub(crate) of: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct BackupRestoreArgs {
    #[command(flatten)]
    pub(crate) repository: RepositoryArgs,
    /// A new or empty directory, on a mount of dfs or anywhere else
    pub(crate) target: PathBuf,
    #[command(flatten)]
    pub(crate) choice: ChoiceArgs,
    /// Only this file or directory of the backup, to the same path below TARGET; may be repeated
    #[arg(long = "path", value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// Replace what TARGET has under the same names
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Add no users, roles and groups to the cluster
    #[arg(long)]
    pub(crate) no_users: bool,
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
    List {
        #[command(flatten)]
        repository: RepositoryArgs,
        /// A table for people, or JSON for programs
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Format,
    },
    /// Read and decrypt everything, and name the files that are lost
    Check {
        #[command(flatten)]
        repository: RepositoryArgs,
        /// Read only the directories, and see that the packs are there
        #[arg(long)]
        quick: bool,
        /// A table for people, or JSON for programs
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Format,
    },
    /// Remove backups, and free what no backup needs
    Prune {
        #[command(flatten)]
        repository: RepositoryArgs,
        /// What to keep of each path, such as last=3,daily=30,monthly=12 [default: all]
        #[arg(long, value_name = "RULES", value_parser = plain::<Retention>)]
        keep: Option<Retention>,
        /// Remove this backup; may be repeated
        #[arg(long, value_name = "ID")]
        remove: Vec<String>,
        /// Only say what would be removed
        #[arg(long)]
        dry_run: bool,
        /// A table for people, or JSON for programs
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Format,
    },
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
