//! `dfs watch` and `dfs feed`: the events of files, for people and for other systems.

mod command;
mod exporter;
mod hourly;
mod line;
mod nats;
mod source;
mod watch;

use dfs_admin::Admin;
use dfs_admin::feeds::FeedView;
use dfs_command::{Outcome, block_on};
use dfs_common::time::readable_seconds;

use crate::args::feed::FeedVerb;
use crate::calling;
use crate::columns::Columns;

pub(crate) use self::watch::watch;

pub(crate) fn run(verb: &FeedVerb) -> Outcome {
    match verb {
        FeedVerb::Add(it) => it.send(Admin::feed_add),
        FeedVerb::Run(arguments) => block_on(exporter::run(arguments)),
        FeedVerb::List(show) => calling::list(show, Admin::feed_list, |all| print(all)),
        FeedVerb::Set(it) => it.send(Admin::feed_set),
        FeedVerb::Remove(it) => it.send(Admin::feed_remove),
    }
}

fn print(views: &[FeedView]) {
    let gap = |view: &FeedView| if view.has_gap { ", after a gap" } else { "" };
    Columns::of(views)
        .if_empty("there are no feeds; add one with: dfs feed add NAME [PATH]")
        .column("NAME", |it| &it.name)
        .column("PATH", |it| it.path.as_deref().unwrap_or("(removed)"))
        .column("NEXT ID", |it| it.next)
        .column("BEHIND", |it| readable_seconds(it.lag_seconds) + gap(it))
        .column("MAX LAG", |it| readable_seconds(it.max_lag_seconds))
        .print();
}
