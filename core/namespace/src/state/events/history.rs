//! Finds the path that a directory had at the time of a record, and whether a reader may see it.

use std::collections::hash_map::Entry;

use dfs_common::actor::Actor;
use dfs_common::wire::feed::{EventQuery, PathOrigin};
use dfs_common::{InodeId, SessionId, ValidName};
use rustc_hash::FxHashMap;

use super::Departure;
use crate::access::{Checker, DEPTH_MAX};
use crate::obstacle::OpResult;
use crate::rows::{Body, DentryRow, InodeRow};
use crate::state::machine::State;
use crate::store::keys::{self, Slot};
use crate::store::{self, Rows, Store, StoreError};

/// With every byte escaped, two such paths still fit into a message of a broker.
const PATH_MAX_BYTES: usize = 16 << 10;

/// One directory on the way to the root.
struct Level {
    /// `None` for the root.
    place: Option<(InodeId, ValidName)>,
    /// The record of its next departure.
    until: u64,
    may_search: bool,
    may_list: bool,
}

/// Where a directory was, for one reader.
pub(super) enum Location {
    Path(Vec<u8>),
    /// Outside of what the reader watches or may see.
    Hidden,
    /// It lay deeper than [`DEPTH_MAX`], or its path was too long.
    Unknown,
}

/// Resolves the directories of one page. Records must come in order, and must have existed before
/// the first call.
pub(super) struct History<'a, S: Store> {
    state: &'a State<S>,
    query: EventQuery,
    actor: Option<&'a Actor>,
    levels: FxHashMap<InodeId, Level>,
}

impl<'a, S: Store> History<'a, S> {
    pub(super) fn new(state: &'a State<S>, query: EventQuery, actor: Option<&'a Actor>) -> Self {
        Self {
            state,
            query,
            actor,
            levels: FxHashMap::default(),
        }
    }

    pub(super) fn locate(&mut self, directory: InodeId, record: u64) -> OpResult<Location> {
        let watched = self.query.directory;
        let is_whole = self.query.paths == PathOrigin::Root && self.actor.is_none();
        let scope = self
            .actor
            .and_then(|actor| actor.scope)
            .map_or(InodeId::ROOT, |scope| scope.directory);
        let (mut at, mut names, mut is_watched, mut is_in_scope) = (directory, Vec::new(), false, false);
        for _ in 0..=DEPTH_MAX {
            let Some(level) = self.level(at, record)? else { break };
            if !level.may_search || (!is_watched && !level.may_list) {
                return Ok(Location::Hidden);
            }
            is_watched |= at == watched;
            is_in_scope |= at == scope;
            let Some((parent, name)) = &level.place else {
                let path = names
                    .iter()
                    .rev()
                    .flat_map(|name: &ValidName| [b"/", name.as_bytes()])
                    .flatten();
                let path: Vec<u8> = path.copied().collect();
                return Ok(match is_watched && is_in_scope {
                    true if path.len() <= PATH_MAX_BYTES => Location::Path(path),
                    true => Location::Unknown,
                    false => Location::Hidden,
                });
            };
            if is_whole || !is_watched {
                names.push(name.clone());
            }
            at = *parent;
        }
        Ok(Location::Unknown)
    }

    /// Whether the reader's paths begin at or below this directory.
    pub(super) fn is_origin(&mut self, directory: InodeId, record: u64) -> OpResult<bool> {
        let mut at = (self.query.paths == PathOrigin::Watched).then_some(self.query.directory);
        for _ in 0..DEPTH_MAX {
            let Some(below) = at.filter(|&at| at != directory) else {
                break;
            };
            at = self
                .level(below, record)?
                .and_then(|level| Some(level.place.as_ref()?.0));
        }
        Ok(at == Some(directory))
    }

    fn level(&mut self, directory: InodeId, record: u64) -> OpResult<Option<&Level>> {
        Ok(match self.levels.entry(directory) {
            Entry::Occupied(known) if record < known.get().until => Some(known.into_mut()),
            entry => read_level(self.state, self.actor, directory, record)?
                .map(|level| &*entry.insert_entry(level).into_mut()),
        })
    }
}

/// The directory must admit a user both with the mode and owner that it had, and with those it has.
fn read_level<S: Store>(
    state: &State<S>,
    actor: Option<&Actor>,
    directory: InodeId,
    record: u64,
) -> OpResult<Option<Level>> {
    let _cache = state.cache.read();
    let rows = &state.store;
    let present = InodeRow::get(rows, directory)?;
    let (from, to) = keys::departures_after(directory, record);
    let (place, until, earlier) = match (rows.scan(&from, &to, 1)?.pop(), &present) {
        (Some((key, value)), _) => {
            let Departure { parent, name, row } = store::decode(&key, &value)?;
            let until =
                keys::departure_record(&key).ok_or_else(|| StoreError::Broken("a departure's key is short".into()))?;
            (Some((parent, name)), until, Some(row))
        }
        (None, Some(_)) if directory == InodeId::ROOT => (None, u64::MAX, None),
        (
            None,
            Some(InodeRow {
                nlink: 1..,
                body: Body::Directory { parent, place, .. },
                ..
            }),
        ) => {
            let Some(entry) = store::get::<DentryRow, _>(rows, &keys::dentry(*parent, Slot(*place)))? else {
                return Ok(None);
            };
            (Some((*parent, entry.name)), u64::MAX, None)
        }
        (None, _) => return Ok(None),
    };
    let mut level = Level {
        place,
        until,
        may_search: true,
        may_list: true,
    };
    if let Some(actor) = actor {
        let checker = Checker::new(rows, state.hasher.as_ref(), SessionId::SYSTEM, actor);
        for row in earlier.iter().chain(&present) {
            let may = checker.directory_rights(directory, row)?;
            level.may_search &= may.execute;
            level.may_list &= may.read;
        }
    }
    Ok(Some(level))
}
