//! The cluster's protocol, which only rises (docs/guides/upgrading.md).

use dfs_common::SessionId;
use dfs_common::wire::Protocols;

use super::applier::Applier;
use super::machine::State;
use super::{principals, tokens, user_index};
use crate::command::Outcome;
use crate::release::{has_indexes, has_protocol_37};
use crate::store::{self, Store, StoreError, keys};

impl<S: Store> Applier<'_, S> {
    pub(super) fn finalize(&mut self, protocol: u32) -> Result<Outcome, StoreError> {
        if store::get::<u32, _>(&self.rows, &keys::PROTOCOL)? < Some(protocol) {
            self.rows.put(keys::PROTOCOL, store::encode(&protocol)?);
        }
        if has_protocol_37(&self.rows)? && !has_indexes(&self.rows)? {
            self.build_indexes()?;
        }
        Ok(Outcome::Administered(Ok(())))
    }

    /// One command suffices: protocol 36 sends all users in one message, and has few tokens.
    fn build_indexes(&mut self) -> Result<(), StoreError> {
        self.rows.put(keys::INDEXED, store::encode(&self.counters.next_volume)?);
        for principal in principals::all(&self.rows, self.hasher)? {
            user_index::update(&mut self.rows, self.hasher, None, &principal)?;
        }
        for (id, token) in tokens::all(&self.rows)? {
            tokens::index(&mut self.rows, id, &token)?;
        }
        Ok(())
    }
}

impl<S: Store> State<S> {
    /// If the stored one is older than this program knows, all servers were upgraded together.
    pub fn protocol(&self) -> Result<u32, StoreError> {
        let _cache = self.cache.read();
        let stored: Option<u32> = store::get(&self.store, &keys::PROTOCOL)?;
        Ok(stored.unwrap_or(0).max(Protocols::OURS.oldest))
    }

    /// Whether no session was ever opened.
    pub fn is_unused(&self) -> bool {
        self.cache.read().counters.next_session == SessionId::SYSTEM.next()
    }
}
