//! Write leases, each of which consists of the grants of three or four servers.
//!
//! Two mounts that ask at once may each get two grants, and the servers then recall those for the
//! other mount. So an attempt gives its grants back when a recall has waited for a while.

use std::collections::BTreeMap;

use dfs_common::wire::byzantine::{MEMBERS, QUORUM, WITNESSES};
use dfs_common::wire::lease::{
    GrantNumber, LeaseRun, WRITE_LEASES_TOGETHER, WriteGrant, WriteLeaseRequest, WriteRecall,
};
use dfs_common::{InodeId, SessionId};

use crate::grant::KEPT;

/// An attempt keeps recalled grants for one to three times this long, so that rivals differ.
const CONTESTED_MS: u64 = 20;
/// Recalls of one lease within this time are those of several servers for one reason.
const SAME_RECALL_MS: u64 = 1_000;

/// One request for write leases, to all servers.
#[derive(Clone, Debug)]
pub struct WriteAttempt {
    pub wanted: Vec<InodeId>,
    pub(super) session: SessionId,
    pub(super) run: LeaseRun,
    /// The number by which the mount knows the grant.
    pub(super) number: GrantNumber,
}

#[derive(Debug, Default)]
struct File {
    grants: [Option<GrantNumber>; MEMBERS],
    /// `None`: the mount does not have the lease.
    number: Option<GrantNumber>,
    attempts: u32,
    /// What earlier attempts were granted may have been returned.
    first_attempt: GrantNumber,
    /// When it was recalled, and whether for another writer.
    recalled: Option<(u64, bool)>,
}

#[derive(Debug, Default)]
pub(super) struct WriteGrants {
    files: BTreeMap<InodeId, File>,
    last: GrantNumber,
    recalls: Vec<WriteRecall>,
    returns: [Vec<(InodeId, GrantNumber)>; MEMBERS],
}

impl WriteGrants {
    pub(super) fn emptied(&self) -> Self {
        Self {
            last: self.last,
            ..Self::default()
        }
    }

    pub(super) fn leased(&self) -> Vec<InodeId> {
        let leased = self.files.iter().filter(|(_, file)| file.number.is_some());
        leased.map(|(&inode, _)| inode).take(WRITE_LEASES_TOGETHER).collect()
    }

    /// The mount forgets the numbers of its leases with each run.
    pub(super) fn begin_run(&mut self) {
        for file in self.files.values_mut().filter(|file| file.number.is_some()) {
            (file.number, file.recalled) = (Some(KEPT), None);
        }
    }

    /// Returns whether the mount keeps these leases in its new run, and gives back all others. One
    /// that only two members have granted is recalled at once, so that its writes become visible.
    pub(super) fn resume(&mut self, wanted: &[InodeId], members: [bool; MEMBERS]) -> bool {
        let granters = |inode: &InodeId| {
            let file = self.files.get(inode).filter(|file| file.number.is_some());
            file.map_or(0, |file| {
                file.grants
                    .iter()
                    .zip(members)
                    .filter(|(grant, is)| grant.is_some() && *is)
                    .count()
            })
        };
        let is_kept = wanted.iter().all(|inode| granters(inode) >= WITNESSES);
        let weak: Vec<InodeId> = wanted
            .iter()
            .copied()
            .filter(|inode| is_kept && granters(inode) < QUORUM)
            .collect();
        self.recalls.extend(weak.into_iter().map(|inode| WriteRecall {
            inode,
            grant: KEPT,
            to_write: false,
        }));
        // The others may still have writes on their way, so they stay until a server recalls them.
        let unused = self
            .files
            .iter()
            .filter(|(inode, file)| file.number == Some(KEPT) && !wanted.contains(inode));
        let unused: Vec<_> = unused.map(|(&inode, _)| (inode, KEPT)).collect();
        self.give_back(&unused);
        is_kept
    }

    /// The run of this server is over.
    pub(super) fn forget(&mut self, server: usize) {
        self.files.values_mut().for_each(|file| file.grants[server] = None);
        self.returns[server].clear();
    }

    /// The server has taken these leases over into its new run.
    pub(super) fn keep(&mut self, server: usize, inodes: &[InodeId]) {
        for inode in inodes {
            if let Some(file) = self.files.get_mut(inode).filter(|file| file.number.is_some()) {
                file.grants[server].get_or_insert(KEPT);
            }
        }
    }

