//! `dfs why`: one screen that explains a request.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dfs_common::wire::observe::{SLOW_MS, Span, SpanKind, is_routine};
use dfs_common::{InodeId, TraceId};
use serde::Serialize;

use super::sources::{Located, Sources};
use super::tree::{Hop, hops};
use crate::args::WhyArgs;
use crate::failure::{Failure, Outcome};
use crate::namespace::place::Place;
use crate::output::{self, Table};
use crate::system::runtime::block_on;

/// A mount or a cluster that has just failed may not answer at all.
const PATIENCE: Duration = Duration::from_secs(2);

const HOPS_SHOWN: usize = 40;

#[derive(Debug, Serialize)]
struct View {
    trace: String,
    time: String,
    mount: String,
    operation: String,
    inode: Option<u64>,
    /// From the root of the cluster. For an operation on a name, its directory.
    path: Option<String>,
    uid: Option<u32>,
    took_ns: u64,
    /// `None`: it has succeeded.
    error: Option<String>,
    errno: Option<i32>,
    cause: String,
    next: &'static str,
    hops: Vec<Hop>,
}

pub(super) fn is_notable(span: &Span) -> bool {
    has_failed(span) || span.took_ns >= SLOW_MS * 1_000_000
}

fn has_failed(span: &Span) -> bool {
    span.error.as_ref().is_some_and(|(code, _)| !is_routine(*code))
}

pub(crate) fn run(arguments: &WhyArgs) -> Outcome {
    let id: Option<TraceId> = arguments.what.as_ref().and_then(|what| what.to_str()?.parse().ok());
    let path = arguments.what.as_deref().filter(|_| id.is_none());
    let place = path.map(Place::unseen).transpose()?;
    let given = &arguments.show.cluster;
    let cluster = place
        .as_ref()
        .map_or_else(|| Ok(given.clone()), |place| place.cluster_arguments(given))?;
    let path = place.map(|place| place.path);
    block_on(async {
        let mut sources = Sources::find(&cluster).await?;
        // First, because looking at the path makes requests too.
        let all = sources.spans(id).await;
        let requests = all.iter().filter(|(_, span)| span.kind == SpanKind::Request);
        let ended = |(_, span): &&Located| span.start.nanos.saturating_add_unsigned(span.took_ns);
        let root = match (id, path) {
            (Some(_), _) => requests.max_by_key(|(_, span)| (has_failed(span), span.took_ns)),
            (None, Some(path)) => {
                let (inode, directory) = inodes(path).await?;
                // Lookups of other names in its directory fail all the time.
                let is_about = |span: &Span| match span.about.inode {
                    of if of == inode => is_notable(span) || span.error.is_some(),
                    of => of == directory && (has_failed(span) || (inode.is_none() && span.error.is_some())),
                };
                requests
                    .filter(|(_, span)| is_about(span))
                    .max_by_key(|it| (is_notable(&it.1), ended(it)))
            }
            (None, None) => requests.filter(|(_, span)| has_failed(span)).max_by_key(ended),
        };
        sources.name_silent();
        let Some(root) = root else {
            return Err(Failure::new(
                "no such request is remembered: it is too old, was neither slow nor failed, or the kernel has refused it by itself",
            ));
        };
        let view = view(root, hops(root, &all), path_of(&sources, root.1.about.inode).await);
        sources.close().await;
        output::print(arguments.show.output, &view, || print(&view))
    })
}

/// The inode at the path if there is one, and that of its directory.
async fn inodes(path: PathBuf) -> Outcome<(Option<InodeId>, Option<InodeId>)> {
    let (answer, answered) = tokio::sync::oneshot::channel();
    // Not a task of the runtime, which would wait for it at the end.
    std::thread::spawn(move || {
        let inode = |path: &Path| Some(InodeId(std::fs::symlink_metadata(path).ok()?.ino()));
        answer.send((inode(&path), path.parent().and_then(inode)))
    });
    let found = tokio::time::timeout(PATIENCE, answered).await.ok().and_then(Result::ok);
    found.ok_or_else(|| Failure::new("the mount does not answer about that path; try: dfs why --last-error"))
}

async fn path_of(sources: &Sources, inode: Option<InodeId>) -> Option<String> {
    let asked = sources.admin.as_ref()?.paths_of(vec![inode?]);
    let path = tokio::time::timeout(PATIENCE, asked).await.ok()?.ok()?.pop()??;
    Some(format!("/{}", String::from_utf8_lossy(&path).trim_start_matches('/')))
}

