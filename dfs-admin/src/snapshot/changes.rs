//! Takes, holds, schedules and removes snapshots.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use dfs_backup::make_snapshots;
use dfs_command::args::plain;
use dfs_command::{Failure, Moment, Outcome, moment, output};
use dfs_common::snapshot::{MadeBy, SNAPSHOTS_DIRECTORY};
use dfs_common::wire::snapshots::{NewSnapshots, SnapshotChange};
use dfs_common::{Retention, SnapshotName, Timestamp};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::Receipt;
use crate::paths::place::Use;
use crate::snapshot::listing::SnapshotView;
use crate::snapshot::located::{NamedArgs, VolumePath};
use crate::snapshot::waiting::{PatienceArgs, patience};

#[derive(Debug, Args)]
pub struct SnapshotRequest {
    /// A path
    pub path: PathBuf,
    /// [default: manual- and the time]
    #[arg(long, value_parser = plain::<SnapshotName>)]
    pub name: Option<SnapshotName>,
    /// Nobody can remove it before this date, or for this time
    #[arg(long, value_name = "DATE")]
    pub hold_until: Option<Moment>,
    #[command(flatten)]
    pub patience: PatienceArgs,
}

#[derive(Debug, Args)]
pub struct HoldRequest {
    #[command(flatten)]
    pub named: NamedArgs,
    /// A date, or a time from now such as 90d
    #[arg(long, value_name = "DATE")]
    pub until: Moment,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").required(true)))]
pub struct ScheduleRequest {
    /// A path
    pub path: PathBuf,
    /// Such as hourly=24,daily=30; also last, minutely, weekly, monthly and yearly
    #[arg(long, value_name = "RULES", group = "what", value_parser = plain::<Retention>)]
    pub keep: Option<Retention>,
    /// End the schedule; its snapshots stay
    #[arg(long, group = "what")]
    pub off: bool,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct NewSnapshot {
    #[serde(flatten)]
    pub view: SnapshotView,
    /// Where the caller sees it.
    #[serde(skip)]
    pub directory: Option<PathBuf>,
}

fn future(moment: Moment) -> Outcome<Timestamp> {
    let (now, time) = (moment::now(), moment.after(moment::now()));
    (time > now)
        .then_some(time)
        .ok_or_else(|| Failure::usage(format!("{} is not in the future", output::utc(time))))
}

pub(crate) async fn create(admin: &Admin, request: &SnapshotRequest) -> Outcome<NewSnapshot> {
    let (path, held_until) = (&request.path, request.hold_until.map(future).transpose()?);
    let at = VolumePath::existing(admin, path, Use::Read).await?;
    let name = match request.name.clone() {
        Some(name) => name,
        None => at.free_name("manual").await?,
    };
    let new = NewSnapshots {
        volumes: vec![at.volume],
        name,
        made_by: MadeBy::Administrator,
        held_until,
    };
    let made = make_snapshots(&at.cluster.client, new, patience(request.patience))
        .await
        .map_err(Failure::plain)?;

    let made = made
        .first()
        .ok_or_else(|| Failure::new("the cluster has made no snapshot"))?;
    let shown = at.anchor_path.join(SNAPSHOTS_DIRECTORY).join(made.name.as_str());
    Ok(NewSnapshot {
        view: SnapshotView::new(made, None, None),
        directory: (at.anchor == made.root).then_some(shown),
    })
}

async fn change(at: &VolumePath, change: SnapshotChange, done: &str) -> Outcome<Receipt> {
    at.cluster
        .client
        .change_snapshots(change)
        .await
        .map_err(Failure::plain)?;
    Ok(Receipt::new(done))
}

pub(crate) async fn remove(admin: &Admin, named: &NamedArgs) -> Outcome<Receipt> {
    let at = VolumePath::existing(admin, &named.path, Use::Destroy).await?;
    let snapshot = at.named(named).await?;
    let done = format!("snapshot {} is removed", snapshot.name);
    change(&at, SnapshotChange::Remove(snapshot.id), &done).await
}

pub(crate) async fn hold(admin: &Admin, HoldRequest { named, until }: &HoldRequest) -> Outcome<Receipt> {
    let until = future(*until)?;
    let at = VolumePath::existing(admin, &named.path, Use::Read).await?;
    let snapshot = at.named(named).await?;
    let done = format!("snapshot {} is held until {}", snapshot.name, output::utc(until));
    change(&at, SnapshotChange::Hold(snapshot.id, until), &done).await
}

pub(crate) async fn schedule(admin: &Admin, ScheduleRequest { path, keep, .. }: &ScheduleRequest) -> Outcome<Receipt> {
    if keep.as_ref().is_some_and(|keep| !keep.is_due(None, moment::now())) {
        return Err(Failure::usage("a schedule needs a period, such as hourly=24"));
    }
    let at = VolumePath::existing(admin, path, Use::Destroy).await?;
    let done = match &keep {
        Some(keep) => format!("volume {} keeps snapshots: {keep}", at.volume),
        None => format!("volume {} has no schedule; its snapshots stay", at.volume),
    };
    change(&at, SnapshotChange::Schedule(at.volume, keep.clone()), &done).await
}
