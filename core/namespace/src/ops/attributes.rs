//! Mode, owner, times and policy of an inode.

use std::time::Duration;

use dfs_common::inode_rules::{may_set_mode, mode_after, restricts, time_after};
use dfs_common::wire::namespace::{NamespaceChange, SetAttributes, WriteCommit};
use dfs_common::{ClassName, InodeId, Policy, PolicyChange};

use super::acl;
use super::length::commit_to;
use crate::obstacle::OpResult;
use crate::refusal::Refusal;
use crate::store::Rows;
use crate::transaction::Transaction;

/// How far the ctime that a user's mount reports may be from the group's time.
const CLOCK_TRUST: Duration = Duration::from_mins(1);

/// `commit` reports the writer's last data. It is applied first, so that the time of a `touch -d`
/// after a write stays.
pub(crate) fn set_attributes<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    set: &SetAttributes,
    commit: Option<&WriteCommit>,
) -> OpResult<NamespaceChange> {
    let mut row = tx.inode(inode)?;
    if !may_set_mode((row.kind(), row.uid), set.mode, tx.caller()) {
        return Err(Refusal::SetIdOfOther(inode).into());
    }
    if let Some(commit) = commit {
        commit_to(tx, inode, &mut row, commit)?;
    }
    let before = (row.mode, row.uid, row.gid);
    let now = tx.now();
    row.mode = mode_after(row.mode, row.kind(), set);
    if set.mode.is_some() {
        acl::follow_mode(tx, inode, &mut row)?;
    }
    row.uid = set.uid.unwrap_or(row.uid);
    row.gid = set.gid.unwrap_or(row.gid);
    row.atime = time_after(row.atime, set.atime, now);
    row.mtime = time_after(row.mtime, set.mtime, now);
    let ctime = set.ctime.map_or(now, |ctime| ctime.max(row.ctime));
    // Backups find changed files by this time, so a user's machine must not choose it freely.
    let ctime = if tx.context.user.is_some() {
        ctime.near(now, CLOCK_TRUST)
    } else {
        ctime
    };
    row.touch_ctime(ctime);
    if restricts(before, (row.mode, row.uid, row.gid)) {
        tx.restricts(&row);
    }
    tx.put_changed(inode, &row)
}

pub(crate) fn set_policy<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    change: PolicyChange,
) -> OpResult<NamespaceChange> {
    change_policy(tx, inode, |policy| policy.with(change))
}

pub(crate) fn set_class<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    class: Option<ClassName>,
) -> OpResult<NamespaceChange> {
    if class.is_some() && !tx.inode(inode)?.is_directory() {
        return Err(Refusal::ClassOfFile(inode).into());
    }
    change_policy(tx, inode, |policy| Policy { class, ..policy })
}

fn change_policy<S: Rows + ?Sized>(
    tx: &mut Transaction<'_, '_, S>,
    inode: InodeId,
    change: impl FnOnce(Policy) -> Policy,
) -> OpResult<NamespaceChange> {
    let mut row = tx.inode(inode)?;
    let caller = tx.caller();
    // A user who may write to a file must not be able to make its owner's data less safe.
    if caller.uid != 0 && caller.uid != row.uid {
        return Err(Refusal::PolicyOfOther(inode).into());
    }
    row.policy = change(row.policy);
    row.touch_ctime(tx.now());
    tx.put_changed(inode, &row)
}
