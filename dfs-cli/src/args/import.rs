//! Arguments of `dfs import`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use dfs_command::Format;
use dfs_command::args::ClusterArgs;

const DETAILS: &str = "Keeps owners, modes, times, hard and symbolic links, holes, special files, extended attributes \
    and ACLs, and compares everything at the end. To continue an import, or to add what has changed in SOURCE, run \
    the same command again. Nothing that only TARGET has is removed.

Exit code 0 says that the copy is complete, durable and verified.";

#[derive(Debug, Args)]
#[command(after_help = DETAILS)]
pub(crate) struct ImportArgs {
    /// The directory to copy; with --old-program, the directory of a stopped cluster
    pub(crate) source: PathBuf,
    /// The directory in dfs that becomes the copy; it is created if it is missing
    pub(crate) target: PathBuf,
    /// The dfs that wrote the cluster in SOURCE; it serves the files during the import
    #[arg(long, value_name = "PATH")]
    pub(crate) old_program: Option<PathBuf>,
    /// How many files are copied at the same time
    #[arg(short, long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=256), value_name = "COUNT")]
    pub(crate) jobs: u16,
    /// Also replace files in TARGET that this import did not make, or that were changed there
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Let the copies belong to you, without setuid and setgid bits
    #[arg(long)]
    pub(crate) no_owners: bool,
    /// Leave out extended attributes whose names begin with this, such as system.nfs4_acl; repeat
    /// for each
    #[arg(long, value_name = "PREFIX")]
    pub(crate) exclude_xattr: Vec<String>,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: Format,
}

#[derive(Debug, Args)]
pub(crate) struct TiedArgs {
    /// The process that started this one
    pub(crate) parent: i32,
    pub(crate) program: PathBuf,
    #[arg(last = true)]
    pub(crate) arguments: Vec<OsString>,
}
