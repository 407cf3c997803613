//! Arranges the spans of one request as a tree. Pure. The spans come from other processes, so some
//! may be missing, and their parents may form a circle.

use std::collections::{BTreeMap, BTreeSet};

use dfs_common::SpanId;
use dfs_common::wire::observe::{Span, SpanKind};
use schemars::JsonSchema;
use serde::Serialize;

use super::sources::SourcedSpan;

const DEPTH_MAX: usize = 24;

/// One span, in the order in which a tree is read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Hop {
    pub depth: usize,
    pub node: String,
    pub what: String,
    /// After the beginning of the request, by the clock of its own machine.
    pub start_ns: i64,
    pub took_ns: u64,
    /// The part of that which the hops within it do not explain.
    pub own_ns: u64,
    pub error: Option<String>,
    /// How many alike hops it stands for. Its times are those of the first one.
    pub count: usize,
}

fn what(span: &Span) -> String {
    match (span.kind, span.about.peer, span.about.chain) {
        (SpanKind::Call, Some(peer), _) => format!("call to {peer}"),
        (_, _, Some(chain)) => format!("{} in chain {chain}", span.name),
        _ => span.name.clone(),
    }
}

/// For how long at least one of these spans was in progress.
fn covered_ns(spans: &[&SourcedSpan]) -> u64 {
    let (mut covered, mut reached) = (0, i128::MIN);
    for (_, span) in spans {
        let start = i128::from(span.start.nanos);
        let end = start + i128::from(span.took_ns);
        covered += (end - start.max(reached)).max(0);
        reached = reached.max(end);
    }
    u64::try_from(covered).unwrap_or(u64::MAX)
}

pub(crate) fn hops(root: &SourcedSpan, all: &[SourcedSpan]) -> Vec<Hop> {
    let mut children: BTreeMap<SpanId, Vec<&SourcedSpan>> = BTreeMap::new();
    for located in all.iter().filter(|(_, span)| span.trace == root.1.trace) {
        children.entry(located.1.parent).or_default().push(located);
    }
    for spans in children.values_mut() {
        spans.sort_by_key(|(_, span)| span.start);
    }
    subtree(root, (root.1.start.nanos, 0), &children, &mut BTreeSet::new())
}

/// The hop with the most time of its own, among those that the request has waited for. A step that
/// outlasts its parent in the same process went on in the background, such as the write to the last
/// member of a chain. A server's step may outlast a call that was given up, and then explains it.
pub(crate) fn slowest_awaited(hops: &[Hop]) -> Option<&Hop> {
    let mut path: Vec<&Hop> = Vec::new();
    let awaited = hops.iter().filter(|hop| {
        path.truncate(hop.depth);
        path.push(hop);
        path.is_sorted_by(|outer, inner| outer.node != inner.node || inner.took_ns <= outer.took_ns)
    });
    awaited.max_by_key(|hop| hop.own_ns)
}

fn subtree(
    (node, span): &SourcedSpan,
    (begun, depth): (i64, usize),
    children: &BTreeMap<SpanId, Vec<&SourcedSpan>>,
    seen: &mut BTreeSet<SpanId>,
) -> Vec<Hop> {
    let within = children
        .get(&span.id)
        .filter(|_| depth < DEPTH_MAX && seen.insert(span.id));
    let within = within.map_or(&[][..], Vec::as_slice);
    let error = span.error.as_ref().map(|(code, detail)| match detail.as_str() {
        "" => format!("{code:?}"),
        detail => format!("{code:?}: {detail}"),
    });
    let own = Hop {
        depth,
        node: node.clone(),
        what: what(span),
        start_ns: span.start.nanos.saturating_sub(begun),
        took_ns: span.took_ns,
        own_ns: span.took_ns.saturating_sub(covered_ns(within)),
        error,
        count: 1,
    };
    // A request may be tried hundreds of times with the same result.
    let shape = |hops: &[Hop]| -> Vec<_> {
        let code = |hop: &Hop| hop.error.as_ref()?.split(':').next().map(str::to_owned);
        hops.iter()
            .map(|hop| (hop.node.clone(), hop.what.clone(), code(hop)))
            .collect()
    };
    let mut below: Vec<Vec<Hop>> = Vec::new();
    for child in within {
        let next = subtree(child, (begun, depth + 1), children, seen);
        let has_failed = next.iter().any(|hop| hop.error.is_some());
        match below
            .iter_mut()
            .find(|earlier| has_failed && shape(earlier) == shape(&next))
        {
            Some(earlier) => earlier[0].count += 1,
            None => below.push(next),
        }
    }
    [own].into_iter().chain(below.into_iter().flatten()).collect()
}

#[cfg(test)]
mod tests {
    use dfs_common::wire::observe::About;
    use dfs_common::{ErrorCode, Timestamp, TraceId};

    use super::*;

    fn span(id: u64, parent: u64, (start, took_ns): (i64, u64), error: Option<ErrorCode>) -> SourcedSpan {
        let span = Span {
            number: id,
            trace: TraceId([1; 16]),
            id: SpanId(id),
            parent: SpanId(parent),
            kind: SpanKind::Step,
            name: "step".to_owned(),
            start: Timestamp::from_nanos(start),
            took_ns,
            about: About::default(),
            error: error.map(|code| (code, format!("attempt {id}"))),
        };
        ("node".to_owned(), span)
    }

    #[test]
    fn parallel_hops_count_once_retries_are_folded_and_a_circle_ends() {
        let late = Some(ErrorCode::Timeout);
        let all = [
            span(1, 4, (0, 100), None),
            span(2, 1, (10, 30), late),
            span(3, 1, (20, 30), late),
            span(4, 1, (90, 5), None),
        ];
        let found: Vec<_> = hops(&all[0], &all)
            .iter()
            .map(|hop| (hop.depth, hop.own_ns, hop.count))
            .collect();
        assert_eq!(found, [(0, 55, 1), (1, 30, 2), (1, 0, 1), (2, 100, 1)]);
    }

    #[test]
    fn work_in_the_background_is_not_the_cause() {
        let on = |node: &str, (_, span): SourcedSpan| (node.to_owned(), span);
        let slowest = |all: &[SourcedSpan]| slowest_awaited(&hops(&all[0], all)).map(|hop| hop.took_ns);
        let mut all = vec![
            span(1, 0, (0, 100), None),
            span(2, 1, (0, 70), None),
            span(3, 1, (70, 30), None),
            on("head", span(4, 3, (75, 20), None)),
            on("head", span(5, 4, (80, 900), None)),
            on("tail", span(6, 5, (85, 800), None)),
        ];
        assert_eq!(slowest(&all), Some(70));
        all[3].1.took_ns = 950;
        assert_eq!(slowest(&all), Some(800), "the call was given up");
    }
}
