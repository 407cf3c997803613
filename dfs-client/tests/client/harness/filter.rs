//! Lets tests of a served cluster count requests and falsify answers.
//!
//! It withholds holds and caching leases, so that every call reaches the servers. It makes chunks
//! small, and answers for conflicts, which tests set up themselves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dfs_common::conflict::ConflictEntry;
use dfs_common::wire::lease::{LeasedAnswer, LeasedRequest};
use dfs_common::wire::meta::{ChangeAnswer, MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceChange, NamespaceOp};
use dfs_common::*;
use tokio::sync::Notify;

#[derive(Default)]
pub struct Filter {
    /// What each session has reported as open.
    pub opened: BTreeMap<SessionId, BTreeSet<InodeId>>,
    /// These answers replace the true ones about their inodes.
    pub lies: BTreeMap<InodeId, Result<Attributes>>,
    /// Mounts then write without them.
    pub refuses_write_leases: bool,
    pub conflicts: BTreeMap<(InodeId, ConflictId), ConflictEntry>,
    /// If set, every mutation of chunks fails with this error.
    pub refuse: Option<Error>,
    /// This many mutations take effect and are then answered with a timeout.
    pub lose_answers: u32,
    /// Nodes that never answer.
    pub dead: BTreeSet<StorageId>,
    /// While this is set, reads of chunks are processed but not answered.
    pub hold_reads: bool,
    /// The next request for conflicts waits here until the test lets it go on.
    pub next_conflicts: Option<Arc<Gate>>,
    /// The epochs of the capabilities that requests have shown to storage nodes.
    pub shown_epochs: BTreeSet<AccessEpoch>,
    pub counts: Counts,
}

/// Stops a request until a test has done something.
#[derive(Default)]
pub struct Gate {
    pub reached: Notify,
    pub open: Notify,
}

#[derive(Clone, Copy, Default, Debug, PartialEq, Eq)]
pub struct Counts {
    pub mutations: u64,
    pub synced_mutations: u64,
    pub syncs: u64,
    pub reads: u64,
    pub commits: u64,
    pub changes: u64,
    pub repeats: u64,
    pub condition_failures: u64,
}

pub const CHUNK_SIZE: u32 = 64 << 10;

fn shrink_chunks(attributes: &mut Attributes) {
    if let Some(file) = &mut attributes.file {
        file.layout.chunk_size_bytes = CHUNK_SIZE;
    }
}

fn filter_change(answer: &mut ChangeAnswer) {
    answer.parents.iter_mut().for_each(shrink_chunks);
    if let Ok(NamespaceChange::Entry { attributes, .. } | NamespaceChange::CutBegun { attributes, .. }) =
        &mut answer.outcome
    {
        shrink_chunks(attributes);
    }
}

impl Filter {
    pub fn note(&mut self, request: &MetaRequest) {
        match request {
            MetaRequest::Change(change) | MetaRequest::Leased(LeasedRequest::Change(change)) => {
                self.counts.changes += 1;
                self.counts.commits +=
                    u64::from(matches!(change.op, NamespaceOp::CommitWrite { .. }) && !change.op.is_announcement());
            }
            MetaRequest::KeepAlive(report) => {
                let known = self.opened.entry(report.session).or_default();
                if report.all {
                    *known = BTreeSet::new();
                }
                known.extend(&report.opened);
                known.retain(|inode| !report.closed.contains(inode));
            }
            _ => {}
        }
    }

    pub fn filter(&self, response: &mut MetaResponse) {
        match response {
            MetaResponse::WriteLease(Some(grant)) => grant.present.iter_mut().for_each(shrink_chunks),
            MetaResponse::Change(answer) => filter_change(answer),
            MetaResponse::Read(answers) => self.filter_reads(answers),
            MetaResponse::Leased(LeasedAnswer::Change { answer, grant, .. }) => {
                *grant = None;
                filter_change(answer);
            }
            MetaResponse::Leased(LeasedAnswer::Read { answers, grant }) => {
                *grant = None;
                self.filter_reads(answers);
            }
            _ => {}
        }
    }

    fn filter_reads(&self, answers: &mut [Result<NamespaceAnswer>]) {
        for answer in answers {
            let Ok(NamespaceAnswer::Attributes(attributes)) = answer else {
                continue;
            };
            shrink_chunks(attributes);
            if let Some(lie) = self.lies.get(&attributes.inode) {
                *answer = lie.clone().map(NamespaceAnswer::Attributes);
            }
        }
    }

    pub fn list_conflicts(&self, after: Option<(InodeId, ConflictId)>, limit: usize, paths: bool) -> MetaResponse {
        let mut later = self.conflicts.iter().filter(|(key, _)| Some(**key) > after);
        let shown = |(_, entry): (_, &ConflictEntry)| ConflictEntry {
            path: entry.path.clone().filter(|_| paths),
            ..entry.clone()
        };
        let conflicts = later.by_ref().take(limit).map(shown).collect();
        let end = later.next().is_none();
        MetaResponse::Conflicts { conflicts, end }
    }

    pub fn record_resolution(&mut self, inode: InodeId, id: ConflictId, how: Resolution, by: String) -> MetaResponse {
        let Some(entry) = self.conflicts.get_mut(&(inode, id)) else {
            return MetaResponse::Failed(ErrorCode::NotFound.into());
        };
        if entry.conflict.state.is_resolved() {
            return MetaResponse::Failed(Error::new(ErrorCode::InvalidArgument, "it is resolved already"));
        }
        let at = Timestamp::default();
        entry.conflict.state = ConflictState::Resolved { at, how, by };

        MetaResponse::Administered
    }
}
