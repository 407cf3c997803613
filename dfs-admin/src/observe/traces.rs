//! Slow and failed requests, and who calls whom.

use std::collections::BTreeMap;

use dfs_command::{Outcome, output};
use dfs_common::wire::observe::{SpanKind, is_routine};
use schemars::JsonSchema;
use serde::Serialize;

use super::sources::{SourcedSpan, Sources};
use super::why::is_notable;
use crate::admin::Admin;
use crate::messages::Empty;

const LISTED_MAX: usize = 100;

#[derive(Debug, Serialize, JsonSchema)]
pub struct TraceView {
    pub time: String,
    pub mount: String,
    pub operation: String,
    pub took_ns: u64,
    pub error: Option<String>,
    pub trace: String,
}

#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Edge {
    pub from: String,
    pub to: String,
    pub spans: u64,
    pub errors: u64,
    pub mean_ns: u64,
}

pub(crate) async fn graph(admin: &Admin, _: &Empty) -> Outcome<Vec<Edge>> {
    Ok(edges(&all_spans(admin).await?))
}

async fn all_spans(admin: &Admin) -> Outcome<Vec<SourcedSpan>> {
    let mut sources = Sources::find(admin).await?;
    let all = sources.spans(None).await;
    sources.name_silent();

    Ok(all)
}

pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<TraceView>> {
    let mut all = all_spans(admin).await?;
    all.retain(|(_, span)| span.kind == SpanKind::Request && is_notable(span));
    all.sort_by_key(|(_, span)| span.start);
    let newest = all
        .drain(all.len().saturating_sub(LISTED_MAX)..)
        .map(|(mount, span)| TraceView {
            time: output::utc(span.start),
            mount: output::harmless(&mount),
            operation: output::harmless(&span.name),
            took_ns: span.took_ns,
            error: span.error.map(|(code, _)| format!("{code:?}")),
            trace: span.trace.to_string(),
        });
    Ok(newest.collect())
}

fn edges(all: &[SourcedSpan]) -> Vec<Edge> {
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
