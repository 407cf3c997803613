//! Explains one request.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use dfs_command::{Failure, Outcome, output};
use dfs_common::wire::observe::{SLOW_MS, Span, SpanKind, is_routine};
use dfs_common::{ErrorCode, InodeId, TraceId};
use schemars::JsonSchema;
use serde::Serialize;

use super::sources::{SourcedSpan, Sources};
use super::tree::{Hop, hops, slowest_awaited};
use crate::admin::Admin;
use crate::paths::place::Place;
use crate::paths::target::Target;

/// A mount or a cluster that has just failed may not answer at all.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Debug, Serialize, JsonSchema)]
pub struct WhyView {
    pub trace: String,
    pub time: String,
    pub mount: String,
    pub operation: String,
    pub inode: Option<u64>,
    /// From the root of the cluster. For an operation on a name, its directory.
    pub path: Option<String>,
    pub uid: Option<u32>,
    pub took_ns: u64,
    /// `None`: it has succeeded.
    pub error: Option<String>,
    pub errno: Option<i32>,
    pub cause: String,
    pub next: &'static str,
    pub hops: Vec<Hop>,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Processes keep their last few thousand slow and failed requests in memory. What the kernel \
    refuses by itself, such as an open against a host's permission bits, never reaches dfs."
)]
pub struct WhyRequest {
    /// A trace, as logs and `dfs trace list` show it, or a path
    #[arg(
        value_name = "ID|PATH",
        required_unless_present = "last_error",
        conflicts_with = "last_error"
    )]
    pub what: Option<PathBuf>,
    /// The last request that failed, apart from errors such as "no such file"
    #[arg(long)]
    pub last_error: bool,
}

pub(crate) fn is_notable(span: &Span) -> bool {
    has_failed(span) || span.took_ns >= SLOW_MS * 1_000_000
}

fn has_failed(span: &Span) -> bool {
    span.error.as_ref().is_some_and(|(code, _)| !is_routine(*code))
}

pub(crate) async fn why(admin: &Admin, arguments: &WhyRequest) -> Outcome<WhyView> {
    let id: Option<TraceId> = arguments.what.as_ref().and_then(|what| what.to_str()?.parse().ok());
    let path = arguments.what.as_deref().filter(|_| id.is_none());
    let path = path.map(|path| Target::new(admin, path, Place::unseen)).transpose()?;
    let mut sources = Sources::find(admin).await?;
    // First, because looking at the path makes requests too.
    let all = sources.spans(id).await;
    let requests = all.iter().filter(|(_, span)| span.kind == SpanKind::Request);
    let ended = |(_, span): &&SourcedSpan| span.start.nanos.saturating_add_unsigned(span.took_ns);
    let root = match (id, path) {
        (Some(_), _) => requests.max_by_key(|(_, span)| (has_failed(span), span.took_ns)),
        (None, Some(path)) => {
            let (inode, directory) = inodes(&path).await?;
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
                "no such request is remembered: it is too old, was neither slow nor failed, or the kernel has refused it by itself").because(ErrorCode::NotFound));
    };
    Ok(view(
        root,
        hops(root, &all),
        path_of(&sources, root.1.about.inode).await,
    ))
}

/// The inode at the path if there is one, and that of its directory.
async fn inodes(target: &Target<'_>) -> Outcome<(Option<InodeId>, Option<InodeId>)> {
    let path = target.path.clone();
    if target.mount.is_none() {
        let above = target.parent().unwrap_or_else(|| target.clone());
        return Ok((target.inode().await.ok(), above.inode().await.ok()));
    }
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

fn view((mount, span): &SourcedSpan, hops: Vec<Hop>, path: Option<String>) -> WhyView {
    let (cause, next) = match &span.error {
        Some((code, detail)) if detail.is_empty() => (
            std::io::Error::from_raw_os_error(code.errno()).to_string(),
            dfs_health::advice(*code),
        ),
        Some((code, detail)) => (detail.clone(), dfs_health::advice(*code)),
        None => slowest(&hops),
    };
    WhyView {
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
    let Some(hop) = slowest_awaited(hops) else {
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

pub fn nanoseconds(ns: u64) -> String {
    output::duration(ns as f64 / 1e3)
}
