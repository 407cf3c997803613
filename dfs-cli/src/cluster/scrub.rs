//! `dfs scrub`: starts scrub rounds on storage nodes, and shows the damage that they find.

use dfs_admin::Admin;
use dfs_admin::cluster::scrub::ScrubView;
use dfs_command::{Code, Outcome, Table, output};

use crate::args::scrub::ScrubVerb;
use crate::columns::Columns;

pub(crate) fn run(verb: &ScrubVerb) -> Outcome {
    Ok(code(&match verb {
        ScrubVerb::Start(it) => it.answer(Admin::scrub_start, |all| print_status(all))?,
        ScrubVerb::Status(it) => it.answer(Admin::scrub_status, |all| print_status(all))?,
        ScrubVerb::Errors(it) => it.answer(Admin::scrub_errors, |all| print_errors(all))?,
    }))
}

fn code(views: &[ScrubView]) -> Code {
    let bad = views
        .iter()
        .any(|view| view.unreachable.is_some() || view.open > 0 || view.lost > 0);
    if bad { Code::Failed } else { Code::Ok }
}

fn print_status(views: &[ScrubView]) {
    let mut table = Table::new(&[
        "STORAGE", "STATE", "BEGAN", "CHECKED", "OF", "RATE", "ROUNDS", "FOUND", "MENDED", "OPEN", "LOST",
    ]);
    for view in views {
        if let Some(reason) = &view.unreachable {
            table.row([view.node.clone(), format!("does not answer: {reason}")]);
            continue;
        }
        table.row([
            view.node.clone(),
            if view.running { "running" } else { "idle" }.to_owned(),
            view.began.clone().unwrap_or_else(|| "never".into()),
            output::bytes(view.checked_bytes),
            output::bytes(view.total_bytes),
            format!("{}/s", output::bytes(view.rate_bytes)),
            view.rounds.to_string(),
            view.found.to_string(),
            view.mended.to_string(),
            view.open.to_string(),
            view.lost.to_string(),
        ]);
    }
    table.print();
}

fn print_errors(views: &[ScrubView]) {
    Columns::of(views.iter().flat_map(|view| &view.errors))
        .column("TIME", |it| &it.time)
        .column("STORAGE", |it| &it.node)
        .optional("CHAIN", |it| it.chain)
        .optional("CHUNK", |it| it.chunk.as_ref())
        .optional("INODE", |it| it.inode)
        .column("FOUND BY", |it| it.found_by)
        .column("OUTCOME", |it| &it.outcome)
        .column("WHAT", |it| &it.what)
        .print();
    if views.iter().any(|view| view.lost > 0) {
        output::line(
            "lost: write those blocks again, or restore or remove the file, which find -inum INODE finds. Then: \
             dfs scrub start --wait",
        );
    }
    for view in views {
        if let Some(reason) = &view.unreachable {
            output::line(&format!("{} does not answer: {reason}", view.node));
        }
    }
}
