//! The steps of the tasks that bring a syncing member up to date: its inventory, the copies of
//! chunks, and the report of the end.

use std::sync::Arc;

use bytes::Bytes;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ChainId, Epoch, Result};
use dfs_replica::{Answer, CopyReport, Input, expect, within_ms};

use super::chain::Chain;
use super::shell::Shell;
use super::state::{Driver, note_damage};
use super::task::{ChunkCopy, Listing, ResyncReport};
use crate::copying::{Copying, Part};
use crate::member_store;

#[derive(Debug, thiserror::Error)]
#[error("chain {0} left epoch {1} while its chunks were listed or copied")]
struct EpochOver(ChainId, Epoch);

dfs_common::error_code!(EpochOver => StaleEpoch);

/// What a copy does next.
#[derive(Debug)]
pub enum CopyStep {
    /// Send this part to the successor, and check its answer with [`part_stored`].
    Send {
        request: Box<StorageRequest>,
        payload: Bytes,
        within_ms: u64,
        is_last: bool,
    },
    /// Every part has arrived.
    Done(CopyReport),
}

/// Checks the answer to a part. An error ends the copy.
pub fn part_stored(answer: Result<StorageResponse>) -> Result<()> {
    expect(answer, |response| {
        matches!(response, StorageResponse::Installed).then_some(())
    })
}

impl<C> Driver<C> {
    /// Answers a predecessor's request for the inventory.
    pub fn list(&self, shell: &impl Shell<Caller = C>, chain: &Chain<C>, listing: &Listing) {
        let part = (listing.after, listing.limit);
        let listed = member_store::list(&self.store, chain.id(), part, |chunk| shell.is_damaged(chunk));
        // The list is made outside the chain's lock, so it may contain changes of a later epoch.
        let answer = if chain.epoch() > listing.epoch {
            Err(EpochOver(chain.id(), listing.epoch).into())
        } else {
            Ok(Answer::Response(listed))
        };
        if let Some(caller) = chain.abandon(listing.waiter) {
            shell.answer(caller, answer);
        }
    }

    /// Reads the next part of a copy. May wait for the disk. An error ends the copy.
    pub fn next_part<S: Shell>(&self, shell: &S, chain: &Chain<C>, copy: &mut ChunkCopy) -> Result<CopyStep> {
        let chunk = copy.chunk;
        let copying = copy
            .copying
            .get_or_insert_with(|| Copying::new(&self.store, chunk, S::PART_BLOCKS, copy.ticket.0));
        let next = copying.next(&self.store);
        // A later epoch does not keep mutations away from the chunk.
        if chain.epoch() > copy.epoch {
            return Err(EpochOver(chain.id(), copy.epoch).into());
        }
        let (part, payload) = match next.inspect_err(|error| note_damage(shell, chunk, error))? {
            Part::ToSend(part, payload) => (part, payload),
            Part::NoMore(report) => return Ok(CopyStep::Done(report)),
        };
        let is_last = part.done;
        let request = StorageRequest::InstallChunk {
            chain: chain.id(),
            epoch: copy.epoch,
            chunk,
            version: copying.version(),
            part,
        };
        Ok(CopyStep::Send {
            within_ms: within_ms(&request),
            request: Box::new(request),
            payload,
            is_last,
        })
    }

    /// Tells the member how a copy has ended.
    pub fn copy_ended(
        &self,
        shell: &impl Shell<Caller = C>,
        chain: &Arc<Chain<C>>,
        copy: &ChunkCopy,
        result: Result<CopyReport>,
    ) {
        if let Err(error) = &result
            && chain.may_complain(shell.now_ms())
        {
            tracing::info!(chain = %chain.id(), chunk = %copy.chunk, to = %copy.to, %error, "a chunk is not copied yet");
        }
        let ticket = copy.ticket;
        self.drive(shell, chain, Input::Copied { ticket, result });
    }

    /// Whether the report must be sent, or sent again. Only a new epoch shows that the metadata
    /// group has acted on it: a leader may take the report and then lose its office.
    pub fn is_report_due(shell: &impl Shell, chain: &Chain<C>, report: ResyncReport) -> bool {
        chain.epoch() == report.epoch && !shell.is_stopping()
    }
}
