//! `dfs trace`.

use std::collections::BTreeMap;
use std::ffi::OsString;

use anyhow::Context;
use dfs_common::wire::observe::{Question, SpanKind, is_routine};
use dfs_common::{SpanId, Trace};
use serde::Serialize;

use super::sources::{Located, Sources, local_mounts};
use super::why::{is_notable, nanoseconds};
use crate::args::{ClusterArgs, ShowArgs, TraceVerb};
use crate::failure::{Code, Failure, Outcome};
use crate::mount_work::local;
use crate::output::{self, Table};
use crate::system::runtime::block_on;

const LISTED_MAX: usize = 100;

#[derive(Debug, Serialize)]
struct Listed {
    time: String,
    mount: String,
    operation: String,
    took_ns: u64,
    error: Option<String>,
    trace: String,
}

#[derive(Debug, Default, Serialize)]
struct Edge {
    from: String,
    to: String,
    spans: u64,
    errors: u64,
    mean_ns: u64,
}

pub(crate) fn run(verb: &TraceVerb) -> Outcome {
    match verb {
        TraceVerb::List(show) => list(show),
        TraceVerb::Graph { dot, show } => {
            let edges = edges(&block_on(all_spans(&show.cluster))?);
            output::print(show.output, &edges, || {
                if *dot { print_dot(&edges) } else { print_edges(&edges) }
            })
        }
        TraceVerb::Run { command, cluster } => block_on(follow(command, cluster)),
    }
}

async fn all_spans(cluster: &ClusterArgs) -> Outcome<Vec<Located>> {
    let mut sources = Sources::find(cluster).await?;
    let all = sources.spans(None).await;
    sources.name_silent();
    sources.close().await;
    Ok(all)
}

fn list(show: &ShowArgs) -> Outcome {
    let mut all = block_on(all_spans(&show.cluster))?;
    all.retain(|(_, span)| span.kind == SpanKind::Request && is_notable(span));
    all.sort_by_key(|(_, span)| span.start);
    let newest = all
        .drain(all.len().saturating_sub(LISTED_MAX)..)
        .map(|(mount, span)| Listed {
            time: output::utc(span.start),
            mount: output::harmless(&mount),
            operation: output::harmless(&span.name),
            took_ns: span.took_ns,
            error: span.error.map(|(code, _)| format!("{code:?}")),
            trace: span.trace.to_string(),
        });
    let listed: Vec<_> = newest.collect();
    output::print(show.output, &listed, || {
        let mut table = Table::new(&["TIME", "MOUNT", "OPERATION", "TOOK", "ERROR", "TRACE"]);
        for it in &listed {
            let error = it.error.as_deref().unwrap_or("-");
            table.row(
                [
                    &it.time,
                    &it.mount,
                    &it.operation,
                    &nanoseconds(it.took_ns),
                    error,
                    &it.trace,
                ]
                .map(str::to_owned),
            );
        }
        table.print();
    })
}

fn edges(all: &[Located]) -> Vec<Edge> {
    let mut edges: BTreeMap<(String, String), (Edge, u128)> = BTreeMap::new();
    for (node, span) in all.iter().filter(|(_, span)| span.kind == SpanKind::Serve) {
        let Some(peer) = span.about.peer else { continue };
        let (edge, took_ns) = edges.entry((peer.to_string(), output::harmless(node))).or_default();
        edge.spans += 1;
        edge.errors += u64::from(span.error.as_ref().is_some_and(|(code, _)| !is_routine(*code)));
        *took_ns += u128::from(span.took_ns);
    }
    let finish = |((from, to), (edge, took_ns)): (_, (Edge, u128))| Edge {
        from,
        to,
        mean_ns: (took_ns / u128::from(edge.spans)) as u64,
        ..edge
    };
    edges.into_iter().map(finish).collect()
}

fn print_edges(edges: &[Edge]) {
    let mut table = Table::new(&["FROM", "TO", "SPANS", "ERRORS", "MEAN"]);
    for it in edges {
        table.row([
            it.from.clone(),
            it.to.clone(),
            it.spans.to_string(),
            it.errors.to_string(),
            nanoseconds(it.mean_ns),
        ]);
    }
    table.print();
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
        match local::ask(pid, Question::Follow(trace)).await {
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
