//! Moves files at once: those that the caller names, or those that the rules do.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use dfs_command::args::plain;
use dfs_command::{Failure, Outcome};
use dfs_common::wire::namespace::Attributes;
use dfs_common::wire::tiering::{DEFAULT_RATE_BYTES, TierChange};
use dfs_common::{RoutingVersion, Scheme, Tier};

use super::pass::{Pass, PassView};
use crate::admin::Admin;
use crate::messages::Empty;
use crate::names::ClassChoice;
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;
use crate::report::Progress;

/// A reader's new atime, or a close that is still on its way, makes a file busy once.
const ATTEMPTS: usize = 2;

const SHOW_EVERY: Duration = Duration::from_millis(250);

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("what").args(["to", "erasure_coding", "replicas"]).required(true).multiple(true))]
pub struct MoveRequest {
    /// A file, or a directory for all files below it
    pub path: PathBuf,
    /// The class to move to, or any. Without it, each file keeps its class
    #[arg(long, value_name = "CLASS", value_parser = plain::<ClassChoice>)]
    pub to: Option<ClassChoice>,
    /// Keep the data as four data and two parity shards. Files under 64 KiB and very sparse ones
    /// get replicas
    #[arg(long, conflicts_with = "replicas")]
    pub erasure_coding: bool,
    /// Keep three replicas, also of files that are erasure-coded. This is the default with --to
    #[arg(long)]
    pub replicas: bool,
    /// Copy at most this much a second, such as 50MiB
    #[arg(long, value_name = "RATE", value_parser = super::rules::rate)]
    pub limit: Option<u64>,
}

async fn with_progress<T>(pass: &Pass<'_>, work: impl Future<Output = T>) -> T {
    let (progress, mut work) = (Progress::new("MiB copied"), std::pin::pin!(work));
    loop {
        if let Ok(done) = tokio::time::timeout(SHOW_EVERY, &mut work).await {
            return done;
        }
        progress.show(pass.mover.copied_bytes() >> 20, 0);
    }
}

pub(crate) async fn at_once(admin: &Admin, request: &MoveRequest) -> Outcome<PassView> {
    let target = Target::new(admin, &request.path, Place::of_directory)?;
    let cluster = target.connect(Use::Change).await?;
    let top = target.attributes(&cluster).await?;
    if top.inode.snapshot().is_some() {
        return Err(Failure::usage("the files of a snapshot cannot be moved"));
    } else if top.file.is_none() && top.kind != dfs_common::wire::namespace::FileKind::Directory {
        return Err(Failure::usage("only a regular file or a directory can be moved"));
    }
    // It also refuses users, and a cluster whose upgrade is not finalized.
    cluster.client.tiering().await?;
    let scheme = if request.erasure_coding {
        Scheme::Coded
    } else {
        Scheme::Replicas
    };
    let routing = cluster
        .client
        .routing(RoutingVersion(0), Duration::ZERO)
        .await?
        .unwrap_or_default();
    let tier_for = |file: &Attributes| {
        let present = file
            .file
            .as_ref()
            .map_or(file.policy.class, |it| routing.classes.tier_of(it.layout.table).class);
        let class = request.to.map_or(present, |it| it.0);
        Tier { class, scheme }
    };
    if request.to.is_some() || top.file.is_some() {
        cluster.client.change_tiering(TierChange::Use(tier_for(&top))).await?;
    } else if let Some(shortage) = dfs_chain::shortage(&routing, Tier { class: None, scheme }) {
        return Err(dfs_common::Error::from(shortage).into());
    }
    let session = admin.session(&cluster, "tier move").await?;
    let (pass, path) = (Pass::new(&session.client, ATTEMPTS), target.path.display().to_string());
    pass.mover.set_rate(request.limit.unwrap_or(0));
    with_progress(
        &pass,
        pass.over((&top, &path), &BTreeSet::new(), &|file| Some(tier_for(file))),
    )
    .await;
    Ok(pass.view())
}

pub(crate) async fn apply(admin: &Admin, _: &Empty) -> Outcome<PassView> {
    let (tiering, paths) = admin.client().await?.tiering().await?;
    let pass = Pass::new(admin.files().await?, ATTEMPTS);
    pass.mover.set_rate(tiering.rate_bytes.unwrap_or(DEFAULT_RATE_BYTES));
    with_progress(&pass, pass.by_rules(&tiering, &paths)).await?;
    Ok(pass.view())
}
