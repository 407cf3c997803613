//! The rules of tiering, its limit, and what the mover has reported.

use std::path::PathBuf;

use clap::Args;
use dfs_command::args::{plain, seconds_in};
use dfs_command::{Outcome, moment, output};
use dfs_common::time::readable_seconds;
use dfs_common::units::readable_size;
use dfs_common::wire::tiering::{DEFAULT_RATE_BYTES, MOVER_SILENT_S, Rule, TierChange, Tiering};
use dfs_common::{ClassName, Scheme, Tier};
use schemars::JsonSchema;
use serde::Serialize;

use super::pass::PassView;
use crate::admin::Admin;
use crate::messages::{Empty, Receipt};
use crate::names::ClassChoice;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;
use crate::report;

/// With less, one chunk would wait for over a minute.
const RATE_MIN_BYTES: u64 = 64 << 10;

#[derive(Debug, Args)]
pub struct RuleRequest {
    /// A directory. The rule holds for all files below it, except below directories with rules of
    /// their own
    pub path: PathBuf,
    /// The class that the files move to, or any
    #[arg(long, value_name = "CLASS", value_parser = plain::<ClassChoice>)]
    pub to: ClassChoice,
    /// How long a file must have been unchanged, by its mtime: a time such as 12h or 30d
    #[arg(long, value_name = "TIME", value_parser = age)]
    pub after: u32,
    /// Keep them as four data and two parity shards instead of three replicas. The class needs six
    /// machines
    #[arg(long)]
    pub erasure_coding: bool,
}

#[derive(Debug, Args)]
pub struct RuleRemoval {
    /// The directory with the rule
    pub path: PathBuf,
    /// Only the rule for this age, instead of all
    #[arg(long, value_name = "TIME", value_parser = age)]
    pub after: Option<u32>,
}

#[derive(Debug, Args)]
pub struct TierLimit {
    /// Bytes of files a second, such as 50MiB, or none
    #[arg(value_parser = rate)]
    pub rate: u64,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct RuleView {
    pub path: String,
    pub after_seconds: u64,
    /// `any`: all disks.
    pub class: String,
    /// replicas or erasure-coded.
    pub scheme: String,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct TieringView {
    pub rules: usize,
    /// `None`: no limit.
    pub limit_bytes_per_second: Option<u64>,
    /// The host of the mover. `None`: none runs.
    pub mover: Option<String>,
    /// The pass that is under way.
    pub running: Option<PassView>,
    pub last: Option<PassView>,
    pub last_ended: Option<String>,
}

/// A bare number other than 0 could mean seconds or days.
fn age(text: &str) -> Result<u32, String> {
    if text.trim().parse::<u64>().is_ok_and(|number| number > 0) {
        return Err("give a unit, such as 30d or 12h".to_owned());
    }
    seconds_in(0..=u32::MAX)(text)
}

/// 0 stands for no limit.
pub(super) fn rate(text: &str) -> Result<u64, String> {
    let text = text.trim();
    if text.eq_ignore_ascii_case("none") {
        return Ok(0);
    }
    let size = dfs_common::quantity::read_size(text.strip_suffix("/s").unwrap_or(text));
    size.filter(|&bytes| bytes >= RATE_MIN_BYTES)
        .ok_or_else(|| "not a rate of at least 64KiB, such as 50MiB, or none".to_owned())
}

fn has_mover(tiering: &Tiering) -> bool {
    let age_s = |at: dfs_common::Timestamp| moment::now().to_parts().0 - at.to_parts().0;
    tiering
        .mover
        .as_ref()
        .is_some_and(|(at, _)| age_s(*at) <= MOVER_SILENT_S.cast_signed())
}

pub(crate) async fn add(admin: &Admin, request: &RuleRequest) -> Outcome<Receipt> {
    let target = Target::new(admin, &request.path, Place::of_directory)?;
    let cluster = target.connect(Use::Change).await?;
    let (directory, client) = (target.attributes(&cluster).await?.inode, &cluster.client);
    let to = Tier {
        class: request.to.0,
        scheme: if request.erasure_coding {
            Scheme::Coded
        } else {
            Scheme::Replicas
        },
    };
    let after_s = request.after.into();
    client
        .change_tiering(TierChange::AddRule(directory, Rule { after_s, to }))
        .await?;
    if !has_mover(&client.tiering().await?.0) {
        report::note("no mover runs; start one on a host: dfs tier run, or systemctl enable --now dfs-tier");
    }
    let (path, after) = (target.path.display(), readable_seconds(request.after));
    Ok(Receipt::new(format!(
        "{path}: files move to {to} after {after} without a change"
    )))
}

pub(crate) async fn remove(admin: &Admin, request: &RuleRemoval) -> Outcome<Receipt> {
    let target = Target::new(admin, &request.path, Place::of_directory)?;
    let cluster = target.connect(Use::Change).await?;
    let change = TierChange::RemoveRules(target.attributes(&cluster).await?.inode, request.after.map(u64::from));
    cluster.client.change_tiering(change).await?;
    Ok(Receipt::new("removed; files that have moved stay where they are"))
}

pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<RuleView>> {
    let (tiering, paths) = match admin.client().await?.tiering().await {
        Err(error) if error.code == dfs_common::ErrorCode::NotSupported => return Ok(Vec::new()),
        answer => answer?,
    };
    let mut all = Vec::new();
    for (directory, rules) in &tiering.rules {
        all.extend(rules.iter().map(|rule| RuleView {
            path: paths.get(directory).cloned().unwrap_or_default(),
            after_seconds: rule.after_s,
            class: ClassName::text_of(rule.to.class),
            scheme: rule.to.scheme.to_string(),
        }));
    }
    all.sort_by(|one, other| one.path.cmp(&other.path));
    Ok(all)
}

pub(crate) async fn limit(admin: &Admin, &TierLimit { rate }: &TierLimit) -> Outcome<Receipt> {
    admin.client().await?.change_tiering(TierChange::SetRate(rate)).await?;
    Ok(Receipt::new(match rate {
        0 => "the rules move files without a limit".to_owned(),
        _ => format!("the rules move at most {} a second", readable_size(rate)),
    }))
}

pub(crate) async fn status(admin: &Admin, _: &Empty) -> Outcome<TieringView> {
    let tiering = match admin.client().await?.tiering().await {
        Err(error) if error.code == dfs_common::ErrorCode::NotSupported => Tiering::default(),
        answer => answer?.0,
    };
    let report = tiering.mover.as_ref().map(|(_, report)| report);
    let (live, last) = (
        report.filter(|_| has_mover(&tiering)),
        report.and_then(|it| it.last.clone()),
    );
    Ok(TieringView {
        rules: tiering.rules.values().map(Vec::len).sum(),
        limit_bytes_per_second: Some(tiering.rate_bytes.unwrap_or(DEFAULT_RATE_BYTES)).filter(|&rate| rate > 0),
        mover: live.map(|it| it.host.clone()),
        running: live.and_then(|it| it.running.clone()).map(PassView::from),
        last_ended: last.as_ref().map(|(at, _)| output::utc(*at)),
        last: last.map(|(_, totals)| totals.into()),
    })
}
