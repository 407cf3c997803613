//! What the audit trail records, and how much it keeps.

use clap::{ArgAction, Args};
use dfs_command::{Failure, Outcome};
use dfs_common::quantity::{read_duration, read_size};
use dfs_common::wire::feed::FeedChange;
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;

#[derive(Debug, Serialize, JsonSchema)]
pub struct AuditSettingsView {
    pub keep_bytes: u64,
    pub hosts: bool,
    pub days: u32,
    pub writes: bool,
}

#[derive(Debug, Args)]
pub struct AuditSettingsRequest {
    /// Size of the records that are kept, from 1M to 1G; a bare number counts MiB
    #[arg(long, value_name = "SIZE", value_parser = kept_bytes)]
    pub keep: Option<u64>,
    /// Health warns when the trail is full and holds fewer days than this; 0: never
    #[arg(long, value_name = "DAYS", value_parser = days)]
    pub days: Option<u32>,
    /// Whether changes of names and attributes by hosts are recorded; those by users always are
    #[arg(long, value_name = "BOOL", action = ArgAction::Set)]
    pub hosts: Option<bool>,
    /// Whether finished writes are recorded, which `dfs watch` and `dfs feed` then show
    #[arg(long, value_name = "BOOL", action = ArgAction::Set)]
    pub writes: Option<bool>,
}

fn days(text: &str) -> Result<u32, String> {
    let of_duration = || read_duration(text)?.as_secs().div_ceil(24 * 60 * 60).try_into().ok();
    text.trim()
        .parse()
        .ok()
        .or_else(of_duration)
        .ok_or_else(|| "not a number of days such as 30, 90d or 1y".to_owned())
}

fn kept_bytes(text: &str) -> Result<u64, String> {
    let bytes = text
        .trim()
        .parse::<u64>()
        .map_or_else(|_| read_size(text), |mib| mib.checked_mul(1 << 20));
    bytes
        .filter(|bytes| (1 << 20..=1 << 30).contains(bytes))
        .ok_or_else(|| "not a size from 1M to 1G".to_owned())
}

pub(crate) async fn settings(admin: &Admin, request: &AuditSettingsRequest) -> Outcome<AuditSettingsView> {
    let (keep_bytes, hosts) = (request.keep, request.hosts);
    let client = admin.client().await?;
    let mut settings = client.audit_settings().await?;
    if hosts == Some(false) && settings.hosts && !client.feeds().await?.feeds.is_empty() {
        return Err(Failure::new(
            "feeds need the changes by hosts, and would lose their events; remove them first (dfs feed list)",
        ));
    }
    if keep_bytes.is_some() || hosts.is_some() {
        settings.keep_bytes = keep_bytes.unwrap_or(settings.keep_bytes);
        settings.hosts = hosts.unwrap_or(settings.hosts);
        settings = client.set_audit(settings).await?;
    }
    if let Some(days) = request.days {
        client.set_audit_days(days).await?;
    }
    if let Some(writes) = request.writes {
        client.change_feed(FeedChange::RecordWrites(writes)).await?;
    }
    Ok(AuditSettingsView {
        keep_bytes: settings.keep_bytes,
        hosts: settings.hosts,
        days: client.audit_days().await?,
        writes: client.feeds().await?.records_writes,
    })
}
