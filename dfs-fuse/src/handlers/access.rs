//! Repeats permission checks that the kernel has made on another inode, or on an older mode.

use dfs_client::OpenMode;
use dfs_common::wire::namespace::{Attributes, Caller};
use dfs_common::{ErrorCode, InodeId, Result, ValidName};

use super::answers::Answers;
use crate::capabilities::AccessLists;
use crate::ownership;
use crate::permissions::{self, EXECUTE, READ, Verdict, WRITE};

const ACCESS_LIST: &[u8] = b"system.posix_acl_access";

/// Who has sent a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Requester {
    /// In the ids of this machine.
    pub(super) local: Caller,
    pub(super) thread: u32,
    pub(super) lists: AccessLists,
}

/// The permission bits that an open needs.
pub(super) fn wanted_bits(mode: OpenMode) -> u32 {
    let bit = |is_wanted, bit| if is_wanted { bit } else { 0 };
    bit(mode.read && !mode.execute, READ) | bit(mode.write || mode.truncate, WRITE) | bit(mode.execute, EXECUTE)
}

impl Answers {
    /// Whether the file, as it is now, gives the requester these permission bits.
    pub(super) async fn verdict(&self, requester: Requester, file: &Attributes, wanted: u32) -> Result<Verdict> {
        if !self.ids.is_checked_here(file) {
            return Ok(Verdict::Allowed);
        }
        let mut list = None;
        if file.has_xattrs && requester.lists == AccessLists::Obeyed {
            match self.client.get_xattr(file.inode, ACCESS_LIST).await {
                Ok(found) => list = Some(self.ids.list_here(found)?),
                Err(error) if error.code == ErrorCode::NoAttribute => {}
                Err(error) => return Err(error),
            }
        }
        let caller = (requester.local, requester.thread);
        Ok(permissions::check(
            &self.ids.attr(file),
            list.as_deref(),
            caller,
            wanted,
        ))
    }

    /// Refuses what the kernel has allowed only because it has an old mode or owner.
    pub(super) async fn check_again(&self, requester: Requester, file: &Attributes, wanted: u32) -> Result<()> {
        if requester.local.uid != 0 && self.verdict(requester, file, wanted).await? == Verdict::Denied {
            return Err(ErrorCode::AccessDenied.into());
        }
        Ok(())
    }

    /// Removes or renames a name. The group checks its present inode against the caller's uid, so a
    /// caller that is allowed by its capabilities has to try again as somebody who has that power.
    pub(super) async fn remove<F>(
        &self,
        requester: Requester,
        (parent, name): (InodeId, &ValidName),
        change: impl Fn(Caller) -> F,
    ) -> Result<()>
    where
        F: Future<Output = Result<()>>,
    {
        let refused = match change(self.ids.in_cluster(requester.local)).await {
            Err(error) if matches!(error.code, ErrorCode::NotPermitted | ErrorCode::AccessDenied) => error,
            outcome => return outcome,
        };
        let found = self.client.lookup(parent, name).await.ok();
        let Some(found) = found.filter(|found| self.ids.is_checked_here(found) && requester.local.uid != 0) else {
            return Err(refused);
        };
        let stand_in = if requester.thread != 0 {
            ownership::stand_in(requester.thread, self.ids.attr(&found).uid, refused.code)
        } else if self.restarts.is_repeated((requester.local.uid, found.inode)) {
            Some(0)
        } else {
            return Err(ErrorCode::StaleInode.into());
        };
        match stand_in {
            Some(uid) => change(self.ids.in_cluster(Caller { uid, ..requester.local })).await,
            None => Err(refused),
        }
    }
}
