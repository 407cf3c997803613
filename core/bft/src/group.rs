//! The members of the group, and what three of them have signed.

use std::collections::BTreeSet;
use std::sync::Arc;

use dfs_common::MetaId;
use dfs_common::planted::{self, Bug};
use dfs_common::wire::byzantine::{MEMBERS, QUORUM};

use crate::message::{Keys, Signable, Signed, Statement};

#[derive(Clone, derive_more::Debug)]
#[debug("Group({me} of {members:?})")]
pub struct Group {
    pub me: MetaId,
    /// In the same order on every server.
    pub members: [MetaId; MEMBERS],
    pub keys: Arc<dyn Keys>,
}

pub(crate) fn votes_needed() -> usize {
    QUORUM - usize::from(planted::is(Bug::QuorumOfTwo))
}

impl Group {
    pub(crate) fn sign<T: Signable>(&self, what: T) -> Signed<T> {
        Signed::new(what, self.me, &*self.keys)
    }

    pub(crate) fn has_signed<T: Signable>(&self, signed: &Signed<T>) -> bool {
        self.members.contains(&signed.by) && signed.is_genuine(&*self.keys)
    }

    /// Whether these are that vote, by a quorum.
    pub(crate) fn certifies(&self, votes: &[Signed<Statement>], wanted: Statement) -> bool {
        let voters: BTreeSet<MetaId> = votes.iter().map(|vote| vote.by).collect();
        voters.len() == votes.len()
            && voters.len() >= votes_needed()
            && votes.iter().all(|vote| vote.what == wanted && self.has_signed(vote))
    }

    /// The server that proposes in this round of a height that begins with `primary`.
    pub(crate) fn proposer(&self, primary: MetaId, round: u32) -> MetaId {
        let first = self.members.iter().position(|&member| member == primary).unwrap_or(0);
        self.members[(first + round as usize) % MEMBERS]
    }
}
