//! A batch of commands while it is applied.

use std::borrow::Cow;

use dfs_common::{ClusterId, NodeName, RoutingTable, Timestamp};

use super::snapshots::catalog::Catalog;
use super::trail::Audit;
use crate::command::Outcome;
use crate::name_hash::NameHash;
use crate::obstacle::OpError;
use crate::rows::Counters;
use crate::store::{Overlay, Store, StoreError};

/// When a command was proposed, and who asked for it. `None`: the group itself.
pub(super) type Ask = (Timestamp, Option<NodeName>);

/// A batch that is being built.
pub(super) struct Applier<'a, S: Store> {
    pub(super) rows: Overlay<'a, S>,
    pub(super) hasher: &'a dyn NameHash,
    pub(super) counters: Counters,
    pub(super) routing: Cow<'a, RoutingTable>,
    pub(super) snapshots: Cow<'a, Catalog>,
    pub(super) audit: &'a mut Audit,
    pub(super) cluster: ClusterId,
    /// The group is being converted, and no command takes effect.
    pub(super) is_frozen: bool,
}

impl<S: Store> Applier<'_, S> {
    /// The outcome of a command that is done or refused. A refused one leaves no rows.
    pub(super) fn administered(&mut self, done: Result<(), OpError>) -> Result<Outcome, StoreError> {
        match done {
            Ok(()) => Ok(Outcome::Administered(Ok(()))),
            Err(OpError::Store(error)) => Err(error),
            Err(OpError::Obstructed(obstacle)) => {
                self.rows.discard();
                Ok(Outcome::Obstructed(obstacle))
            }
            Err(OpError::Answer(error)) => {
                self.rows.discard();
                Ok(Outcome::Administered(Err(error)))
            }
        }
    }
}
