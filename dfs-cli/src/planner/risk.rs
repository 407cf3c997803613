//! `dfs risk`: which node is most likely to bring the system down, and what would stop.

use dfs_admin::Admin;
use dfs_admin::planner::risk::{About, NodeRisk, RiskRequest, RiskView, of_file};
use dfs_command::{Code, Outcome, Table, output};
use dfs_planner::EXAMPLE;
use dfs_planner::live::LoadSource;

use crate::args::planner::RiskArgs;
use crate::calling;
use crate::planner::text::{WIDTH, add_row, print_wrapped};
use crate::planner::{advice, file, losses};

pub(crate) fn run(arguments: &RiskArgs) -> Outcome {
    if arguments.example {
        output::document(EXAMPLE.trim_end());
        return Ok(Code::Ok);
    }
    let cpu = arguments.cpu.clone();
    let view = match &arguments.topology {
        Some(path) => of_file(&file::read(path)?),
        None => calling::call(&arguments.show.cluster, Admin::risk, &RiskRequest { cpu })?,
    };
    output::print(arguments.show.output, &view, || print(&view))
}

fn print(view: &RiskView) {
    let mut table = Table::new(&[
        "RANK",
        "NODE",
        "RISK",
        "LEVEL",
        "FAILURE",
        "LOAD",
        "CRITICALITY",
        "REDUNDANCY",
        view.words.about,
    ]);
    let longest = view
        .nodes
        .iter()
        .map(|view| view.node.subject.name.chars().count())
        .max();
    let name = longest.unwrap_or(0).max(4);
    // The widths of the columns before the last, and the gaps between them.
    let fixed = 4 + name + 6 + 8 + 9 + 8 + 11 + 10 + 8 * 2;
    for NodeRisk { node, about } in &view.nodes {
        let subject = &node.subject;
        let (load_source, about) = match about {
            About::InFile { services } => (LoadSource::Measured, services),
            About::Live { load_source, signs } => (*load_source, signs),
        };
        let question = if load_source == LoadSource::Assumed { " ?" } else { "" };
        let load = format!("{}{question}", subject.cpu_load);
        add_row(
            &mut table,
            &[
                (&node.rank.to_string(), 4),
                (&subject.name, name),
                (&format!("{:.3}", node.risk), 6),
                (node.level.as_str(), 8),
                (&subject.failure.to_string(), 9),
                (&load, 8),
                (&format!("{:.2}", subject.criticality), 11),
                (&subject.redundancy.to_string(), 10),
                (&about.join(", "), WIDTH.saturating_sub(fixed).max(12)),
            ],
        );
    }
    table.print();
    for note in &view.notes {
        print_wrapped(note);
    }
    if !view.stopped.is_empty() {
        let stopped = losses::describe(&view.stopped, view.chains);
        output::paragraph(&format!("Stopped already: {stopped}"));
    }
    output::line("");
    losses::print(&view.losses, view.words.rack, view.chains);
    output::line("");
    advice::print(&view.advice);
}
