//! `dfs conflicts`: lists and resolves conflicts between two versions of a file.
//!
//! Listing needs no keys and uses the admin connection. Resolving reads and writes files, so it
//! needs a client of its own.

mod merge;
mod resolve;
mod view;

use dfs_admin::admin::Admin;
use dfs_admin::table::Method;
use dfs_command::{Format, Outcome, output};

use crate::args::conflicts::{ConflictsVerb, JsonQuery};

pub(crate) fn run(verb: &ConflictsVerb) -> Outcome {
    match verb {
        ConflictsVerb::List(it) => print(it, Admin::conflicts_list, |all| view::list_lines(all)),
        ConflictsVerb::Show(it) => print(it, Admin::conflicts_show, view::show_lines),
        ConflictsVerb::Resolve(arguments) => resolve::run(arguments),
    }
}

fn print<R: clap::Args, A: serde::Serialize>(
    it: &JsonQuery<R>,
    method: Method<R, A>,
    lines: fn(&A) -> Vec<String>,
) -> Outcome {
    let answer = crate::calling::call(&it.query.show.cluster, method, &it.query.request)?;
    let format = if it.json { Format::Json } else { it.query.show.output };
    output::print(format, &answer, || {
        for line in lines(&answer) {
            output::line(&line);
        }
    })
}
