//! Banned servers, and conversions between Raft and Byzantine mode (docs/internals/byzantine.md).

use std::collections::BTreeMap;

use dfs_common::wire::byzantine::Ban;
use dfs_common::{ErrorCode, MetaId};
use serde::{Deserialize, Serialize};

use super::applier::Applier;
use super::machine::State;
use crate::command::Outcome;
use crate::store::{self, Rows, Store, StoreError, keys};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversions {
    pub count: u64,
    /// No command takes effect, so all servers stop with the same rows.
    pub is_frozen: bool,
}

impl Conversions {
    pub(super) fn read<R: Rows + ?Sized>(rows: &R) -> Result<Self, StoreError> {
        Ok(store::get(rows, &keys::CONVERSIONS)?.unwrap_or_default())
    }

    /// The key and the value of the row with which the group begins in its new mode.
    pub fn thawed_row(self) -> Result<(Vec<u8>, Vec<u8>), StoreError> {
        Ok((
            keys::CONVERSIONS.to_vec(),
            store::encode(&Self {
                is_frozen: false,
                ..self
            })?,
        ))
    }
}

fn bans<R: Rows + ?Sized>(rows: &R) -> Result<BTreeMap<MetaId, Ban>, StoreError> {
    Ok(store::get(rows, &keys::BANS)?.unwrap_or_default())
}

impl<S: Store> Applier<'_, S> {
    /// The first proof against a machine is kept.
    pub(super) fn ban(&mut self, ban: &Ban) -> Result<Outcome, StoreError> {
        let mut all = bans(&self.rows)?;
        if all.get(&ban.server).is_some_and(|known| known.issue >= ban.issue) {
            return Ok(Outcome::Administered(Err(ErrorCode::Exists.into())));
        }
        all.insert(ban.server, ban.clone());
        self.rows.put(keys::BANS, store::encode(&all)?);
        Ok(Outcome::Administered(Ok(())))
    }

    pub(super) fn convert(&mut self) -> Result<Outcome, StoreError> {
        let count = Conversions::read(&self.rows)?.count + 1;
        self.rows.put(
            keys::CONVERSIONS,
            store::encode(&Conversions { count, is_frozen: true })?,
        );
        self.is_frozen = true;
        Ok(Outcome::Administered(Ok(())))
    }
}

impl<S: Store> State<S> {
    /// The banned servers that have not been replaced.
    pub fn bans(&self) -> Result<Vec<Ban>, StoreError> {
        let cache = self.cache.read();
        let is_present = |ban: &Ban| {
            cache
                .routing
                .moved
                .get(&ban.server)
                .is_none_or(|place| place.issue <= ban.issue)
        };
        Ok(bans(&self.store)?.into_values().filter(is_present).collect())
    }

    pub fn conversions(&self) -> Result<Conversions, StoreError> {
        let _cache = self.cache.read();
        Conversions::read(&self.store)
    }
}