fn view((mount, span): &Located, hops: Vec<Hop>, path: Option<String>) -> View {
    let (cause, next) = match &span.error {
        Some((code, detail)) if detail.is_empty() => (
            std::io::Error::from_raw_os_error(code.errno()).to_string(),
            dfs_health::advice(*code),
        ),
        Some((code, detail)) => (detail.clone(), dfs_health::advice(*code)),
        None => slowest(&hops),
    };
    View {
        trace: span.trace.to_string(),
        time: output::utc(span.start),
        mount: mount.clone(),
        operation: span.name.clone(),
        inode: span.about.inode.map(InodeId::get),
        path,
        uid: span.about.uid,
        took_ns: span.took_ns,
        error: span.error.as_ref().map(|(code, _)| format!("{code:?}")),
        errno: span.error.as_ref().map(|(code, _)| code.errno()),
        cause,
        next,
        hops,
    }
}

/// Where most of the time went, and what to look at.
fn slowest(hops: &[Hop]) -> (String, &'static str) {
    let Some(hop) = hops.iter().max_by_key(|hop| hop.own_ns) else {
        return Default::default();
    };
    let next = match hop.what.as_str() {
        _ if hops[0].took_ns < SLOW_MS * 1_000_000 => "nothing; it was not slow",
        _ if hops.iter().any(|hop| hop.error.is_some()) => {
            "it had to be tried again; `dfs events --since 1h` shows what failed"
        }
        "disk sync" | "consensus" => {
            "look at that server's disk: `dfs health detail`, and dfs_disk_operation in its metrics"
        }
        "queue" | "apply" => "that server is busy; `dfs top` shows who causes the load",
        _ if hop.depth == 0 => {
            "it has waited in the mount, for other writes or for a lease; see `dfs top`, `dfs lease list PATH`"
        }
        _ => "see that server's log (`dfs logs --node NAME`), its load (`dfs top --by node`), and the network",
    };
    (
        format!("{} went to {} on {}", nanoseconds(hop.own_ns), hop.what, hop.node),
        next,
    )
}

pub(super) fn nanoseconds(ns: u64) -> String {
    output::duration(ns as f64 / 1e3)
}

fn print(view: &View) {
    let inode = view.inode.map_or_else(String::new, |inode| format!("inode {inode}"));
    let thing = view
        .path
        .as_ref()
        .map_or_else(|| inode.clone(), |path| format!("{path} ({inode})"));
    let who = view
        .uid
        .filter(|&uid| uid != u32::MAX)
        .map_or_else(String::new, |uid| format!(" by uid {uid}"));
    let took = nanoseconds(view.took_ns);
    let outcome = match view.errno {
        Some(errno) => format!("failed after {took}: {}", std::io::Error::from_raw_os_error(errno)),
        None => format!("took {took}"),
    };
    let fields = [
        (
            "request",
            format!("{} on {thing}{who}, at {} on {}", view.operation, view.time, view.mount),
        ),
        ("outcome", outcome),
        ("cause", view.cause.clone()),
        ("next step", view.next.to_owned()),
        ("trace", view.trace.clone()),
    ];
    output::fields(fields.map(|(name, text)| (name, output::harmless(&text))));
    let mut table = Table::new(&["AT", "TOOK", "WHERE", "WHAT"]);
    for hop in view.hops.iter().take(HOPS_SHOWN) {
        let times = if hop.count > 1 {
            format!(" ({} times)", hop.count)
        } else {
            String::new()
        };
        let error = hop
            .error
            .as_ref()
            .filter(|_| hop.depth > 0)
            .map_or_else(String::new, |error| format!(": {error}"));
        let what = format!("{}{}{times}{error}", "  ".repeat(hop.depth), hop.what);
        let node = if hop.node == view.mount { "mount" } else { &hop.node };
        table.row([
            nanoseconds(hop.start_ns.max(0).cast_unsigned()),
            nanoseconds(hop.took_ns),
            output::harmless(node),
            output::harmless(&what),
        ]);
    }
    output::line("");
    table.print();
    if view.hops.len() > HOPS_SHOWN {
        output::line(&format!("{} more hops are in -o json", view.hops.len() - HOPS_SHOWN));
    }
}
