//! Resync of a syncing member: the receiver's side. `intake` decides what the store takes.

use bytes::Bytes;
use dfs_common::wire::storage::{InstallPart, StorageResponse};
use dfs_common::{ChunkId, ChunkVersion, Error, ErrorCode};

use super::effect::{Effect, StoreWork};
use super::refusal::Refusal;
use super::state::{Purpose, ReplicaCore};
use super::types::{Answer, Sender, WaiterId};

/// Bound on the chunks in one answer, which must fit in a message's header.
const MAX_INVENTORY: u32 = 8_192;

impl ReplicaCore {
    pub(super) fn inventory(&mut self, sender: Sender, after: Option<ChunkId>, limit: u32) {
        if let Err(error) = self.admit_resync(sender) {
            return self.refuse(sender.waiter, error);
        }
        self.intake.activate();
        self.effects.push(Effect::List {
            waiter: sender.waiter,
            epoch: sender.epoch,
            after,
            limit: limit.min(MAX_INVENTORY),
        });
    }

    pub(super) fn install(
        &mut self,
        sender: Sender,
        chunk: ChunkId,
        version: ChunkVersion,
        part: InstallPart,
        payload: Bytes,
    ) {
        let admitted = self.admit_resync(sender).and_then(|()| {
            if self.queues.contains_key(&chunk) {
                return Err(Refusal::BeingWritten(chunk).into());
            }
            self.intake.check_part(chunk, version, &part).map_err(Error::from)
        });
        if let Err(error) = admitted {
            return self.refuse(sender.waiter, error);
        }
        self.intake.begin_part(chunk, version, &part);
        let copied = part.done.then_some(version);
        let ticket = self.ticket(Purpose::Install(sender.waiter, chunk, copied));
        self.effects.push(Effect::Store(StoreWork::Install {
            ticket,
            chunk,
            version,
            part,
            payload,
        }));
    }

    pub(super) fn install_done(
        &mut self,
        waiter: WaiterId,
        chunk: ChunkId,
        copied: Option<ChunkVersion>,
        result: Result<(), Error>,
    ) {
        match result {
            Ok(()) => {
                self.intake.end_part(chunk, copied);
                self.answer(waiter, Ok(Answer::Response(StorageResponse::Installed)));
            }
            Err(error) => {
                self.intake.abandon_copy(chunk);
                if error.code == ErrorCode::Poisoned {
                    self.fail(error.detail.clone());
                }
                self.refuse(waiter, error);
            }
        }
    }

    pub(super) fn drop_chunks(&mut self, sender: Sender, chunks: Vec<ChunkId>) {
        let copied = chunks.iter().find(|&&chunk| self.intake.is_copying(chunk));
        let admitted = self.admit_resync(sender).and_then(|()| match copied {
            Some(&chunk) => Err(Refusal::BeingWritten(chunk).into()),
            None => Ok(()),
        });
        if let Err(error) = admitted {
            return self.refuse(sender.waiter, error);
        }
        let chunks: Vec<_> = chunks
            .into_iter()
            .filter(|&chunk| !self.intake.is_in_sync(chunk) && !self.queues.contains_key(&chunk))
            .collect();
        for &chunk in &chunks {
            self.intake.begin_drop(chunk);
        }
        let ticket = self.ticket(Purpose::DropForPredecessor(sender.waiter, chunks.clone()));
        self.effects.push(Effect::Store(StoreWork::Drop { ticket, chunks }));
    }

    pub(super) fn chunks_dropped(&mut self, waiter: WaiterId, chunks: &[ChunkId], result: Result<(), Error>) {
        for &chunk in chunks {
            self.intake.end_drop(chunk);
        }
        self.answer(waiter, result.map(|()| Answer::Response(StorageResponse::Dropped)));
    }
}
