//! Sessions of hosts that are confined to a volume.

use dfs_common::{Timestamp, UserId};

use super::applier::Applier;
use super::users;
use crate::command::Outcome;
use crate::store::{Store, StoreError};

impl<S: Store> Applier<'_, S> {
    pub(super) fn open_confined_session(
        &mut self,
        label: &str,
        (id, secret): (UserId, [u8; 32]),
        now: Timestamp,
    ) -> Result<Outcome, StoreError> {
        let opened = self.open_user_session(label, (id, None), now)?;
        // A new epoch tells storage nodes the key.
        if matches!(opened, Outcome::SessionOpened(_)) && users::offer_secret(&mut self.rows, secret, now)? {
            users::raise_epoch(&mut self.counters);
        }
        Ok(opened)
    }
}
