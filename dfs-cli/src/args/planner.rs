//! Arguments of `dfs risk` and `dfs plan`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_admin::planner::check::{GoalArgs, PlanRequest};
use dfs_command::{Format, ShowArgs};

use crate::calling::Query;

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("which").args(["topology", "live", "example"]).required(true))]
pub(crate) struct RiskArgs {
    /// Examine the system that this file describes
    #[arg(long, value_name = "FILE")]
    pub(crate) topology: Option<PathBuf>,
    /// Examine the running cluster
    #[arg(long)]
    pub(crate) live: bool,
    /// Print a topology file to start from
    #[arg(long)]
    pub(crate) example: bool,
    /// Assume this CPU load of a node, such as storage-2=85; may be given several times
    #[arg(long, value_name = "NAME=PERCENT", requires = "live")]
    pub(crate) cpu: Vec<String>,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct PlanArgs {
    #[command(subcommand)]
    pub(crate) verb: Option<PlanVerb>,
    #[command(flatten)]
    pub(crate) goal: GoalArgs,
    /// Also name the nodes in this topology file to which each part of the plan applies
    #[arg(long, value_name = "FILE")]
    pub(crate) topology: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: Format,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PlanVerb {
    /// Let servers of a development cluster fail under load, and print what was measured
    Demo {
        #[command(flatten)]
        data: dfs_setup::args::dev::DataArgs,
        /// Output format
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Format,
    },
    /// Compare the running cluster with the plan, and list what to change (exit code 3 if anything)
    Check(Query<PlanRequest>),
}
