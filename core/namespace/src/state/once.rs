//! The outcomes of the last requests that have no number within a session. A further copy of such a
//! request gets that outcome, and changes nothing.

use dfs_common::wire::meta::UpdateId;
use dfs_common::{ErrorCode, NodeName};

use super::machine::State;
use crate::command::Outcome;
use crate::store::{self, Overlay, Rows, Store, StoreError, keys};

/// Requests that are remembered. A copy would have to be overtaken by that many others, which takes
/// far longer than any caller repeats a request or any server works on one.
pub(super) const REMEMBERED: u64 = 32_768;

pub(super) fn outcome<R: Rows + ?Sized>(
    rows: &R,
    id: UpdateId,
    asker: NodeName,
) -> Result<Option<Outcome>, StoreError> {
    let row: Option<(NodeName, Outcome)> = store::get(rows, &keys::outcome(id))?;
    Ok(row.map(|(first, outcome)| {
        if first == asker {
            outcome
        } else {
            Outcome::Administered(Err(ErrorCode::BadMessage.into()))
        }
    }))
}

/// A refusal is remembered too, or a late copy could do what its sender was told has failed.
pub(super) fn remember<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (id, asker): (UpdateId, NodeName),
    outcome: &Outcome,
) -> Result<(), StoreError> {
    if matches!(outcome, Outcome::Obstructed(_) | Outcome::Paused) {
        return Ok(());
    }
    let count: u64 = store::get(rows, &keys::REQUESTS)?.unwrap_or(0);
    let place = keys::request(count % REMEMBERED);
    if let Some(oldest) = store::get(rows, &place)? {
        rows.delete(keys::outcome(oldest));
    }
    rows.put(place, store::encode(&id)?);
    rows.put(keys::outcome(id), store::encode(&(asker, outcome))?);
    rows.put(keys::REQUESTS, store::encode(&(count + 1))?);
    Ok(())
}

impl<S: Store> State<S> {
    /// Whether a copy of this request has been carried out or refused.
    pub fn has_outcome(&self, id: UpdateId) -> Result<bool, StoreError> {
        let _cache = self.cache.read();
        Ok(self.store.get(&keys::outcome(id))?.is_some())
    }
}

impl<S: Store> State<S> {
    /// The outcome of an update that has been carried out.
    pub fn outcome_of(&self, id: UpdateId, asker: NodeName) -> Result<Option<Outcome>, StoreError> {
        let _cache = self.cache.read();
        outcome(&self.store, id, asker)
    }
}
