//! Commits a transaction: checks its guards, then takes its steps as ordinary operations, all
//! within one command (docs/internals/transactions.md).
//!
//! Invariant: no mount holds or caches an inode that a commit changes, not even the committing one.
//! Only the rows show which inodes those are. So the leader rehearses the commit, recalls their
//! leases and lists them in the command, which is refused if it changes any other.

mod refusal;
mod steps;

pub use crate::access::standing::UPLOADS;

use std::collections::BTreeSet;

use dfs_common::wire::meta::InodeVersion;
use dfs_common::wire::namespace::{NamespaceChange, NamespaceOp, NamespaceRead};
use dfs_common::wire::transaction::{Atomic, GUARDS_MAX, Guard, STEPS_MAX};
use dfs_common::{ErrorCode, InodeId, SessionId};

use self::refusal::Refusal;
use self::steps::Commit;
use crate::context::Context;
use crate::name_hash::NameHash;
use crate::obstacle::{OpError, OpResult};
use crate::rows::{Counters, InodeRow};
use crate::store::{self, Overlay, Rows, keys};
use crate::transaction::{Transaction, get_inode, probe};
use crate::volumes::{self, Cause};

/// An operation that a step has made, for the audit trail.
pub(crate) type Effect = (NamespaceOp, NamespaceChange);

#[derive(Debug)]
pub(crate) struct CommitOutcome {
    pub(crate) effects: Vec<Effect>,
    /// Inodes that existed before, and that mounts must forget.
    pub(crate) changed: BTreeSet<InodeId>,
}

impl CommitOutcome {
    pub(crate) fn check_claimed(&self, atomic: &Atomic) -> OpResult<()> {
        let is_claimed = |inode| atomic.claimed.binary_search(inode).is_ok();
        Ok(self
            .changed
            .iter()
            .all(is_claimed)
            .then_some(())
            .ok_or(Refusal::Unclaimed)?)
    }
}

/// After an error, the caller must discard the rows and the counters.
pub(crate) fn apply<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    hasher: &dyn NameHash,
    context: Context<'_>,
    atomic: &Atomic,
) -> OpResult<CommitOutcome> {
    if atomic.steps.len() > STEPS_MAX || atomic.guards.len() > GUARDS_MAX {
        return Err(Refusal::TooLarge.into());
    }
    let context = Context {
        hold: None,
        inode: None,
        is_late: false,
        ..context
    };
    let mut commit = Commit::new(Transaction::new(rows, counters, hasher, context), atomic.root);
    for guard in &atomic.guards {
        check_guard(&mut commit, guard)?;
    }
    for step in &atomic.steps {
        commit.take(step).map_err(|error| match error {
            OpError::Answer(error) => {
                let names: Vec<_> = step
                    .path
                    .iter()
                    .map(|name| String::from_utf8_lossy(name.as_bytes()))
                    .collect();
                OpError::Answer(error.context(names.join("/")))
            }
            other => other,
        })?;
    }
    let (effects, mut changed) = commit.finish();
    let mut volumes = BTreeSet::new();
    for (key, before, _) in rows.changed(b'i')? {
        if let Some((inode, before)) = keys::inode_of(&key).zip(before) {
            volumes.insert(store::decode_often::<InodeRow>(&key, &before)?.volume);
            changed.insert(inode);
        }
    }
    if volumes.len() > 1 {
        return Err(Refusal::Volumes.into());
    }
    volumes::account(rows, counters, Cause::Transaction)?;
    Ok(CommitOutcome { effects, changed })
}

/// What [`apply`] would change if it succeeded, for the usual small commit and at a fraction of the
/// cost. The guards hold, and the caller has the right to change these inodes. `None`: only
/// [`apply`] can tell.
pub(crate) fn predict<S: Rows + ?Sized>(tx: Transaction<'_, '_, S>, atomic: &Atomic) -> Option<BTreeSet<InodeId>> {
    if !atomic.has_inline_content() || atomic.steps.len() > STEPS_MAX || atomic.guards.len() > GUARDS_MAX {
        return None;
    }
    let mut commit = Commit::new(tx, atomic.root);
    let changed = commit.predict(&atomic.steps).ok()??;
    for guard in &atomic.guards {
        check_guard(&mut commit, guard).ok()?;
    }
    Some(changed)
}

/// The inode, which no session may hold.
fn unheld<R: Rows + ?Sized>(rows: &R, inode: InodeId) -> OpResult<Option<InodeRow>> {
    get_inode(rows, SessionId::SYSTEM, inode)
}

fn check_guard<S: Rows + ?Sized>(commit: &mut Commit<'_, '_, S>, guard: &Guard) -> OpResult<()> {
    let (read, failure) = match guard {
        &Guard::Unchanged(InodeVersion { inode, .. }) => {
            (NamespaceRead::GetAttributes { inode }, Refusal::Changed(inode))
        }
        Guard::Name { parent, name, .. } => (
            NamespaceRead::Lookup {
                parent: *parent,
                name: name.clone(),
            },
            Refusal::Renamed(*parent, name),
        ),
    };
    // Before the check of access, which cannot tell where a removed inode was.
    if InodeRow::inspect(commit.tx.rows, read.subject(), |row| row.nlink == 0)?.unwrap_or(true) {
        return Err(failure.into());
    }
    match guard {
        Guard::Name { parent, name, .. } => commit.check_lookup((*parent, name))?,
        Guard::Unchanged(_) => commit.check(|checker| checker.check_read(&read))?,
    }
    let tx = &commit.tx;
    let row = unheld(tx.rows, read.subject())?.ok_or(ErrorCode::ConditionFailed)?;
    let holds = match guard {
        Guard::Unchanged(version) => (row.change, row.ctime) == (version.change, version.ctime),
        Guard::Name { parent, name, inode } => {
            probe(tx.rows, tx.hasher, *parent, name)?
                .0
                .map(|found| found.entry.inode)
                == *inode
        }
    };
    Ok(holds.then_some(()).ok_or(failure)?)
}
