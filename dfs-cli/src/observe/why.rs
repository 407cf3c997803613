//! `dfs why`: one screen that explains a request.

use dfs_admin::observe::why::{WhyRequest, WhyView, nanoseconds};
use dfs_admin::{Admin, CLUSTER_PREFIX, Place};
use dfs_command::{Outcome, Table, output};
use dfs_common::TraceId;

use crate::calling::{self, Query};

const HOPS_SHOWN: usize = 40;

pub(crate) fn run(Query { request, show }: &Query<WhyRequest>) -> Outcome {
    let path = request
        .what
        .as_deref()
        .filter(|it| !it.starts_with(CLUSTER_PREFIX) && it.to_string_lossy().parse::<TraceId>().is_err());
    let cluster = path.map_or_else(
        || Ok(show.cluster.clone()),
        |path| Place::unseen(path)?.cluster_arguments(&show.cluster),
    )?;
    let view = calling::call_as(&calling::observer(&cluster), Admin::why, request)?;
    output::print(show.output, &view, || print(&view))
}

fn print(view: &WhyView) {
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
