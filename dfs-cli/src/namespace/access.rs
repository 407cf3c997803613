//! `dfs acl`: access lists of files and directories.

use std::path::Path;

use dfs_admin::namespace::access::AclView;
use dfs_admin::{Admin, CLUSTER_PREFIX};
use dfs_command::{ClusterArgs, Code, Outcome, output};

use crate::args::access::AclVerb;
use crate::calling;

pub(crate) fn run(verb: &AclVerb) -> Outcome {
    match verb {
        AclVerb::Get(it) => it.print(Admin::acl_get, print),
        AclVerb::Set(it) => calling::send(&cluster_of(&it.request.path, &it.cluster), Admin::acl_set, &it.request),
        AclVerb::Remove(it) => calling::send(
            &cluster_of(&it.request.path, &it.cluster),
            Admin::acl_remove,
            &it.request,
        ),
        AclVerb::Explain(it) => it.print(Admin::acl_explain, |view| {
            output::line(&format!("{} may {} {}: {}", view.user, view.verbs, view.path, view.why));
        }),
        AclVerb::Check(it) => {
            let verdict = it.answer(Admin::acl_check, |it| {
                output::line(if it.granted { "granted" } else { "not granted" });
            })?;
            Ok(if verdict.granted { Code::Ok } else { Code::Failed })
        }
    }
}

/// A list on a mount is changed through that mount, whatever `DFS_CLUSTER` says.
fn cluster_of(path: &Path, given: &ClusterArgs) -> ClusterArgs {
    let cluster = given.cluster.clone().filter(|_| path.starts_with(CLUSTER_PREFIX));
    ClusterArgs { cluster }
}

fn print(view: &AclView) {
    if view.entries.is_empty() && view.grants.is_empty() {
        output::line(&format!("{}: no access list; permission bits alone decide", view.path));
        return;
    }
    for entry in &view.entries {
        output::line(entry);
    }
    for grant in &view.grants {
        output::line(&format!("grant {grant}"));
    }
}
