//! Makes snapshots for a command, and walks them for `dfs inventory`.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use dfs_client::AdminClient;
use dfs_common::wire::listing::PrincipalSet;
use dfs_common::wire::namespace::{Attributes, DirectoryEntry, ENTRIES_MAX, FileKind, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::snapshots::{NewSnapshots, Unpaused};
use dfs_common::{ErrorCode, InodeId, PrincipalName, Snapshot};
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::error::Result;
use crate::tally::Path;

const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// What to do about a mount that does not pause.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    pub wait: Duration,
    pub then: Unpaused,
    /// It is told once why the snapshot has to wait.
    pub notice: fn(&str),
}

pub async fn make_snapshots(
    admin: &AdminClient,
    new: NewSnapshots,
    patience: Patience,
) -> dfs_common::Result<Vec<Snapshot>> {
    let (until, mut has_told) = (Instant::now() + patience.wait, false);
    loop {
        let (began, is_last) = (Instant::now(), Instant::now() >= until);
        match admin
            .create_snapshots(new.clone(), if is_last { patience.then } else { Unpaused::Fail })
            .await
        {
            Err(error) if error.code == ErrorCode::Busy && !is_last => {
                if !std::mem::replace(&mut has_told, true) {
                    (patience.notice)(&format!(
                        "waiting up to {} s: {}",
                        patience.wait.as_secs(),
                        error.detail
                    ));
                }
                // Other mounts have paused for as long as the attempt took.
                sleep((AGAIN_AFTER + began.elapsed() * 2).min(until.saturating_duration_since(Instant::now()))).await;
            }
            outcome => return outcome,
        }
    }
}

/// The entries of a directory with their attributes, a page at a time.
pub(crate) struct Entries {
    /// The directory, and the last cookie. `None`: all are read.
    at: Option<(InodeId, u64)>,
    pub(crate) read: std::collections::VecDeque<DirectoryEntry>,
}

impl Entries {
    pub(crate) fn of(directory: Option<InodeId>) -> Self {
        Self {
            at: directory.map(|inode| (inode, 0)),
            read: [].into(),
        }
    }

    pub(crate) async fn peek(&mut self, cluster: &Cluster) -> Result<Option<u64>> {
        if let Some((inode, cookie)) = self.at.filter(|_| self.read.is_empty()) {
            let read = NamespaceRead::ReadDirectory {
                inode,
                cookie,
                limit: ENTRIES_MAX as u32,
            };
            let NamespaceAnswer::Directory { entries, end } = cluster.ask(read).await? else {
                return Err(ErrorCode::BadMessage.into());
            };
            self.at = entries.last().filter(|_| !end).map(|last| (inode, last.cookie));
            self.read = entries.into();
        }
        Ok(self.read.front().map(|entry| entry.cookie))
    }
}

/// With the names of more owners, all are forgotten.
const OWNERS_MAX: usize = 100_000;

/// The names of the uids that were met. `None`: no user has it.
#[derive(Default)]
struct Owners {
    names: HashMap<u32, Option<PrincipalName>>,
    /// Only administrators may ask.
    are_secret: bool,
}

impl Owners {
    async fn learn(&mut self, admin: &AdminClient, entries: &[DirectoryEntry]) -> Result<()> {
        if self.names.len() > OWNERS_MAX {
            self.names.clear();
        }
        let uids = entries.iter().map(|it| it.attributes.uid);
        let new: BTreeSet<_> = uids.filter(|uid| !self.names.contains_key(uid)).collect();
        if new.is_empty() || self.are_secret {
            return Ok(());
        }
        self.names.extend(new.iter().map(|&uid| (uid, None)));
        match admin.principals_in(PrincipalSet::WithUids(Vec::from_iter(new))).await {
            Ok(found) => self
                .names
                .extend(found.all.into_iter().map(|it| (it.user.uid, Some(it.user.name)))),
            Err(error) if error.code == ErrorCode::Unauthorized => self.are_secret = true,
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

/// Visits everything below a directory, with its path from there and the name of its owner, until
/// `visit` returns `false`.
pub async fn inventory(
    cluster: &Cluster,
    top: InodeId,
    mut visit: impl FnMut(&[u8], &Attributes, Option<&PrincipalName>) -> bool,
) -> Result<()> {
    let (mut left, mut owners) = (vec![(top, Path::default())], Owners::default());
    while let Some((directory, path)) = left.pop() {
        let mut entries = Entries::of(Some(directory));
        while entries.peek(cluster).await?.is_some() {
            let read = Vec::from(std::mem::take(&mut entries.read));
            owners.learn(&cluster.admin, &read).await?;
            for DirectoryEntry { name, attributes, .. } in read {
                let (path, owner) = (path.join(&name), owners.names.get(&attributes.uid));
                if !visit(&path.bytes(), &attributes, owner.and_then(Option::as_ref)) {
                    return Ok(());
                }
                left.extend((attributes.kind == FileKind::Directory).then_some((attributes.inode, path)));
            }
        }
    }
    Ok(())
}
