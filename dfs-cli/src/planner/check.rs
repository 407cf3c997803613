//! `dfs plan check`: compares the running cluster with what the target needs.

use dfs_admin::Admin;
use dfs_admin::planner::check::{PlanRequest, PlanView};
use dfs_command::{Code, Outcome, Table, output};
use dfs_planner::{Availability, Share};

use crate::calling::Query;
use crate::planner::text::{WIDTH, add_row, print_wrapped};

pub(super) fn run(arguments: &Query<PlanRequest>) -> Outcome {
    let view = arguments.answer(Admin::plan_check, print)?;
    Ok(if view.changes.is_empty() {
        Code::Ok
    } else {
        Code::Degraded
    })
}

pub(super) fn downtime(up: Availability) -> String {
    up.down_a_year().map_or("never".to_owned(), |time| time.to_string())
}

fn print(view: &PlanView) {
    let goal = &view.goal;
    let [metadata, chain] = view.shown;
    let source = if view.refill_is_measured { " (measured now)" } else { "" };
    print_wrapped(&format!(
        "Assumed: a node runs {} until it fails, and is back after {}. A disk lasts {}. Copying the data of a storage \
         node takes {}{source}.",
        goal.nodes.mttf, goal.nodes.mttr, goal.disk_mttf, goal.refill
    ));
    output::line("");
    let mut table = Table::new(&["", "UP", "DOWN A YEAR"]);
    for (what, up) in [
        ("target", goal.target),
        ("metadata group", metadata),
        ("each chain", chain),
    ] {
        table.row([what.to_owned(), up.to_string(), downtime(up)]);
    }
    table.print();
    let sets = match view.copysets {
        1 => "one set".to_owned(),
        count => format!("{count} different sets"),
    };
    let data = format!(
        "Disks: {sets} of storage nodes can lose data together. If three nodes lose their disks at the same moment, \
         something is lost with a probability of {}; within a year, of {}.",
        chance(view.lost_with_three),
        chance(view.lost_in_a_year)
    );
    output::line("");
    print_wrapped(&data);
    output::line("");
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    crate::columns::Columns::of(&view.schemes)
        .column("CLASS", |it| &it.class)
        .column("SCHEME", |it| &it.scheme)
        .column("DISK A BYTE", |it| format!("{:.2}", it.disk_bytes_per_byte))
        .column("DISKS A PB", |it| {
            or_dash(it.disks_per_petabyte.map(|it| it.to_string()))
        })
        .column("CAPACITY", |it| or_dash(it.capacity_bytes.map(output::bytes)))
        .column("LOSS IN A YEAR", |it| {
            it.lost_in_a_year.map_or_else(|| "too few disks".to_owned(), chance)
        })
        .print();
    output::line("");
    if view.changes.is_empty() {
        output::line("Nothing to change: the cluster meets the target.");
        return;
    }
    let mut table = Table::new(&["FALLS SHORT", "WHAT TO CHANGE"]);
    for change in &view.changes {
        add_row(
            &mut table,
            &[(&change.why, WIDTH / 2 - 1), (&change.how, WIDTH / 2 - 1)],
        );
    }
    table.print();
}

/// `2.5 %`, or for rare things `1 in 20000`.
fn chance(probability: f64) -> String {
    match Share::try_from(probability) {
        Ok(share) if probability >= 1e-3 => share.to_string(),
        _ if probability >= 1e-9 => format!("1 in {:.0}", 1.0 / probability),
        _ => "less than 1 in a billion".to_owned(),
    }
}
