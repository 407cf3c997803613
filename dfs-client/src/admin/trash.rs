//! Lists, restores and removes what is in the trash.

use std::time::Duration;

use dfs_common::wire::meta::{ChangeRequest, MetaRequest, MetaResponse, Update};
use dfs_common::wire::namespace::{
    Attributes, Caller, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, WrappedKey,
};
use dfs_common::wire::trash::TrashEntry;
use dfs_common::{ErrorCode, InodeId, Result, SequenceNumber, SessionId, TrashId, ValidName, VolumeId};
use tokio::time::Instant;

use super::{AdminClient, mismatch};
use crate::keys::Keys;

/// Entries in one request.
const PAGE: u32 = 512;

const SESSION_USE: Duration = Duration::from_secs(10);

const ROOT: Caller = Caller { uid: 0, gid: 0 };

/// An entry of the trash, with the directory and the name that it is to get.
type Restoration = (TrashId, InodeId, ValidName);

impl AdminClient {
    /// Everything in the trash, in the order in which it is removed for good. After
    /// [`Self::below`], only what was removed below that directory, or from an unknown place.
    /// Users get only what they own or have removed.
    pub async fn trash(&self) -> Result<Vec<TrashEntry>> {
        let (mut all, mut after) = (Vec::new(), None);
        loop {
            // A session expires after a while.
            let until = Instant::now() + SESSION_USE;
            let is_done = self.in_session(async |session| {
                while Instant::now() < until {
                    let request = MetaRequest::Trash {
                        session,
                        top: self.top,
                        after,
                        limit: PAGE,
                    };
                    let MetaResponse::Trash { entries, next } = self.ask(&request, "the trash").await? else {
                        return Err(mismatch("metadata server"));
                    };
                    all.extend(entries);
                    after = next;
                    if after.is_none() {
                        return Ok(true);
                    }
                }
                Ok(false)
            });
            if is_done.await? {
                return Ok(all);
            }
        }
    }

    /// Restores each entry of the trash under this name in this directory. Returns the attributes
    /// of each, or why it could not be restored. Directories come back empty, as new inodes, and
    /// stay in the trash. `keys` wraps the key of a file again if its volume is gone.
    pub async fn restore(&self, things: &[Restoration], keys: &Keys) -> Result<Vec<Result<Attributes>>> {
        let mut all = Vec::with_capacity(things.len());
        // Each part has a session of its own, because a session expires after a while.
        for things in things.chunks(PAGE as usize) {
            let restored = self.in_session(async |session| {
                let mut restored = Vec::with_capacity(things.len());
                let mut sequence = SequenceNumber(0);
                for thing in things {
                    let mut outcome = self.restore_one((session, &mut sequence), thing, None).await?;
                    if matches!(&outcome, Err(error) if matches!(error.code, ErrorCode::KeyMisbound | ErrorCode::NoKey))
                    {
                        outcome = match self.rewrap(session, keys, thing).await {
                            Ok(key) => self.restore_one((session, &mut sequence), thing, Some(key)).await?,
                            Err(error) => Err(error),
                        };
                    }
                    restored.push(outcome);
                }
                Ok(restored)
            });
            all.extend(restored.await?);
        }
        Ok(all)
    }

    async fn restore_one(
        &self,
        (session, sequence): (SessionId, &mut SequenceNumber),
        thing: &Restoration,
        key: Option<(VolumeId, WrappedKey)>,
    ) -> Result<Result<Attributes>> {
        *sequence = sequence.next();
        let (id, parent, name) = thing.clone();
        let request = MetaRequest::Change(ChangeRequest {
            session,
            sequence: *sequence,
            answered_below: *sequence,
            caller: ROOT,
            op: NamespaceOp::Restore { id, parent, name, key },
            hold: None,
            shown: None,
        });
        let MetaResponse::Change(answer) = self.ask(&request, "restoring from the trash").await? else {
            return Err(mismatch("metadata server"));
        };
        match answer.outcome {
            Ok(NamespaceChange::Entry { attributes, .. }) => Ok(Ok(attributes)),
            Ok(_) => Err(mismatch("metadata server")),
            Err(error) => Ok(Err(error)),
        }
    }

    /// Wraps the key of a file in the trash for the volume into which it is restored.
    async fn rewrap(
        &self,
        session: SessionId,
        keys: &Keys,
        (id, parent, _): &Restoration,
    ) -> Result<(VolumeId, WrappedKey)> {
        let reads = [id.inode, *parent]
            .map(|inode| NamespaceRead::GetAttributes { inode })
            .to_vec();
        let request = MetaRequest::Read { session, reads };
        let MetaResponse::Read(answers) = self.ask(&request, "the key of a file in the trash").await? else {
            return Err(mismatch("metadata server"));
        };
        let answers = answers.into_iter().collect::<Result<Vec<_>>>()?;
        let [NamespaceAnswer::Attributes(old), NamespaceAnswer::Attributes(directory)] = &answers[..] else {
            return Err(mismatch("metadata server"));
        };
        let file = old.file.as_ref().ok_or_else(|| mismatch("metadata server"))?;
        let deadline = Instant::now() + self.deadline;
        Ok((
            directory.volume,
            keys.rewrap(session, (old, file), directory, deadline).await?,
        ))
    }

    /// Removes these entries for good.
    pub async fn empty_trash(&self, entries: &[TrashId]) -> Result<()> {
        for entries in entries.chunks(PAGE as usize) {
            self.have_done(Update::EmptyTrash(entries.to_vec()), "emptying the trash")
                .await?;
        }
        Ok(())
    }
}
