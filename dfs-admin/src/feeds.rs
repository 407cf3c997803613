//! Feeds of changes, and their positions.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use dfs_command::args::seconds;
use dfs_command::{Failure, Outcome};
use dfs_common::InodeId;
use dfs_common::wire::feed::{EventQuery, EventStart, Feed, FeedChange, FeedName, PathOrigin};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::{Empty, Receipt};
use crate::paths::place::{Place, Use};
use crate::paths::target::Target;

#[derive(Debug, Serialize, JsonSchema)]
pub struct FeedView {
    #[schemars(with = "String")]
    pub name: FeedName,
    /// `None`: its directory was removed.
    pub path: Option<String>,
    pub next: u64,
    pub unread_records: u64,
    pub lag_seconds: u32,
    pub max_lag_seconds: u32,
    pub has_gap: bool,
}

#[derive(Debug, Args)]
pub struct FeedRequest {
    /// Letters, digits, - and _
    pub name: FeedName,
    /// A directory [default: the whole cluster]
    pub path: Option<PathBuf>,
    /// Begin with the oldest event that the audit trail has
    #[arg(long)]
    pub from_oldest: bool,
    /// Health warns when the feed is further behind
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = seconds)]
    pub max_lag: u32,
}

#[derive(Debug, Args)]
pub struct FeedLag {
    /// From `dfs feed list`
    pub name: FeedName,
    /// Health warns when the feed is further behind
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    pub max_lag: u32,
}

#[derive(Debug, Args)]
pub struct FeedRemoval {
    /// From `dfs feed list`
    pub name: FeedName,
}

pub(crate) async fn add(admin: &Admin, request: &FeedRequest) -> Outcome<Receipt> {
    let (name, max_lag_seconds) = (&request.name, request.max_lag);
    let start = if request.from_oldest {
        EventStart::Oldest
    } else {
        EventStart::Now
    };
    let (client, directory) = if let Some(path) = &request.path {
        let target = Target::new(admin, path, Place::of_directory)?;
        let directory = target.inode().await?;
        if !target.is_directory().await? {
            return Err(Failure::usage(format!("{} is not a directory", path.display())));
        }
        (target.connect(Use::Read).await?.client, directory)
    } else {
        (admin.client().await?, InodeId::ROOT)
    };
    let query = EventQuery {
        directory,
        start,
        paths: PathOrigin::Root,
    };
    let page = client
        .file_events(query, Duration::ZERO)
        .await
        .map_err(Failure::plain)?;
    let next = page.events.first().map_or(page.next, |first| first.id);
    let feed = Feed {
        number: 0,
        directory,
        next,
        max_lag_seconds,
    };
    client
        .change_feed(FeedChange::Add(name.clone(), feed))
        .await
        .map_err(Failure::plain)?;
    Ok(Receipt::new(format!(
        "feed {name} is added; deliver it with: dfs feed run {name} --help"
    )))
}

pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<FeedView>> {
    let client = admin.client().await?;
    let feeds = client.feeds().await?.feeds;
    let paths = client
        .paths_of(feeds.values().map(|it| it.feed.directory).collect())
        .await?;
    let views = feeds.into_iter().zip(paths).map(|((name, status), path)| FeedView {
        name,
        path: path.map(|path| format!("/{}", String::from_utf8_lossy(path.get(1..).unwrap_or_default()))),
        next: status.feed.next,
        unread_records: status.unread_records,
        lag_seconds: status.lag_seconds,
        max_lag_seconds: status.feed.max_lag_seconds,
        has_gap: status.has_gap,
    });
    Ok(views.collect())
}

pub(crate) async fn set(admin: &Admin, request: &FeedLag) -> Outcome<Receipt> {
    change(admin, FeedChange::SetMaxLag(request.name.clone(), request.max_lag)).await
}

pub(crate) async fn remove(admin: &Admin, request: &FeedRemoval) -> Outcome<Receipt> {
    change(admin, FeedChange::Remove(request.name.clone())).await
}

async fn change(admin: &Admin, change: FeedChange) -> Outcome<Receipt> {
    admin
        .client()
        .await?
        .change_feed(change)
        .await
        .map_err(Failure::plain)?;
    Ok(Receipt::default())
}
