//! `dfs watch` and `dfs feed`: the events of files, for people and for other systems.

mod command;
mod exporter;
mod hourly;
mod line;
mod nats;
mod source;
mod watch;

use std::path::Path;
use std::time::Duration;

use dfs_client::AdminClient;
use dfs_common::InodeId;
use dfs_common::time::readable_seconds;
use dfs_common::wire::feed::{EventQuery, EventStart, Feed, FeedChange, FeedName, PathOrigin};
use serde::Serialize;

pub(crate) use self::watch::watch;
use crate::args::{ClusterArgs, FeedVerb, ShowArgs};
use crate::config;
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::place::{Place, Use};
use crate::output::{self, Table};
use crate::system::runtime::block_on;

#[derive(Debug, Serialize)]
struct View {
    name: FeedName,
    /// `None`: its directory was removed.
    path: Option<String>,
    next: u64,
    unread_records: u64,
    lag_seconds: u32,
    max_lag_seconds: u32,
    has_gap: bool,
}

pub(crate) fn run(verb: &FeedVerb) -> Outcome {
    match verb {
        FeedVerb::Add {
            name,
            path,
            from_oldest,
            max_lag,
            cluster,
        } => {
            let start = if *from_oldest {
                EventStart::Oldest
            } else {
                EventStart::Now
            };
            block_on(add(name, (path.as_deref(), start), *max_lag, cluster))
        }
        FeedVerb::Run(arguments) => block_on(exporter::run(arguments)),
        FeedVerb::List(show) => block_on(list(show)),
        FeedVerb::Set { name, max_lag, cluster } => {
            block_on(change(FeedChange::SetMaxLag(name.clone(), *max_lag), cluster))
        }
        FeedVerb::Remove { name, cluster } => block_on(change(FeedChange::Remove(name.clone()), cluster)),
    }
}

async fn change(change: FeedChange, cluster: &ClusterArgs) -> Outcome {
    let client = config::find(cluster)?.connect_admin().await?;
    client.change_feed(change).await.map_err(Failure::plain)?;
    client.close().await;
    Ok(Code::Ok)
}

async fn connect(path: Option<&Path>, cluster: &ClusterArgs) -> Outcome<(AdminClient, InodeId)> {
    let Some(path) = path else {
        return Ok((config::find(cluster)?.connect_admin().await?, InodeId::ROOT));
    };
    let place = Place::of_directory(path)?;
    if !place.path.is_dir() {
        return Err(Failure::usage(format!("{} is not a directory", path.display())));
    }
    Ok((place.connect(cluster, Use::Read).await?.client, place.inode()?))
}

async fn add(
    name: &FeedName,
    (path, start): (Option<&Path>, EventStart),
    max_lag_seconds: u32,
    cluster: &ClusterArgs,
) -> Outcome {
    let (client, directory) = connect(path, cluster).await?;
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
    client.close().await;
    output::line(&format!(
        "feed {name} is added; deliver it with: dfs feed run {name} --help"
    ));
    Ok(Code::Ok)
}

async fn list(show: &ShowArgs) -> Outcome {
    let client = config::find(&show.cluster)?.connect_admin().await?;
    let feeds = client.feeds().await?.feeds;
    let paths = client
        .paths_of(feeds.values().map(|it| it.feed.directory).collect())
        .await?;
    client.close().await;
    let views: Vec<View> = feeds
        .into_iter()
        .zip(paths)
        .map(|((name, status), path)| View {
            name,
            path: path.map(|path| format!("/{}", String::from_utf8_lossy(path.get(1..).unwrap_or_default()))),
            next: status.feed.next,
            unread_records: status.unread_records,
            lag_seconds: status.lag_seconds,
            max_lag_seconds: status.feed.max_lag_seconds,
            has_gap: status.has_gap,
        })
        .collect();
    output::print(show.output, &views, || print(&views))
}

fn print(views: &[View]) {
    if views.is_empty() {
        return output::line("there are no feeds; add one with: dfs feed add NAME [PATH]");
    }
    let mut table = Table::new(&["NAME", "PATH", "NEXT ID", "BEHIND", "MAX LAG"]);
    for view in views {
        let gap = if view.has_gap { ", after a gap" } else { "" };
        table.row([
            view.name.to_string(),
            view.path.clone().unwrap_or_else(|| "(removed)".to_owned()),
            view.next.to_string(),
            format!("{}{gap}", readable_seconds(view.lag_seconds)),
            readable_seconds(view.max_lag_seconds),
        ]);
    }
    table.print();
}
