//! `dfs trace`.

use std::ffi::OsString;

use anyhow::Context;
use dfs_admin::observe::traces::Edge;
use dfs_admin::observe::why::nanoseconds;
use dfs_admin::{Admin, Empty};
use dfs_command::{ClusterArgs, Code, Failure, Outcome, ShowArgs, block_on, mount_socket, output};
use dfs_common::wire::observe::Question;
use dfs_common::{SpanId, Trace};
use dfs_daemon::running::local_mounts;

use crate::args::traces::TraceVerb;
use crate::calling;
use crate::columns::Columns;

pub(crate) fn run(verb: &TraceVerb) -> Outcome {
    match verb {
        TraceVerb::List(show) => list(show),
        TraceVerb::Graph { dot, show } => {
            let edges = calling::call_as(&calling::observer(&show.cluster), Admin::trace_graph, &Empty {})?;
            output::print(show.output, &edges, || {
                if *dot { print_dot(&edges) } else { print_edges(&edges) }
            })
        }
        TraceVerb::Run { command, cluster } => block_on(follow(command, cluster)),
    }
}

fn print_edges(edges: &[Edge]) {
    Columns::of(edges)
        .column("FROM", |it| &it.from)
        .column("TO", |it| &it.to)
        .column("SPANS", |it| it.spans)
        .column("ERRORS", |it| it.errors)
        .column("MEAN", |it| nanoseconds(it.mean_ns))
        .print();
    output::line("Slow and failed requests are all kept, and others only as a sample, so these are no rates.");
}

fn print_dot(edges: &[Edge]) {
    output::line("digraph dfs {");
    for Edge { from, to, spans, .. } in edges {
        output::line(&format!("  {from:?} -> {to:?} [label={spans}];"));
    }
    output::line("}");
}

async fn follow(command: &[OsString], cluster: &ClusterArgs) -> Outcome {
    let given = std::env::var("TRACEPARENT").ok().filter(|text| !text.is_empty());
    let outer = given
        .map(|text| text.parse::<Trace>().context("TRACEPARENT"))
        .transpose()?;
    let new = || Trace {
        span: SpanId(dfs_tasks::trace::process().max(1)),
        ..dfs_tasks::trace::draw()
    };
    let trace = Trace {
        sampled: true,
        ..outer.unwrap_or_else(new)
    };
    let mut following = Vec::new();
    for (pid, label) in local_mounts(cluster) {
        match mount_socket::ask(pid, Question::Follow(trace)).await {
            Ok((_, stream)) => following.push(stream),
            Err(error) => output::complain(&format!(
                "{label} is not traced; only root and its owner may do that: {error}"
            )),
        }
    }
    let ([program, arguments @ ..], false) = (command, following.is_empty()) else {
        return Err(Failure::new("no mount on this machine can be traced"));
    };
    let mut child = tokio::process::Command::new(program);
    let status = child
        .args(arguments)
        .env("TRACEPARENT", trace.to_string())
        .status()
        .await;
    let status = status.with_context(|| program.display().to_string())?;
    output::complain(&format!("to see its failed or slowest request: dfs why {}", trace.id));
    Ok(if status.success() { Code::Ok } else { Code::Failed })
}

fn list(show: &ShowArgs) -> Outcome {
    let listed = calling::call_as(&calling::observer(&show.cluster), Admin::trace_list, &Empty {})?;
    output::print(show.output, &listed, || {
        Columns::of(&listed)
            .column("TIME", |it| &it.time)
            .column("MOUNT", |it| &it.mount)
            .column("OPERATION", |it| &it.operation)
            .column("TOOK", |it| nanoseconds(it.took_ns))
            .optional("ERROR", |it| it.error.as_ref())
            .column("TRACE", |it| &it.trace)
            .print();
    })
}
