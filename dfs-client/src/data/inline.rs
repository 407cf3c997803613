//! Reads inline files, and moves them to their chains before they are changed.
//!
//! Any number of mounts may move one file, and each may die or stall at any point. So a mount
//! writes the block only over a version that it saw while the row still existed, which can only be
//! another copy of the row.

use bytes::Bytes;
use dfs_common::inline::{Placement, SealedBlock};
use dfs_common::planted::{self, Bug};
use dfs_common::units::{BLOCK_SIZE_BYTES, SEAL_SIZE_BYTES};
use dfs_common::wire::namespace::{NamespaceChange, NamespaceOp};
use dfs_common::wire::storage::{BlockCondition, Mutation};
use dfs_common::{BlockIndex, ChunkId, ChunkIndex, ChunkVersion, CutEpoch, ErrorCode, Level, Result};
use dfs_crypto::BlockCipher;
use dfs_net::BoxFuture;
use tokio::time::Instant;

use crate::chunks::Durability;
use crate::leader::mismatch;
use crate::meta::SYSTEM;
use crate::mount::Mount;
use crate::mount::state::{FileState, Reading};

const FIRST: BlockIndex = BlockIndex(0);

fn length_of(block: &SealedBlock) -> Result<u32> {
    let length = block.0.len().saturating_sub(SEAL_SIZE_BYTES);
    Ok((1..=BLOCK_SIZE_BYTES)
        .contains(&length)
        .then_some(length as u32)
        .ok_or(ErrorCode::Corrupt)?)
}

/// The whole content of an inline file.
pub(crate) fn open_inline(cipher: &BlockCipher, block: &SealedBlock) -> Result<Vec<u8>> {
    let length = length_of(block)?;
    let mut plain = vec![0; length as usize];
    cipher.open(ChunkIndex(0), FIRST, length, 1, &block.0, &mut plain)?;
    Ok(plain)
}

impl Mount {
    /// These bytes of a file, with zeros beyond its end. `None`: it has moved to its chain.
    pub(crate) fn read_inline<'a>(
        &'a self,
        reading: Reading<'a>,
        (offset, size): (u64, u64),
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Option<Vec<u8>>>> {
        Box::pin(async move {
            let Some(block) = self.session.inline_block(reading.inode, deadline).await? else {
                return Ok(None);
            };
            let mut plain = open_inline(reading.cipher, &block)
                .map_err(|error| error.context(format_args!("inode {}", reading.inode)))?;
            plain.drain(..plain.len().min(offset as usize));
            plain.resize(size as usize, 0);
            Ok(Some(plain))
        })
    }

    /// Returns when the file is on its chains, and cannot move to another tier while it stays open.
    pub(crate) fn move_to_chain<'a>(&'a self, file: &'a FileState, deadline: Instant) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            if file.may_be_inline() {
                self.place(file, Placement::Moving, deadline).await?;
                self.copy_row(file, deadline).await?;
                self.place(file, Placement::Chains, deadline).await?;
            }
            if file.placement().is_read_only() && !planted::is(Bug::LeavingUnnoticed) {
                self.place(file, Placement::Chains, deadline).await?;
            }
            file.follow();
            Ok(())
        })
    }

    async fn place(&self, file: &FileState, placement: Placement, deadline: Instant) -> Result<()> {
        let op = NamespaceOp::Place {
            inode: file.inode,
            placement,
        };
        let NamespaceChange::Entry { attributes, .. } = self.session.change(SYSTEM, op, deadline).await? else {
            return Err(mismatch());
        };
        file.inner.lock().learn(&attributes);
        Ok(())
    }

    /// Returns when the block is durable on its chain, or another mount has finished the move.
    async fn copy_row(&self, file: &FileState, deadline: Instant) -> Result<()> {
        let chunk = (file.inode, ChunkId::new(file.data(), ChunkIndex(0)));
        let chain = self.chain_of(file, ChunkIndex(0), deadline).await?;
        // The row is on two disks.
        let level = file.write_level.max(Level::Quorum);
        let durability = if planted::is(Bug::MoveUnsynced) {
            Durability::Later
        } else {
            Durability::Now
        };
        let (whose, mut version) = ((file.session, CutEpoch::NONE, file.volume), ChunkVersion::NONE);
        while let Some(block) = self.session.inline_block(file.inode, deadline).await? {
            let condition = (!planted::is(Bug::MoveUnconditional)).then_some(BlockCondition { block: FIRST, version });
            let write = Mutation::Write {
                first: FIRST,
                blocks: 1,
                last_length_bytes: length_of(&block)?,
                conditions: condition.into_iter().collect(),
            };
            let written = self.chunks.mutate(
                chain,
                chunk,
                whose,
                (level, durability),
                &write,
                Bytes::from(block.0),
                deadline,
            );
            match written.await {
                // The other copy may not be durable, so it is not relied on.
                Err(error) if error.code == ErrorCode::ConditionFailed => {}
                // Only a file that has moved is ever cut.
                Err(error) if error.code == ErrorCode::StaleCut => break,
                written => return written.map(drop),
            }
            let found = self
                .chunks
                .read_latest(chain, chunk, (FIRST, 1), (file.session, level), deadline)
                .await?;
            version = found.runs.first().map_or(ChunkVersion::NONE, |run| run.version);
        }
        Ok(())
    }
}
