//! Arguments of `dfs class` and `dfs tier`.

use clap::{Args, Subcommand};
use dfs_admin::tiering::classes::{ClassAssignment, ClassRelease};
use dfs_admin::tiering::moves::MoveRequest;
use dfs_admin::tiering::rules::{RuleRemoval, RuleRequest, TierLimit};
use dfs_command::{ClusterArgs, ShowArgs};

use crate::calling::{Action, Query};

#[derive(Debug, Subcommand)]
pub(crate) enum ClassVerb {
    /// List the classes with their disks and free space
    List(ShowArgs),
    /// Give disks a class. The data of their old class moves to its other disks
    Assign(Action<ClassAssignment>),
    /// Let the files of a class use all disks, so that its last ones can be drained or reassigned
    Release(Action<ClassRelease>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum TierVerb {
    /// Add a rule that moves a directory's files when they are old enough
    Add(Action<RuleRequest>),
    /// List the rules
    List(ShowArgs),
    /// Remove the rules of a directory
    Remove(Action<RuleRemoval>),
    /// Limit how fast the rules move files (by default 100 MiB a second)
    Limit(Action<TierLimit>),
    /// Show whether a mover runs, and its progress
    Status(ShowArgs),
    /// Move files now, erasure-code them, or turn them back into replicas
    ///
    /// The exit code is 1 if a file stays behind, for example because it is open for writing.
    Move(Query<MoveRequest>),
    /// Carry out all rules now, in this process
    Apply(ShowArgs),
    /// Run the mover, which carries out the rules until it is stopped
    ///
    /// It needs the credentials of a host or an administrator. If several run, one works and the
    /// others stand by.
    Run(MoverArgs),
}

#[derive(Debug, Args)]
pub(crate) struct MoverArgs {
    /// The longest pause between two passes over the files. It is shorter for rules with an age of
    /// less than twice this
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = dfs_command::args::seconds)]
    pub(crate) every: u32,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}
