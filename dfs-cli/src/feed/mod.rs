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
use dfs_command::{Outcome, Table, block_on, output};
use dfs_common::time::readable_seconds;

use crate::args::feed::FeedVerb;
use crate::calling;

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
