//! What is wrong, and when findings were raised and cleared.

use clap::Args;
use dfs_command::args::seconds;
use dfs_command::{Failure, Moment, Outcome, output};
use dfs_common::time::write_seconds;
use dfs_common::{HealthChange, HealthCode};
use dfs_health::{Finding, Health};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::cluster::status::{self, StatusView};
use crate::messages::{Empty, Receipt};

#[derive(Debug, Serialize, JsonSchema)]
pub struct EventView {
    pub time: String,
    pub change: HealthChange,
    #[schemars(with = "String")]
    pub code: HealthCode,
    pub subject: String,
    /// As it was when the finding was raised.
    pub detail: String,
}

#[derive(Debug, Args)]
pub struct MuteRequest {
    /// Such as NODE_DOWN
    pub code: HealthCode,
    /// For how long, such as 30m, 12h or 7d
    #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
    pub seconds: u32,
}

#[derive(Debug, Args)]
pub struct UnmuteRequest {
    /// Such as NODE_DOWN
    pub code: HealthCode,
}

#[derive(Debug, Args)]
pub struct EventsRequest {
    /// How far to go back, such as 12h, 7d or 2026-10-01
    #[arg(long, value_name = "TIME", default_value = "1d")]
    pub since: Moment,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct HealthView {
    pub health: Health,
    pub findings: Vec<Finding>,
    #[serde(skip)]
    pub status: StatusView,
}

pub(crate) async fn show(admin: &Admin, request: &Empty) -> Outcome<HealthView> {
    let status = status::fetch(admin, request).await?;
    Ok(HealthView {
        health: status.health,
        findings: status.findings.clone(),
        status,
    })
}

pub(crate) async fn mute(admin: &Admin, MuteRequest { code, seconds }: &MuteRequest) -> Outcome<Receipt> {
    if *code == HealthCode::NoLeader {
        return Err(Failure::usage(
            "NO_LEADER cannot be muted: only a leader knows what is muted",
        ));
    }
    if *seconds == 0 {
        return Err(Failure::usage(format!(
            "--for is 0; to unmute the code: dfs health unmute {code}"
        )));
    }
    admin.client().await?.mute(*code, *seconds).await?;
    Ok(Receipt::new(format!("{code} is muted for {}", write_seconds(*seconds))))
}

pub(crate) async fn unmute(admin: &Admin, UnmuteRequest { code }: &UnmuteRequest) -> Outcome<Receipt> {
    admin.client().await?.mute(*code, 0).await?;
    Ok(Receipt::new(format!("{code} is no longer muted")))
}

pub async fn events(admin: &Admin, request: &EventsRequest) -> Outcome<Vec<EventView>> {
    let events = admin.client().await?.health_events(request.since.seconds_ago()).await?;
    let views = events.into_iter().map(|event| EventView {
        time: output::utc(event.at),
        change: event.change,
        code: event.problem.code,
        subject: event.problem.subject,
        detail: event.problem.detail,
    });
    Ok(views.collect())
}

pub const fn change_name(change: HealthChange) -> &'static str {
    match change {
        HealthChange::Raised => "raised",
        HealthChange::Cleared => "cleared",
    }
}
