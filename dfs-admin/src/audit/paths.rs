//! Finds paths for records, which contain only names and inode numbers. The cluster knows the paths
//! of inodes that exist. For removed ones, the records tell the last path.

use std::collections::{BTreeMap, BTreeSet};

use dfs_audit::{Record, RecordedPlace};
use dfs_client::AdminClient;
use dfs_command::Outcome;
use dfs_common::InodeId;
use dfs_common::wire::audit::AUDIT_PATHS_MAX;

/// How many directories are followed upwards from an inode.
const DEPTH_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub struct Paths {
    /// Paths from the cluster. `None`: the inode no longer exists.
    present: BTreeMap<InodeId, Option<Vec<u8>>>,
    /// Last places of inodes that no longer exist.
    recorded: BTreeMap<InodeId, RecordedPlace<'static>>,
}

impl Paths {
    /// Finds every path that the records `shown` need. They are among `all`.
    pub(crate) async fn learn<'a>(
        &mut self,
        client: &AdminClient,
        shown: impl Iterator<Item = &'a Record<'a>>,
        all: &[(u64, Record<'_>)],
    ) -> Outcome<()> {
        let mut wanted = BTreeSet::new();
        for record in shown {
            wanted.extend(
                record
                    .at
                    .iter()
                    .chain(&record.to)
                    .map(|place| place.directory.original()),
            );
            wanted.extend(record.inode.filter(|_| record.at.is_none()).map(InodeId::original));
        }
        let done = all
            .iter()
            .map(|(_, record)| record)
            .filter(|record| record.denied.is_none());
        let last: BTreeMap<InodeId, &RecordedPlace<'_>> =
            done.filter_map(|it| Some((it.inode?, it.at.as_ref()?))).collect();
        loop {
            wanted.retain(|inode| !self.present.contains_key(inode));
            if wanted.is_empty() {
                return Ok(());
            }
            let unknown: Vec<InodeId> = std::mem::take(&mut wanted).into_iter().collect();
            for some in unknown.chunks(AUDIT_PATHS_MAX) {
                let paths = client.paths_of(some.to_vec()).await?;
                for (&inode, path) in some.iter().zip(paths) {
                    if path.is_none()
                        && let Some(place) = last.get(&inode)
                    {
                        let (directory, name) = (place.directory, place.name.to_vec().into());
                        self.recorded.insert(inode, RecordedPlace { directory, name });
                        wanted.insert(directory);
                    }
                    self.present.insert(inode, path);
                }
            }
        }
    }

    /// The path of a record's inode, and its new path if the record is a rename.
    pub fn of(&self, record: &Record<'_>) -> (Option<String>, Option<String>) {
        let path = match (&record.at, record.inode) {
            (Some(at), _) => Some(self.place(at, 0)),
            (None, Some(InodeId::ROOT)) => Some("/".to_owned()),
            (None, Some(inode)) => Some(self.inode(inode, 0)),
            (None, None) => None,
        };
        let subject = record.at.as_ref().map(|at| at.directory).or(record.inode);
        let path = match subject.and_then(InodeId::snapshot) {
            Some(_) => path.map(|path| format!("{path} (in a snapshot)")),
            None => path,
        };
        (path, record.to.as_ref().map(|to| self.place(to, 0)))
    }

    fn place(&self, place: &RecordedPlace<'_>, depth: usize) -> String {
        let above = self.inode(place.directory, depth);
        format!("{above}/{}", String::from_utf8_lossy(&place.name))
    }

    /// The path outside snapshots, or `?NUMBER` if neither the cluster nor the records know it.
    fn inode(&self, inode: InodeId, depth: usize) -> String {
        let inode = inode.original();
        if let Some(Some(path)) = self.present.get(&inode) {
            return String::from_utf8_lossy(path).into_owned();
        }
        match self.recorded.get(&inode).filter(|_| depth < DEPTH_MAX) {
            Some(place) => self.place(place, depth + 1),
            None => format!("?{inode}"),
        }
    }
}
