//! Arguments of `dfs risk` and `dfs plan`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_planner::{Availability, Crews, Hours, Repair, Share};

use super::show::{Format, ShowArgs};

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
        data: super::dev::DataArgs,
        /// Output format
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Format,
    },
    /// Compare the running cluster with the plan, and list what to change (exit code 3 if anything)
    Check {
        #[command(flatten)]
        goal: GoalArgs,
        /// Mean time until a disk is lost
        #[arg(long, value_name = "TIME", default_value = "50y")]
        disk_mttf: Hours,
        /// Time to copy the data of one storage node to another [default: as fast as the cluster
        /// copies now; 1h if it copies nothing]
        #[arg(long, value_name = "TIME")]
        refill: Option<Hours>,
        #[command(flatten)]
        show: ShowArgs,
    },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct GoalArgs {
    /// Availability to reach
    #[arg(long, value_name = "PERCENT", default_value = "99.999")]
    pub(crate) target: Availability,
    /// Mean time between two failures of one node
    #[arg(long, value_name = "TIME", default_value = "990h")]
    pub(crate) mttf: Hours,
    /// Mean time until a failed node is back
    #[arg(long, value_name = "TIME", default_value = "10h")]
    pub(crate) mttr: Hours,
    /// Share of a node's failures that also hit its neighbours in the same rack or machine
    #[arg(long, value_name = "PERCENT", default_value = "10")]
    pub(crate) beta: Share,
}

impl GoalArgs {
    /// What is assumed about each node.
    pub(crate) const fn node(&self) -> Repair {
        Repair {
            mttf: self.mttf,
            mttr: self.mttr,
            crews: Crews::ForEach,
        }
    }
}
