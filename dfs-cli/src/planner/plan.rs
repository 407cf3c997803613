//! `dfs plan`: replicas, scheme and quorum for each class of failures.

use dfs_admin::planner::advice;
use dfs_admin::planner::check::GoalArgs;
use dfs_command::{Outcome, Table, output};
use dfs_planner::{Availability, Deployment, FailureClass};
use serde::Serialize;

use super::{check, file};
use crate::args::planner::{PlanArgs, PlanVerb};
use crate::columns::Columns;
use crate::planner::text::{WIDTH, add_row, names, print_wrapped};

/// What `-o json` prints. The names are an interface.
#[derive(Debug, Serialize)]
struct View {
    target_percent: f64,
    node_percent: f64,
    classes: Vec<ClassView>,
    notes: Vec<String>,
}

#[derive(Debug, Serialize)]
struct ClassView {
    failure: FailureClass,
    /// The nodes of the topology file that fail like this.
    nodes: Vec<String>,
    scheme: &'static str,
    rule: String,
    /// For one failure, and for the target if that needs more.
    deployments: Vec<DeploymentView>,
}

#[derive(Debug, Serialize)]
struct DeploymentView {
    #[serde(flatten)]
    deployment: Deployment,
    meets_target: bool,
    #[serde(rename = "percent", serialize_with = "as_percent")]
    up: Availability,
    #[serde(rename = "percent_with_one_repair_at_a_time", serialize_with = "as_percent")]
    with_one_crew: Availability,
    #[serde(rename = "percent_in_one_rack", serialize_with = "as_percent")]
    in_one_rack: Availability,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde calls it")]
fn as_percent<S: serde::Serializer>(up: &Availability, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(up.percent())
}

pub(crate) fn run(arguments: &PlanArgs) -> Outcome {
    if let Some(PlanVerb::Check(it)) = &arguments.verb {
        return check::run(it);
    }
    if let Some(PlanVerb::Demo { data, output }) = &arguments.verb {
        return dfs_setup::dev::demonstrate(data, *output);
    }
    let subjects = match &arguments.topology {
        Some(path) => file::read(path)?.subjects(),
        None => Vec::new(),
    };
    let goal = &arguments.goal;
    let classes = FailureClass::ALL.map(|failure| {
        let nodes = subjects.iter().filter(|node| node.failure == failure);
        class(goal, failure, nodes.map(|node| node.name.clone()).collect())
    });
    let view = View {
        target_percent: goal.target.percent(),
        node_percent: goal.node().node().percent(),
        notes: notes(goal, &classes),
        classes: classes.into(),
    };
    output::print(arguments.output, &view, || print(&view, goal))
}

fn class(goal: &GoalArgs, failure: FailureClass, nodes: Vec<String>) -> ClassView {
    let repair = goal.node();
    let mut deployments = vec![Deployment::new(failure, 1)];
    let enough = Deployment::for_target(failure, repair.node(), goal.target);
    deployments.extend(enough.filter(|enough| enough.tolerated > 1));
    let view = |deployment: Deployment| DeploymentView {
        deployment,
        meets_target: deployment.availability(repair.node()).meets(goal.target),
        up: deployment.availability(repair.node()),
        with_one_crew: deployment.with_one_crew(repair),
        in_one_rack: deployment.in_one_rack(repair.node(), goal.beta),
    };
    ClassView {
        failure,
        nodes,
        scheme: failure.scheme(),
        rule: advice::rule(failure),
        deployments: deployments.into_iter().map(view).collect(),
    }
}

fn notes(goal: &GoalArgs, classes: &[ClassView]) -> Vec<String> {
    let mut notes = Vec::new();
    let node = goal.node().node();
    if node.to_string() == "99 %" {
        notes.push(
            "3 of 4 (99.9408 %) is below 2 of 3 (99.9702 %): both survive one failure, but more nodes can fail."
                .to_owned(),
        );
    }
    let missed = classes
        .iter()
        .filter(|class| class.deployments.iter().all(|view| !view.meets_target));
    let missed: Vec<_> = missed.map(|class| class.failure.to_string()).collect();
    if !missed.is_empty() {
        notes.push(format!(
            "{}: even replicas that tolerate ten failures at once miss the target. Repair nodes faster, or use nodes \
             that fail less often.",
            missed.join(", ")
        ));
    }
    notes
}

fn print(view: &View, goal: &GoalArgs) {
    let allowed = goal
        .target
        .down_a_year()
        .map_or("no time".to_owned(), |time| time.to_string());
    output::line(&format!("Target {}: down at most {allowed} a year.", goal.target));
    output::document(&format!(
        "Assumed of each node: {} until it fails, {} until it is back, so up {} of the time.\n",
        goal.mttf,
        goal.mttr,
        goal.node().node()
    ));
    print_rules(&view.classes);
    output::line("");
    print_availability(&view.classes, goal);
    for note in &view.notes {
        print_wrapped(note);
    }
}

fn print_rules(classes: &[ClassView]) {
    let has_names = classes.iter().any(|class| !class.nodes.is_empty());
    let (head, nodes_width) = if has_names {
        (&["FAILURE", "SCHEME", "REPLICAS", "QUORUM", "RULE", "NODES"][..], 16)
    } else {
        (&["FAILURE", "SCHEME", "REPLICAS", "QUORUM", "RULE"][..], 0)
    };
    let mut table = Table::new(head);
    for class in classes {
        let one = class.deployments[0].deployment;
        add_row(
            &mut table,
            &[
                (&class.failure.to_string(), 9),
                (class.scheme, 11),
                (&one.replicas.to_string(), 8),
                (&one.quorum.to_string(), 6),
                (&class.rule, WIDTH - 9 - 11 - 8 - 6 - nodes_width - 10),
                (&names(&class.nodes), nodes_width),
            ],
        );
    }
    table.print();
}

fn print_availability(classes: &[ClassView], goal: &GoalArgs) {
    let rack = format!("ALL IN ONE RACK (BETA {})", goal.beta);
    let needed = |it: &DeploymentView| format!("{} of {}", it.deployment.quorum, it.deployment.replicas);
    let up = |it: &DeploymentView| format!("{}{}", it.up, if it.meets_target { " *" } else { "" });
    Columns::of(classes.iter().flat_map(|class| &class.deployments))
        .column("FAILURE", |it| it.deployment.failure)
        .column("NEEDED", needed)
        .column("UP", up)
        .column("DOWN A YEAR", |it| check::downtime(it.up))
        .column("REPAIRED ONE BY ONE", |it| it.with_one_crew)
        .column(&rack, |it| it.in_one_rack)
        .print();
    output::line("* meets the target, if nodes fail independently of each other");
}
