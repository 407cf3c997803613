//! Lists conflicts, and resolves them.

use std::time::Duration;

use dfs_common::conflict::ConflictEntry;
use dfs_common::wire::meta::{MetaRequest, MetaResponse, Update};
use dfs_common::{Conflict, ConflictId, ConflictState, ErrorCode, InodeId, Resolution, Result};
use tokio::time::Instant;

use super::reason::or_gone;
use crate::client::Client;
use crate::leader::{Leader, mismatch};

/// Conflicts per request. One may have a path of 4 KiB and some thousand runs of blocks.
pub(super) const PAGE: u32 = 64;

/// Where a page ended.
pub(super) type Cursor = Option<(InodeId, ConflictId)>;

fn is_resolved(state: &ConflictState, as_what: Resolution) -> bool {
    matches!(state, ConflictState::Resolved { how, .. } if *how == as_what)
}

fn cursor(conflict: &Conflict) -> (InodeId, ConflictId) {
    (conflict.inode, conflict.id)
}

/// Whether conflicts are listed with the paths of their files, which the group has to look up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Paths {
    Shown,
    Omitted,
}

/// The conflicts after `after`, and where to continue; `None` at the end.
pub(super) async fn page(
    leader: &Leader,
    after: Cursor,
    (limit, paths): (u32, Paths),
    deadline: Instant,
) -> Result<(Vec<ConflictEntry>, Cursor)> {
    let what = || "list of conflicts".to_owned();
    let request = MetaRequest::Conflicts {
        after,
        limit,
        paths: paths == Paths::Shown,
    };
    match leader.ask(&request, deadline, Duration::ZERO, &what).await? {
        MetaResponse::Conflicts { conflicts, end } => {
            let last = conflicts.last().map(|entry| cursor(&entry.conflict));
            // Otherwise a server that does not advance would be asked forever.
            let next = last.filter(|_| !end).filter(|&last| Some(last) > after);
            Ok((conflicts, next))
        }
        _ => Err(mismatch()),
    }
}

/// All conflicts, open or resolved, ordered by file.
pub(crate) async fn every(leader: &Leader, paths: Paths, page_deadline: Duration) -> Result<Vec<ConflictEntry>> {
    let mut all = Vec::new();
    let mut after = None;
    loop {
        let (mut conflicts, next) = page(leader, after, (PAGE, paths), Instant::now() + page_deadline).await?;
        all.append(&mut conflicts);
        match next {
            Some(last) => after = Some(last),
            None => return Ok(all),
        }
    }
}

impl Client {
    /// Every conflict that is remembered, open or resolved, ordered by file and without the files'
    /// paths.
    ///
    /// # Errors
    /// If no metadata server answers in time.
    pub async fn conflicts(&self) -> Result<Vec<ConflictEntry>> {
        every(self.leader(), Paths::Omitted, self.mount().bounds.deadline).await
    }

    /// The present state of a conflict, with its file's path.
    ///
    /// # Errors
    /// `NotFound` if it is not remembered any more, for example because its file was removed.
    pub async fn conflict(&self, inode: InodeId, id: ConflictId) -> Result<ConflictEntry> {
        self.one(inode, id, Paths::Shown).await
    }

    /// Like [`Client::conflict`], with the path only if it is to be shown.
    pub(super) async fn one(&self, inode: InodeId, id: ConflictId, paths: Paths) -> Result<ConflictEntry> {
        let before = ConflictId(id.0.saturating_sub(1));
        let deadline = self.mount().deadline();
        let (found, _) = page(self.leader(), Some((inode, before)), (1, paths), deadline).await?;
        let entry = found.into_iter().find(|entry| entry.conflict.id == id);
        entry.ok_or_else(|| or_gone(id)(ErrorCode::NotFound.into()))
    }

    /// Records a resolution. The group then drops the other version's blocks, so what was chosen
    /// must be durable before.
    ///
    /// # Errors
    /// `NotFound` if the file is gone. Otherwise the group's reason, for example that the conflict
    /// is resolved already.
    pub async fn record_resolution(&self, inode: InodeId, id: ConflictId, how: Resolution, by: &str) -> Result<()> {
        let request = Update::ResolveConflict {
            inode,
            conflict: id,
            how,
            by: by.to_owned(),
        }
        .once();
        let what = || format!("resolution of conflict {id}");
        let deadline = self.mount().deadline();
        let answer = self.leader().ask(&request, deadline, Duration::ZERO, &what).await;
        match answer.map_err(or_gone(id)) {
            Ok(MetaResponse::Administered) => Ok(()),
            Ok(_) => Err(mismatch()),
            // Somebody else may have resolved it the same way, or this request took effect and its
            // answer was lost.
            Err(error) => match self.one(inode, id, Paths::Omitted).await {
                Ok(entry) if is_resolved(&entry.conflict.state, how) => Ok(()),
                _ => Err(error),
            },
        }
    }
}
