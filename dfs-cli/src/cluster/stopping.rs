//! `ok-to-stop`, of nodes and of machines: whether the cluster works without some of its servers.

use clap::Args;
use dfs_admin::Method;
use dfs_admin::cluster::stopping::OkToStop;
use dfs_command::{Code, Outcome, Table, output};
use dfs_common::Role;

use crate::calling::Query;

/// A machine is in hundreds of chains.
const ROWS_MAX: usize = 12;

pub(crate) fn show<R: Args>(arguments: &Query<R>, method: Method<R, OkToStop>) -> Outcome {
    let view = arguments.answer(method, |view| print(view, view.advice))?;
    Ok(if view.ok { Code::Ok } else { Code::Degraded })
}

fn print(view: &OkToStop, advice: &str) {
    if view.ok {
        return output::line("yes: every chain can be read and written without them");
    }
    if !view.effects.is_empty() {
        let mut table = Table::new(&["CHAIN", "LEFT IN SYNC", "CONSEQUENCE"]);
        for effect in view.effects.iter().take(ROWS_MAX) {
            table.row([
                effect.chain.to_string(),
                effect.left.to_string(),
                effect.consequence.to_owned(),
            ]);
        }
        table.print();
        if let Some(more @ 1..) = view.effects.len().checked_sub(ROWS_MAX) {
            output::line(&format!("and {more} more chains; -o json has them all"));
        }
    }
    for role in &view.groups {
        let kind = if *role == Role::Meta { "metadata" } else { "key" };
        output::line(&format!("the {kind} servers would have no majority"));
    }
    output::line(&format!("no: {advice}"));
}
