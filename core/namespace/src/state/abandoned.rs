//! Commands and questions about inode numbers that no file has got.

use dfs_common::{InodeId, SessionId, Timestamp};

use super::applier::Applier;
use super::machine::State;
use crate::abandoned::{self, Abandoned};
use crate::command::Outcome;
use crate::rows::HoldRow;
use crate::store::{self, Rows, Store, StoreError, keys};

impl<S: Store> Applier<'_, S> {
    /// A late copy finds another reservation, and does nothing.
    pub(super) fn abandon(&mut self, session: SessionId, end: InodeId, now: Timestamp) -> Result<Outcome, StoreError> {
        let key = keys::hold(session);
        if let Some(row) = store::get::<HoldRow, _>(&self.rows, &key)?.filter(|row| row.end == end) {
            abandoned::note(&mut self.rows, row.first..end, now)?;
            self.rows.put(key, store::encode(&HoldRow { first: end, ..row })?);
        }
        Ok(Outcome::Done)
    }

    pub(super) fn swept(&mut self, numbers: &Abandoned) -> Outcome {
        self.rows.delete(numbers.key());
        Outcome::Done
    }
}

impl<S: Store> State<S> {
    /// The numbers that were abandoned first, if that was before this time.
    pub fn abandoned_before(&self, time: Timestamp) -> Result<Option<Abandoned>, StoreError> {
        let _cache = self.cache.read();
        let (from, to) = (keys::abandoned(Timestamp::from_nanos(0), 0), keys::abandoned(time, 1));
        let first = self.store.scan(&from, &to, 1)?.pop();
        first.map(|(key, value)| store::decode(&key, &value)).transpose()
    }
}
