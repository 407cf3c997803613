//! Sessions of hosts that are confined to a volume.

use dfs_common::actor::Actor;
use dfs_common::confined::ConfinedHost;
use dfs_common::{Timestamp, UserId};

use super::applier::Applier;
use super::refusal::Refusal;
use super::users;
use crate::command::Outcome;
use crate::obstacle::OpResult;
use crate::release::has_protocol_37;
use crate::store::{Rows, Store, StoreError};
use crate::volumes;

/// # Errors
/// If its volume is gone.
pub(super) fn actor<R: Rows + ?Sized>(rows: &R, host: ConfinedHost) -> OpResult<Actor> {
    if !has_protocol_37(rows)? {
        return Err(Refusal::NoNumber(host.id()).into());
    }
    let volume = volumes::existing(rows, host.volume())?;
    Ok(host.actor(volume.ok_or(Refusal::VolumeRemoved(host.volume()))?.root))
}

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
