//! Compares the running cluster with what a target of availability needs.

use std::time::Duration;

use clap::Args;
use dfs_command::Outcome;
use dfs_common::wire::meta::ClusterStatus;
use dfs_planner::{Availability, Change, Crews, Goal, Hours, Repair, Share, changes};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::cluster::{resync, status};

/// Assumed if the cluster copies nothing at the moment.
const REFILL_HOURS: f64 = 1.0;

/// How often the cluster is asked what it has copied. A resync first compares, and copies nothing.
const SAMPLES: u32 = 5;

#[derive(Debug, Serialize, JsonSchema)]
pub struct PlanView {
    pub target_percent: f64,
    pub metadata_percent: f64,
    pub chain_percent: f64,
    pub has_spare: bool,
    pub copysets: usize,
    pub lost_with_three: f64,
    pub lost_in_a_year: f64,
    /// The cost and durability of replicas and of erasure coding.
    pub schemes: Vec<dfs_planner::SchemeForecast>,
    pub refill_hours: f64,
    /// Whether the time to refill a storage node is what the cluster needs at the moment.
    pub refill_is_measured: bool,
    pub changes: Vec<Change>,
    #[serde(skip)]
    pub shown: [Availability; 2],
    #[serde(skip)]
    pub goal: Goal,
}

#[derive(Clone, Debug, Args)]
pub struct GoalArgs {
    /// Availability to reach
    #[arg(long, value_name = "PERCENT", default_value = "99.999")]
    pub target: Availability,
    /// Mean time between two failures of one node
    #[arg(long, value_name = "TIME", default_value = "990h")]
    pub mttf: Hours,
    /// Mean time until a failed node is back
    #[arg(long, value_name = "TIME", default_value = "10h")]
    pub mttr: Hours,
    /// Share of a node's failures that also hit its neighbours in the same rack or machine
    #[arg(long, value_name = "PERCENT", default_value = "10")]
    pub beta: Share,
}

#[derive(Debug, Args)]
pub struct PlanRequest {
    #[command(flatten)]
    pub goal: GoalArgs,
    /// Mean time until a disk is lost
    #[arg(long, value_name = "TIME", default_value = "50y")]
    pub disk_mttf: Hours,
    /// Time to copy the data of one storage node to another [default: as fast as the cluster
    /// copies now; 1h if it copies nothing]
    #[arg(long, value_name = "TIME")]
    pub refill: Option<Hours>,
}

impl GoalArgs {
    /// What is assumed about each node.
    pub const fn node(&self) -> Repair {
        Repair {
            mttf: self.mttf,
            mttr: self.mttr,
            crews: Crews::ForEach,
        }
    }
}

pub(crate) async fn check(admin: &Admin, request: &PlanRequest) -> Outcome<PlanView> {
    let (goal, refill) = (&request.goal, request.refill);
    let client = admin.client().await?;
    let status = client.status().await?;
    let mut time = None;
    let mut samples = 0;
    while refill.is_none() && !status.resyncs.is_empty() && time.is_none() && samples < SAMPLES {
        tokio::time::sleep(resync::BETWEEN).await;
        samples += 1;
        time = refill_time(&status, &client.status().await?, resync::BETWEEN * samples);
    }

    let goal = Goal {
        target: goal.target,
        nodes: goal.node(),
        beta: goal.beta,
        disk_mttf: request.disk_mttf,
        refill: refill.or(time).or(Hours::new(REFILL_HOURS)).unwrap_or(Hours::YEAR),
    };
    let forecast = goal.forecast(&status);
    Ok(PlanView {
        target_percent: goal.target.percent(),
        metadata_percent: forecast.metadata.percent(),
        chain_percent: forecast.chain.percent(),
        has_spare: forecast.has_spare,
        copysets: forecast.copysets,
        lost_with_three: forecast.lost_with_three,
        lost_in_a_year: forecast.lost_in_a_year,
        schemes: dfs_planner::schemes(&status, forecast.disks),
        refill_hours: goal.refill.get(),
        refill_is_measured: time.is_some(),
        changes: changes(&status, &goal),
        shown: [forecast.metadata, forecast.chain],
        goal,
    })
}

/// How long the fullest storage node would take to fill, at the speed at which the cluster copied
/// between the two samples. `None` if it copied nothing.
fn refill_time(first: &ClusterStatus, second: &ClusterStatus, between: Duration) -> Option<Hours> {
    let copied = resync::copied(&status::view(first).resyncs, &status::view(second).resyncs);
    let fullest = second.storage.values().map(|node| node.used_bytes).max()?;
    Hours::new(fullest as f64 / copied as f64 * between.as_secs_f64() / 3_600.0)
}
