//! The write leases of a mount.

use std::collections::BTreeMap;

use dfs_common::InodeId;
use dfs_common::wire::lease::{GrantNumber, GrantOrder};

use crate::grant::KEPT;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The mount has not checked yet what others have changed in the file.
    New,
    /// What was buffered under an earlier lease may be sent.
    Checked,
    /// Writes may be buffered.
    Open,
    /// A run of leases is over, and the leader has not said yet whether this one goes on.
    Paused,
    /// The leader wants it back. What is buffered is on its way.
    Returning,
    /// It has expired, so the mount has to check what others have done. A new leader is still told
    /// of it, and makes others wait for what is buffered.
    Expired,
}

/// The files that a mount may write to without sending each write; see the crate.
///
/// A mount that asks again for a lease which it has gets a new grant, and may not learn its number.
/// So a lease is recalled and returned by its own number or any later one.
#[derive(Debug, Default)]
pub struct WriteLeases {
    files: BTreeMap<InodeId, (GrantNumber, Stage)>,
    last_grant: GrantOrder,
}

impl WriteLeases {
    /// The last time that a leader granted a lease, or let this mount keep one.
    #[must_use]
    pub const fn last_grant(&self) -> GrantOrder {
        self.last_grant
    }

    /// Whether writes to this file may be buffered.
    #[must_use]
    pub fn may_write(&self, inode: InodeId) -> bool {
        matches!(self.files.get(&inode), Some((_, Stage::Open)))
    }

    /// Whether nobody else can have used the file since this mount buffered writes to it.
    #[must_use]
    pub fn covers(&self, inode: InodeId) -> bool {
        let stage = self.files.get(&inode).map(|(_, stage)| *stage);
        stage.is_some_and(|stage| !matches!(stage, Stage::New | Stage::Expired))
    }

    /// Whether writes may have been buffered under a lease on this file.
    #[must_use]
    pub fn was_used(&self, inode: InodeId) -> bool {
        self.files.get(&inode).is_some_and(|(_, stage)| *stage != Stage::New)
    }

    /// The leases have expired before the next run could begin.
    pub fn expire(&mut self) {
        self.files.retain(|_, (_, stage)| *stage != Stage::New);
        self.files.values_mut().for_each(|(_, stage)| *stage = Stage::Expired);
    }

    /// The leader has granted these.
    pub fn granted(&mut self, grant: GrantOrder, inodes: impl IntoIterator<Item = InodeId>) {
        self.last_grant = self.last_grant.max(grant);
        let lease = (grant.number, Stage::New);
        self.files.extend(inodes.into_iter().map(|inode| (inode, lease)));
    }

    /// The mount knows what others have changed in the file, and has dropped buffered writes that
    /// conflict with it.
    pub fn checked(&mut self, inode: InodeId, grant: GrantNumber) {
        self.proceed(inode, grant, Stage::Checked);
    }

    /// The mount knows where the file ends.
    pub fn open(&mut self, inode: InodeId, grant: GrantNumber) {
        self.proceed(inode, grant, Stage::Open);
    }

    /// Writes were buffered under a hold that has expired. A recall has to wait for them.
    pub fn doubt(&mut self, inode: InodeId, grant: GrantNumber) {
        self.proceed(inode, grant, Stage::Expired);
    }

    fn proceed(&mut self, inode: InodeId, grant: GrantNumber, to: Stage) {
        if let Some((known, stage)) = self.files.get_mut(&inode)
            && *known == grant
            && !matches!(stage, Stage::Returning | Stage::Expired)
        {
            *stage = to;
        }
    }

    /// The leader wants a lease back. From now on nothing is added to the buffer. `false`: nothing
    /// was buffered under this lease.
    pub fn start_return(&mut self, inode: InodeId, grant: GrantNumber) -> bool {
        let lease = self.files.get_mut(&inode).filter(|(known, _)| *known <= grant);
        match lease {
            Some((_, Stage::New)) => {
                self.files.remove(&inode);
                false
            }
            Some((_, Stage::Expired)) => true,
            Some((_, stage)) => {
                *stage = Stage::Returning;
                true
            }
            None => false,
        }
    }

    /// Everything that was buffered has been written back.
    pub fn returned(&mut self, inode: InodeId, grant: GrantNumber) {
        if self.files.get(&inode).is_some_and(|(known, _)| *known <= grant) {
            self.files.remove(&inode);
        }
    }

    /// Starts to return the leases on files that are not in use, at most `most` of them.
    pub fn start_returns(&mut self, most: usize, is_used: impl Fn(InodeId) -> bool) -> Vec<(InodeId, GrantNumber)> {
        let idle = self.files.iter_mut().filter(|&(&inode, _)| !is_used(inode));
        idle.take(most)
            .map(|(&inode, (grant, stage))| {
                if *stage != Stage::Expired {
                    *stage = Stage::Returning;
                }
                (inode, *grant)
            })
            .collect()
    }

    /// A run of leases is over. Until the leader has said which go on, nothing is written under
    /// any.
    pub fn pause(&mut self) {
        self.files.retain(|_, (_, stage)| *stage != Stage::New);
        for (grant, stage) in self.files.values_mut() {
            // The next run may recall a lease before this mount knows that it goes on.
            *grant = KEPT;
            if !matches!(stage, Stage::Returning | Stage::Expired) {
                *stage = Stage::Paused;
            }
        }
    }

    /// The next run has begun in this term with these leases, except those that were returned or
    /// are being returned since [`WriteLeases::pause`]. All others are over.
    pub fn resume(&mut self, term: u64, kept: &[InodeId]) {
        if !kept.is_empty() {
            self.last_grant = self.last_grant.max(GrantOrder { term, number: KEPT });
        }
        self.files.retain(|inode, _| kept.contains(inode));
        for (_, stage) in self.files.values_mut() {
            if *stage == Stage::Paused {
                *stage = Stage::Open;
            }
        }
    }
}
