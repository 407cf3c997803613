//! `dfs class` and `dfs tier`.

use std::time::Duration;

use dfs_admin::tiering::rules::TieringView;
use dfs_admin::tiering::{PassView, service};
use dfs_admin::{Admin, Empty};
use dfs_command::{Code, Failure, Outcome, ShowArgs, on_signal, output};
use dfs_common::time::readable_seconds;

use crate::args::tiering::{ClassVerb, TierVerb};
use crate::calling;
use crate::columns::Columns;

pub(crate) fn class(verb: &ClassVerb) -> Outcome {
    let free = |bytes: Option<u64>| bytes.map_or_else(|| "too few disks".to_owned(), output::bytes);
    match verb {
        ClassVerb::Assign(it) => it.send(Admin::class_assign),
        ClassVerb::Release(it) => it.send(Admin::class_release),
        ClassVerb::List(show) => calling::list(show, Admin::class_list, |all| {
            Columns::of(all)
                .column("CLASS", |it| &it.class)
                .column("DISKS", |it| it.nodes.len())
                .column("MACHINES", |it| it.machines)
                .column("USED", |it| output::bytes(it.used_bytes))
                .column("TOTAL", |it| output::bytes(it.total_bytes))
                .column("FREE AS REPLICAS", |it| free(it.free_bytes))
                .column("ERASURE-CODED", |it| free(it.free_coded_bytes))
                .print();
        }),
    }
}

pub(crate) fn tier(verb: &TierVerb) -> Outcome {
    match verb {
        TierVerb::Add(it) => it.send(Admin::tier_add),
        TierVerb::Remove(it) => it.send(Admin::tier_remove),
        TierVerb::Limit(it) => it.send(Admin::tier_limit),
        TierVerb::Status(show) => calling::list(show, Admin::tier_status, print_status),
        TierVerb::List(show) => calling::list(show, Admin::tier_list, |all| {
            Columns::of(all)
                .if_empty("there are no tiering rules")
                .column("DIRECTORY", |it| &it.path)
                .column("AFTER", |it| {
                    readable_seconds(it.after_seconds.try_into().unwrap_or(u32::MAX))
                })
                .column("CLASS", |it| &it.class)
                .column("SCHEME", |it| &it.scheme)
                .print();
        }),
        TierVerb::Move(it) => pass(&it.show, async |admin| admin.tier_move(&it.request).await),
        TierVerb::Apply(show) => pass(show, async |admin| admin.tier_apply(&Empty {}).await),
        TierVerb::Run(it) => calling::with_admin(&it.cluster, async |admin| {
            let (stop, every) = (on_signal()?, Duration::from_secs(it.every.into()));
            stop.run_until_cancelled(service::run(admin, dfs_net::machine::host_name(), every))
                .await
                .transpose()?;
            Ok(Code::Ok)
        }),
    }
}

/// Ctrl-C ends its session. One that only falls silent would delay other moves.
fn pass(show: &ShowArgs, work: impl AsyncFnOnce(&Admin) -> Outcome<PassView>) -> Outcome {
    calling::with_admin(&show.cluster, async |admin| {
        let stopped = || Failure::new("stopped; the files that were not moved yet stay where they were");
        let pass = on_signal()?
            .run_until_cancelled(work(admin))
            .await
            .ok_or_else(stopped)??;
        output::print(show.output, &pass, || print_pass(&pass))?;
        verdict(&pass)
    })
}

fn verdict(pass: &PassView) -> Outcome {
    match pass.busy_files + pass.failed_files {
        0 => Ok(Code::Ok),
        1 => Err(Failure::new("one file stays where it was; repeat the command for it")),
        left => Err(Failure::new(format!(
            "{left} files stay where they were; repeat the command for them"
        ))),
    }
}

fn summary(pass: &PassView) -> String {
    format!(
        "{} of {} files moved ({}), {} busy, {} failed",
        pass.moved_files,
        pass.examined_files,
        output::bytes(pass.moved_bytes),
        pass.busy_files,
        pass.failed_files
    )
}

fn print_pass(pass: &PassView) {
    pass.problems.iter().for_each(|problem| output::line(problem));
    output::line(&summary(pass));
}

fn print_status(view: &TieringView) {
    let limit = view
        .limit_bytes_per_second
        .map(|bytes| format!("{} a second", output::bytes(bytes)));
    let mut fields = vec![
        ("rules", view.rules.to_string()),
        ("limit", limit.unwrap_or_else(|| "none".to_owned())),
        (
            "mover",
            view.mover
                .clone()
                .unwrap_or_else(|| "none runs; start one on a host: dfs tier run".to_owned()),
        ),
    ];
    fields.extend(view.running.as_ref().map(|pass| ("this pass", summary(pass))));
    let last = view.last.as_ref().zip(view.last_ended.as_ref());
    fields.extend(last.map(|(pass, ended)| ("last pass", format!("{}; ended {ended}", summary(pass)))));
    let mut problems = view.running.iter().chain(&view.last).flat_map(|pass| &pass.problems);
    fields.extend(problems.next().map(|problem| ("last error", problem.clone())));
    output::fields(fields);
}
