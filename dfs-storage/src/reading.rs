//! The steps of a client's read, for the service and the simulator alike.
//!
//! The member admits the read, the store fetches the blocks, and the member confirms that their
//! version may be shown. It is asked twice because the chain may change while the disk works.

use bytes::Bytes;
use dfs_common::wire::storage::{StorageRequest, StorageResponse};
use dfs_common::{ChunkVersion, Epoch, LiveSnapshots};
use dfs_replica::{Input, ReadAsk, WaiterId, target};

use crate::store::{ChunkRead, ChunkStore, Selection, StoreError};

/// A read whose blocks have not been fetched yet.
#[derive(Clone, Copy, Debug)]
pub struct Read {
    epoch: Epoch,
    pub ask: ReadAsk,
}

/// Blocks that wait for the member's confirmation.
#[derive(Debug)]
pub struct FetchedBlocks {
    read: Read,
    data: ChunkRead,
}

impl Read {
    /// `None` if the request is not a read.
    pub fn of(request: &StorageRequest) -> Option<Self> {
        let (ask, (_, epoch)) = (ReadAsk::of(request)?, target(request)?);
        Some(Self { epoch, ask })
    }

    /// Reads the blocks, once the member has admitted the request. May wait for the disk.
    pub fn fetch(self, store: &ChunkStore, live: &LiveSnapshots) -> Result<FetchedBlocks, StoreError> {
        // The member does not confirm a read whose snapshot is gone.
        let selection = Selection::of(self.ask.chunk.data, self.ask.snapshot, live)
            .unwrap_or(Selection::WrittenBy(ChunkVersion::NONE));
        let data = store.read_selected(self.ask.chunk, selection, self.ask.first, self.ask.blocks)?;
        Ok(FetchedBlocks { read: self, data })
    }
}

impl FetchedBlocks {
    /// Makes the input that asks the member for its confirmation.
    pub fn confirmation(&self) -> impl FnOnce(WaiterId) -> Input + use<> {
        let (Read { epoch, ask: read }, version) = (self.read, self.data.version);
        move |waiter| Input::ReadDone {
            epoch,
            waiter,
            read,
            version,
        }
    }

    /// The answer to the client, once the member has confirmed.
    pub fn into_reply(self) -> (StorageResponse, Bytes) {
        let ChunkRead { version, runs, payload } = self.data;
        (StorageResponse::Read { version, runs }, payload)
    }
}
