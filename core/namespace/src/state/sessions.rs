//! The sessions that exist.

use std::collections::BTreeSet;
use std::sync::Arc;

use dfs_common::wire::meta::LiveSessions;
use dfs_common::{AccessEpoch, SessionId, Timestamp, UserId};

use super::machine::{Cache, State};
use super::rows::{PAGE_ROWS, SessionRow};
use super::users::access_key;
use crate::locked::locked_files;
use crate::store::{self, Rows, Store, StoreError, for_each_row, keys};

/// A session as the state records it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionInfo {
    pub session: SessionId,
    pub label: String,
    pub opened_at: Timestamp,
    /// Files in which it has locks.
    pub locked_files: u32,
    /// `None`: a host's.
    pub user: Option<UserId>,
}

/// See [`State::sessions_version`].
pub type SessionsVersion = (SessionId, u64, AccessEpoch, u64);

fn version(
    Cache {
        counters, snapshots, ..
    }: &Cache,
) -> SessionsVersion {
    (
        counters.next_session,
        counters.sessions,
        counters.access_epoch,
        snapshots.live.revision,
    )
}

impl<S: Store> State<S> {
    /// Every session, in order of ids.
    pub fn sessions(&self) -> Result<Vec<SessionInfo>, StoreError> {
        let _cache = self.cache.read();
        let mut sessions = Vec::new();
        let all = (keys::session(SessionId(0)), keys::session(SessionId(u64::MAX)));
        for_each_row(&self.store, all, PAGE_ROWS, |(key, value)| {
            let row: SessionRow = store::decode(&key, &value)?;
            let id = keys::first_id(&key).ok_or_else(|| StoreError::Broken("a session's key is short".into()))?;
            sessions.push(SessionInfo {
                session: SessionId(id),
                label: row.label,
                opened_at: row.opened_at,
                locked_files: locked_files(&self.store, SessionId(id))?,
                user: row.user,
            });
            Ok(())
        })?;
        Ok(sessions)
    }

    /// Identifies the present list of live sessions. Session ids are never used again, so the next
    /// id and the number of live sessions differ from those of every earlier list.
    pub fn sessions_version(&self) -> SessionsVersion {
        version(&self.cache.read())
    }

    /// The live sessions, with their [`Self::sessions_version`].
    pub fn live_sessions(&self) -> Result<(SessionsVersion, LiveSessions), StoreError> {
        let cache = self.cache.read();
        let mut live = BTreeSet::new();
        let all = (keys::session(SessionId(0)), keys::session(SessionId(u64::MAX)));
        for_each_row(&self.store, all, PAGE_ROWS, |(key, _)| {
            let id = keys::first_id(&key).ok_or_else(|| StoreError::Broken("a session's key is short".into()))?;
            live.insert(SessionId(id));
            Ok(())
        })?;
        let next = cache.counters.next_session;
        let access = access_key(&self.store, &cache.counters)?;
        let revoked = super::revoked::read(&self.store)?;
        Ok((
            version(&cache),
            LiveSessions {
                next,
                live,
                access,
                revoked,
                key_servers: super::key_servers::moved(&self.store)?,
                snapshots: Arc::clone(&cache.snapshots.live),
            },
        ))
    }

    pub fn has_session(&self, session: SessionId) -> Result<bool, StoreError> {
        let _cache = self.cache.read();
        Ok(self.store.get(&keys::session(session))?.is_some())
    }
}