    pub(super) fn begin(&mut self, request: &WriteLeaseRequest) -> WriteAttempt {
        self.last.0 += 1;
        let first_attempt = self.last;
        for &inode in &request.wanted {
            self.files
                .entry(inode)
                .or_insert_with(|| File {
                    first_attempt,
                    ..File::default()
                })
                .attempts += 1;
        }
        WriteAttempt {
            wanted: request.wanted.clone(),
            session: request.session,
            run: request.run,
            number: self.last,
        }
    }

    pub(super) fn granted(&mut self, server: usize, attempt: &WriteAttempt, grant: GrantNumber) {
        for &inode in &attempt.wanted {
            match self.files.get_mut(&inode) {
                Some(file) if file.first_attempt <= attempt.number => {
                    file.grants[server] = file.grants[server].max(Some(grant));
                }
                // It may have replaced a grant that counts. The server recalls it when it needs it.
                Some(_) => {}
                None => self.returns[server].push((inode, grant)),
            }
        }
    }

    pub(super) fn recall(&mut self, now_ms: u64, server: usize, recall: WriteRecall) {
        let Some(file) = self.files.get_mut(&recall.inode) else {
            return self.returns[server].push((recall.inode, recall.grant));
        };
        file.grants[server] = file.grants[server].max(Some(recall.grant));
        if file
            .recalled
            .is_none_or(|(since_ms, _)| now_ms >= since_ms + SAME_RECALL_MS)
        {
            file.recalled = Some((now_ms, recall.to_write));
            self.recalls
                .extend(file.number.map(|grant| WriteRecall { grant, ..recall }));
        }
    }

    pub(super) fn is_contested(&self, now_ms: u64, attempt: &WriteAttempt) -> bool {
        let spread = (attempt.session.0 ^ attempt.number.0 << 8).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let patience_ms = CONTESTED_MS + spread % (2 * CONTESTED_MS);
        let mut files = attempt.wanted.iter().filter_map(|inode| self.files.get(inode));
        files.any(|file| {
            file.number.is_none()
                && file
                    .recalled
                    .is_some_and(|(since_ms, _)| now_ms >= since_ms + patience_ms)
        })
    }

    pub(super) fn end(&mut self, attempt: &WriteAttempt, grant: Option<&WriteGrant>) -> bool {
        let is_whole = |inode| {
            self.files
                .get(inode)
                .is_some_and(|file: &File| file.first_attempt <= attempt.number)
        };
        let is_granted = grant.is_some() && attempt.wanted.iter().all(is_whole);
        for &inode in &attempt.wanted {
            let Some(file) = self.files.get_mut(&inode) else {
                continue;
            };
            file.attempts = file.attempts.saturating_sub(1);
            if is_granted {
                let grant = attempt.number.max(file.number.unwrap_or(KEPT));
                file.number = Some(grant);
                self.recalls.extend(
                    file.recalled
                        .map(|(_, to_write)| WriteRecall { inode, grant, to_write }),
                );
            } else if file.number.is_none() {
                self.release(inode);
            }
        }
        is_granted
    }

    /// The mount has written back what it had buffered under these leases.
    pub(super) fn give_back(&mut self, returned: &[(InodeId, GrantNumber)]) {
        for &(inode, grant) in returned {
            if self
                .files
                .get(&inode)
                .is_some_and(|file| file.number.is_some_and(|number| number <= grant))
            {
                self.release(inode);
            }
        }
    }

    fn release(&mut self, inode: InodeId) {
        let Some(file) = self.files.remove(&inode) else { return };
        for (returns, grant) in self.returns.iter_mut().zip(file.grants) {
            returns.extend(grant.map(|grant| (inode, grant)));
        }
        if file.attempts > 0 {
            let first_attempt = GrantNumber(self.last.0 + 1);
            self.files.insert(
                inode,
                File {
                    attempts: file.attempts,
                    first_attempt,
                    ..File::default()
                },
            );
        }
    }

    pub(super) fn has_recalls(&self) -> bool {
        !self.recalls.is_empty()
    }

    pub(super) fn take_recalls(&mut self) -> Vec<WriteRecall> {
        std::mem::take(&mut self.recalls)
    }

    /// For each server, as many as fit a request.
    pub(super) fn take_returns(&mut self) -> [Vec<(InodeId, GrantNumber)>; MEMBERS] {
        self.returns
            .each_mut()
            .map(|all| all.split_off(all.len().saturating_sub(WRITE_LEASES_TOGETHER)))
    }
}
