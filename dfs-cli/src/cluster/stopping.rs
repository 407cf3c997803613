//! `ok-to-stop`, of nodes and of machines: whether the cluster works without some of its servers.

use clap::Args;
use dfs_admin::Method;
use dfs_admin::cluster::stopping::OkToStop;
use dfs_command::{Code, Outcome, output};
use dfs_common::Role;

use crate::calling::Query;
use crate::columns::Columns;

/// A machine is in hundreds of chains.
const ROWS_MAX: usize = 12;

pub(crate) fn show<R: Args>(arguments: &Query<R>, method: Method<R, OkToStop>) -> Outcome {
    let view = arguments.answer(method, print)?;
    Ok(if view.ok { Code::Ok } else { Code::Degraded })
}

fn print(view: &OkToStop) {
    if view.ok {
        return output::line("yes: every chain can be read and written without them");
    }
    if !view.effects.is_empty() {
        Columns::of(view.effects.iter().take(ROWS_MAX))
            .column("CHAIN", |it| it.chain)
            .column("LEFT IN SYNC", |it| it.left)
            .column("CONSEQUENCE", |it| it.consequence)
            .print();
        if let Some(more @ 1..) = view.effects.len().checked_sub(ROWS_MAX) {
            output::line(&format!("and {more} more chains; -o json has them all"));
        }
    }
    for role in &view.groups {
        let kind = if *role == Role::Meta { "metadata" } else { "key" };
        output::line(&format!("the {kind} servers would have no majority"));
    }
    output::line(&format!("no: {}", view.advice));
}
