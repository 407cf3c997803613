//! fallocate(2) without holes: checks that there is room for a file up to some offset, and may
//! extend the file up to it.
//!
//! Chains reserve no space, so free space now does not guarantee free space later. A request for
//! more than is free now is refused, since programs call fallocate to find that out.

use std::sync::Arc;

use dfs_common::wire::namespace::Caller;
use dfs_common::{ErrorCode, Result};
use dfs_net::BoxFuture;
use tokio::time::Instant;

use super::waiting::exclude_writes;
use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::mount::state::FileState;

/// What happens to the length of a file that is shorter than the allocated range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allocation {
    /// The file grows to the end of the range.
    Grow,
    KeepSize,
}

impl Mount {
    /// Fails if a limit keeps the file from this length, even after removed files have gone.
    pub(crate) async fn await_room(&self, file: &FileState, length: u64) -> Result<()> {
        match Box::pin(self.draw(file, (Some(length), 0), self.deadline())).await {
            Err(full) if full.code == ErrorCode::QuotaExceeded => Err(full),
            _ => Ok(()),
        }
    }

    /// Makes the file at least this long. The new part reads as zeros.
    pub(crate) fn grow_to<'a>(
        self: &'a Arc<Self>,
        file: &'a Arc<FileState>,
        caller: Caller,
        length: u64,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.between_callbacks(file, deadline, async move {
            let _alone = exclude_writes(file, "fallocate of", deadline).await?;
            self.drain(file, deadline).await?;
            // A mount that opens the file meanwhile then waits for the new length.
            let _lease = self.lease(file, deadline).await?;
            let _turn = self.turn(file, "fallocate", deadline).await?;
            self.commit_lengths(file, deadline).await?;
            let is_done = || file.committed_length() >= length;
            while !is_done() && self.extend_held(file, caller, length, deadline).await?.is_none() {
                self.clear_end(file, deadline).await?;
                if is_done() {
                    break;
                }
                match self.extend(file, caller, length, deadline).await {
                    Err(error) if error.code == ErrorCode::StaleCut && Instant::now() < deadline => {
                        self.refresh(file, deadline).await?;
                    }
                    outcome => return outcome.map(|_| ()),
                }
            }
            Ok(())
        }))
    }
}

/// Checks that a range can be allocated in a file of this length with so many bytes free. Returns
/// the end of the range.
pub(crate) fn check_room((offset, bytes): (u64, u64), length: u64, free_bytes: u64) -> Result<u64> {
    let end = offset.checked_add(bytes).filter(|_| bytes > 0);
    let end = end.ok_or(Reason::NoRange)?;
    let wanted = end.saturating_sub(length.max(offset));
    if wanted > free_bytes {
        return Err(Reason::NoSpace {
            wanted,
            free: free_bytes,
        }
        .into());
    }
    Ok(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_not_there_yet_needs_room() {
        let code = |range, length, free| check_room(range, length, free).map_err(|error| error.code);
        assert_eq!(code((0, 100), 0, 100), Ok(100));
        assert_eq!(code((0, 101), 0, 100), Err(ErrorCode::NoSpace));
        assert_eq!(code((0, 101), 50, 51), Ok(101));
        assert_eq!(code((90, 11), 50, 10), Err(ErrorCode::NoSpace));
        assert_eq!(code((0, 10), 50, 0), Ok(10));
        assert_eq!(code((5, 0), 50, 10), Err(ErrorCode::InvalidArgument));
        assert_eq!(code((u64::MAX, 2), 0, 10), Err(ErrorCode::InvalidArgument));
    }
}
