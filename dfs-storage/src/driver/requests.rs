//! Takes a request to its member of a chain, and a read through its steps.
//!
//! The shell owns the two timers of a request. If the chain has not reached the request's epoch, it
//! fetches a routing table and waits up to `EPOCH_WAIT_MS`. And when the sender's deadline is over,
//! it may call [`Chain::abandon`].

use std::sync::Arc;

use dfs_common::wire::storage::StorageResponse;
use dfs_common::{ChainId, Epoch, Error, Result, StorageId};
use dfs_replica::{Answer, Input, WaiterId, has_reached};

use super::chain::Chain;
use super::shell::Shell;
use super::state::{Driver, note_damage};
use crate::reading::{FetchedBlocks, Read};

#[derive(Debug, thiserror::Error)]
enum AskError {
    #[error("storage-{node} is not in chain {chain}: refresh the routing table")]
    NotInChain { node: StorageId, chain: ChainId },
    #[error("the request is not for a chain")]
    ForNoChain,
    #[error("the chain answered without a response")]
    NoResponse,
}

dfs_common::error_code!(AskError {
    NotInChain => NotInChain,
    ForNoChain => BadMessage,
    NoResponse => Internal,
});

impl<C> Driver<C> {
    /// The chain, if it can judge a request of this epoch without a newer routing table.
    pub fn chain_at(&self, id: ChainId, epoch: Epoch) -> Option<Arc<Chain<C>>> {
        self.chain(id).filter(|chain| has_reached(chain.epoch(), epoch))
    }

    /// The chain for a request that has waited for its epoch, in whatever epoch it is now.
    pub fn chain_after_wait(&self, id: ChainId) -> Result<Arc<Chain<C>>> {
        let missing = AskError::NotInChain {
            node: self.id,
            chain: id,
        };
        self.chain(id).ok_or_else(|| missing.into())
    }

    /// Passes a request to the member. Its answer goes to [`Shell::answer`], possibly before this
    /// returns.
    ///
    /// # Errors
    /// If `input` returns `None`. The caller gets no answer then.
    pub fn ask<I: Into<Option<Input>>>(
        &self,
        shell: &impl Shell<Caller = C>,
        chain: &Arc<Chain<C>>,
        caller: C,
        input: impl FnOnce(WaiterId) -> I,
    ) -> Result<WaiterId> {
        let waiter = chain.wait(caller);
        let Some(input) = input(waiter).into() else {
            chain.abandon(waiter);
            return Err(AskError::ForNoChain.into());
        };
        self.drive(shell, chain, input);
        Ok(waiter)
    }

    /// Reads the blocks of a read that the member has admitted. May wait for the disk.
    pub fn fetch(&self, shell: &impl Shell, read: Read) -> Result<FetchedBlocks> {
        read.fetch(&self.store, &self.sessions.snapshots())
            .map_err(Error::from)
            .inspect_err(|error| note_damage(shell, read.ask.chunk, error))
    }
}

/// The response in a member's answer to a request other than a read.
pub fn response(answer: Answer) -> Result<StorageResponse> {
    match answer {
        Answer::Response(response) => Ok(response),
        Answer::Proceed => Err(AskError::NoResponse.into()),
    }
}
