//! Changes the namespace: checks a user's rights, applies the operation, and accounts for volumes.

use dfs_common::wire::namespace::{NamespaceChange, NamespaceOp};

use crate::access::Checker;
use crate::context::Context;
use crate::name_hash::NameHash;
use crate::obstacle::OpResult;
use crate::ops;
use crate::rows::Counters;
use crate::store::{Overlay, Rows};
use crate::transaction::Transaction;
use crate::volumes::{self, Cause};

/// Applies one operation to the rows seen through `rows`. After an error, the caller must discard
/// what it wrote, and its changes to `counters` too.
pub fn change<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    hasher: &dyn NameHash,
    context: Context<'_>,
    op: &NamespaceOp,
) -> OpResult<NamespaceChange> {
    let is_shown = context.inode.is_some() && op.takes_room() && op.subject().is_none();
    let held_creation = is_shown.then_some(Cause::HeldCreation(context.session));
    let Some(user) = context.user else {
        let change = ops::apply(&mut Transaction::new(rows, counters, hasher, context), op)?;
        let cause = held_creation.unwrap_or(Cause::of_host(context.session, context.caller, op));
        volumes::account(rows, counters, cause)?;
        return Ok(change);
    };
    let checker = Checker::new(&*rows, hasher, context.session, user);
    let verdict = checker.check_change(op);
    let (levels, route) = (checker.climbed_levels(), checker.route());
    rows.charge(levels);
    verdict?;
    let mut change = ops::apply(&mut Transaction::new(rows, counters, hasher, context).by(route), op)?;
    volumes::account(rows, counters, held_creation.unwrap_or(Cause::Change(context.session)))?;
    Checker::new(&*rows, hasher, context.session, user)
        .after(route)
        .show_change(&mut change)?;
    Ok(change)
}
