//! Arguments of `dfs conflicts`.

use clap::{Args, Subcommand};
use dfs_admin::cluster::conflicts::{ConflictFilter, ConflictRequest};
use dfs_command::ClusterArgs;

use crate::calling::Query;

#[derive(Debug, Subcommand)]
pub(crate) enum ConflictsVerb {
    /// List conflicts that are not resolved
    List(JsonQuery<ConflictFilter>),
    /// Show one conflict: which node returned with the other version, where the versions differ,
    /// and what to do
    Show(JsonQuery<ConflictRequest>),
    /// Resolve one conflict, or every open one according to its file's policy
    Resolve(ResolveArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ResolveArgs {
    /// Number of the conflict, from `dfs conflicts list`
    pub(crate) id: Option<String>,
    /// Which version to keep: current (the file as it is), other (it replaces the file), both (the
    /// other one as NAME.conflict-ID beside the file)
    #[arg(long, value_name = "VERSION")]
    pub(crate) keep: Option<String>,
    /// Have a program merge the two: sh runs it with the paths of the current version, of the other
    /// one, and of the result that it must write (also in $DFS_CURRENT, $DFS_OTHER and $DFS_RESULT;
    /// $DFS_PATH and $DFS_CONFLICT name the file and the conflict)
    #[arg(long, value_name = "COMMAND")]
    pub(crate) run: Option<String>,
    /// Resolve every open conflict: keep-both keeps both versions, app merges them with --run
    #[arg(long)]
    pub(crate) all: bool,
    /// With --all: also resolve new conflicts, until interrupted
    #[arg(long)]
    pub(crate) watch: bool,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

#[derive(Debug, Args)]
pub(crate) struct JsonQuery<R: Args> {
    #[command(flatten)]
    pub(crate) query: Query<R>,
    /// The same as --output json
    #[arg(long)]
    pub(crate) json: bool,
}
