//! Adds up what mounts have reported, by one dimension. Pure.

use std::collections::{BTreeMap, BTreeSet};

use clap::ValueEnum;
use dfs_command::output::harmless;
use dfs_common::wire::observe::{Activity, Relayed, Tally};
use dfs_common::{InodeId, NodeName, Principal, UserId};
use schemars::JsonSchema;
use serde::Serialize;

/// Operations whose inode is a directory.
const ON_DIRECTORIES: [&str; 13] = [
    "lookup",
    "create",
    "tmpfile",
    "mkdir",
    "mknod",
    "symlink",
    "link",
    "unlink",
    "rmdir",
    "rename",
    "readdir",
    "readdirplus",
    "fsyncdir",
];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct TopRow {
    pub name: String,
    #[serde(flatten)]
    pub tally: Tally,
}

/// Names for the numbers in reports.
#[derive(Debug, Default)]
pub(crate) struct Names {
    pub(crate) users: Vec<Principal>,
    /// `None`: the inode has no path any more.
    pub(crate) paths: BTreeMap<InodeId, Option<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Dimension {
    User,
    Mount,
    Directory,
    Operation,
    Chain,
    Node,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Order {
    Waiting,
    Requests,
    Read,
    Written,
    Errors,
}

impl Names {
    fn user(&self, from: NodeName, uid: Option<u32>) -> String {
        let uid = uid
            .filter(|&uid| uid != u32::MAX)
            .map_or_else(String::new, |uid| format!("/{uid}"));
        match self.users.iter().find(|it| Some(it.id) == UserId::of(from)) {
            Some(it) if it.kind.map().is_none() => it.user.name.to_string(),
            Some(host) => format!("{}{uid}", host.user.name),
            None => format!("{from}{uid}"),
        }
    }

    fn directory(&self, activity: &Activity) -> String {
        let path = activity.inode.and_then(|inode| self.paths.get(&inode)?.as_deref());
        let path = match path {
            Some(path) if ON_DIRECTORIES.contains(&activity.operation.as_str()) => path,
            Some(path) => path.rsplit_once('/').map_or("", |(directory, _)| directory),
            None => return "(others)".to_owned(),
        };
        format!("/{}", path.trim_start_matches('/'))
    }
}

/// Whether it is a dimension of the requests to storage nodes, and not of those of programs.
pub(crate) const fn is_of_storage(dimension: Dimension) -> bool {
    matches!(dimension, Dimension::Chain | Dimension::Node)
}

pub(crate) fn rows(
    reports: &[Relayed],
    names: &Names,
    (by, order): (Dimension, Order),
    filter: &[(Dimension, String)],
) -> Vec<TopRow> {
    let (mut sums, mut seen) = (BTreeMap::<String, Tally>::new(), BTreeSet::new());
    for Relayed { from, report, .. } in reports {
        let mut add = |tally: Tally, uid, name_of: &dyn Fn(Dimension) -> Option<String>| {
            let name = |dimension| match dimension {
                Dimension::User => Some(harmless(&names.user(*from, uid))),
                Dimension::Mount => Some(harmless(&report.label)),
                other => name_of(other).map(|name| harmless(&name)),
            };
            let passes = filter
                .iter()
                .all(|(dimension, wanted)| name(*dimension).as_ref() == Some(wanted));
            if let Some(name) = name(by).filter(|_| passes) {
                sums.entry(name).or_default().add(tally);
            }
        };
        let is_storage = is_of_storage(by) || filter.iter().any(|(dimension, _)| is_of_storage(*dimension));
        for interval in &report.intervals {
            let has_rows = !interval.activity.is_empty() || !interval.traffic.is_empty();
            if !has_rows || !seen.insert((*from, report.process, interval.sequence)) {
                continue;
            }
            for (activity, tally) in interval.activity.iter().filter(|_| !is_storage) {
                add(*tally, Some(activity.uid), &|dimension| match dimension {
                    Dimension::Directory => Some(names.directory(activity)),
                    _ => Some(activity.operation.clone()),
                });
            }
            for ((chain, node), tally) in interval.traffic.iter().filter(|_| is_storage) {
                add(*tally, None, &|dimension| match dimension {
                    Dimension::Chain => Some(chain.to_string()),
                    Dimension::Node => Some(NodeName::from(*node).to_string()),
                    _ => None,
                });
            }
        }
    }
    let mut rows: Vec<_> = sums.into_iter().map(|(name, tally)| TopRow { name, tally }).collect();
    rows.sort_by_key(|TopRow { tally, .. }| {
        std::cmp::Reverse(match order {
            Order::Waiting => tally.waited_ns,
            Order::Requests => tally.count,
            Order::Read => tally.read_bytes,
            Order::Written => tally.written_bytes,
            Order::Errors => tally.errors,
        })
    });
    rows
}
