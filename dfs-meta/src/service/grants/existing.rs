//! Holds on inodes that exist already: lets a session hold a directory that it alone uses, and
//! files in it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dfs_common::units::DIRECTORY_ENTRY_BYTES;
use dfs_common::wire::hold::{HELD_TOGETHER, HeldDirectory, HoldRequest};
use dfs_common::wire::meta::MetaResponse;
use dfs_common::wire::namespace::{NamespaceAnswer, NamespaceRead, StatFs};
use dfs_common::{InodeId, Result, ValidName};
use dfs_namespace::command::{CommandKind, Outcome};
use tokio::time::Instant;

use crate::service::shared::{Shared, unexpected};

pub(crate) async fn hold(shared: &Arc<Shared>, request: HoldRequest, time: Duration) -> Result<MetaResponse> {
    let held = shared.hold_existing(request, Instant::now() + time).await?;
    Ok(MetaResponse::Held(held.map(Box::new)))
}

impl Shared {
    /// `None` if the session cannot hold the directory.
    async fn hold_existing(self: &Arc<Self>, request: HoldRequest, until: Instant) -> Result<Option<HeldDirectory>> {
        let HoldRequest { hold, directory, .. } = request;
        let may_hold = self.state.is_held(hold)? && !self.is_shared(directory)?;
        // What another session holds is not worth a recall.
        if !may_hold
            || self.state.may_hold(hold.session, directory) != Ok(true)
            || !self.note_dependencies(hold, directory)?
        {
            return Ok(None);
        }
        let mut files = Vec::new();
        for (_, inode) in self.files(&request).await? {
            if !self.is_shared(inode)? {
                files.push(inode);
            }
        }
        let affected: Vec<InodeId> = std::iter::once(directory).chain(files.iter().copied()).collect();
        let command = CommandKind::Hold { hold, directory, files };
        let mut held = match self.propose_claimed(command, hold.session, &affected, until).await? {
            (Outcome::Held(held), _) => held,
            (other, _) => return Err(unexpected(&other)),
        };
        if held.is_empty() {
            return Ok(None);
        }
        self.note_volumes(hold.session, &held);
        self.leases(|table, _| table.note_writer(hold))?;
        // An empty directory among them may be that of another volume.
        for volume in held.iter().map(|it| it.volume).collect::<BTreeSet<_>>() {
            self.admit_writer(hold.session, volume).await?;
        }
        let attributes = held.remove(0);
        // From now on only this session changes the names.
        let is_complete = attributes.length_bytes <= HELD_TOGETHER as u64 * DIRECTORY_ENTRY_BYTES;
        let names = if is_complete {
            self.blocking(move |state| state.names(directory, None, HELD_TOGETHER))
                .await?
        } else {
            let held: BTreeSet<InodeId> = held.iter().map(|file| file.inode).collect();
            let mut names = self.files(&request).await?;
            names.retain(|(_, inode)| held.contains(inode));
            names
        };
        let above = [NamespaceRead::Parent { inode: directory }];
        let above = self.state.read(hold.session, &above, StatFs::default());
        // The hold may have been taken away already.
        let Ok([Ok(NamespaceAnswer::Parent(parent))]) = above.as_deref() else {
            return Ok(None);
        };
        Ok(Some(HeldDirectory {
            directory: attributes,
            parent: *parent,
            names,
            is_complete,
            files: held,
            list: self.state.list_grant(hold.session, directory),
        }))
    }

    /// The files that are asked for.
    async fn files(&self, request: &HoldRequest) -> Result<Vec<(ValidName, InodeId)>> {
        let (directory, others) = (request.directory, request.others as usize);
        let mut names = request.files.clone();
        names.truncate(HELD_TOGETHER);
        let limit = others.min(HELD_TOGETHER - names.len());
        self.blocking(move |state| -> Result<_> {
            let mut found = state.find(directory, &names)?;
            if let Some(last) = names.last().filter(|_| limit > 0) {
                let following = state.names(directory, Some(last), limit + 1)?;
                found.extend(following.into_iter().filter(|(name, _)| name != last));
            }
            Ok(found)
        })
        .await
    }
}
