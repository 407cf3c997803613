//! Revoked certificates (docs/internals/access.md).

use dfs_common::confined::ConfinedHost;
use dfs_common::wire::members::{REVOKED_MAX, Revoked};
use dfs_common::{CertificateIssue, NodeName, UserId};

use super::applier::Applier;
use super::machine::State;
use super::people::{confined, enabled};
use super::users::raise_epoch;
use crate::command::Outcome;
use crate::obstacle::OpError;
use crate::store::{self, Rows, Store, StoreError, keys};

#[derive(Debug, thiserror::Error)]
#[error("{REVOKED_MAX} names have revoked certificates; disable the user, or make a new authority")]
struct TooMany;

dfs_common::error_code!(TooMany => NoSpace);

pub(super) fn read<R: Rows + ?Sized>(rows: &R) -> Result<Revoked, StoreError> {
    Ok(store::get(rows, &keys::REVOKED)?.unwrap_or_default())
}

impl<S: Store> Applier<'_, S> {
    pub(super) fn revoke(&mut self, name: NodeName) -> Result<Outcome, StoreError> {
        let mut revoked = read(&self.rows)?;
        let issue = revoked.entry(name).or_default();
        *issue = CertificateIssue(issue.0.saturating_add(1));
        if revoked.len() > REVOKED_MAX {
            return Ok(Outcome::Administered(Err(TooMany.into())));
        }
        self.rows.put(keys::REVOKED, store::encode(&revoked)?);
        // That is how servers notice the change.
        raise_epoch(&mut self.counters);
        Ok(Outcome::Revoked(self.counters.next_session))
    }
}

impl<S: Store> State<S> {
    /// It changes only together with [`Self::sessions_version`].
    pub fn revoked(&self) -> Result<Revoked, StoreError> {
        let _cache = self.cache.read();
        read(&self.store)
    }

    /// The issue that a new certificate of this name needs.
    ///
    /// # Errors
    /// If it is the name of a user who is disabled or does not exist, or of a host that is confined
    /// to a removed volume.
    pub fn issue_of(&self, name: NodeName) -> dfs_common::Result<CertificateIssue> {
        let _cache = self.cache.read();
        let standing = match ConfinedHost::of(name) {
            Some(host) => Some(confined(&self.store, host).map(drop)),
            None => UserId::of(name).map(|id| enabled(&self.store, id).map(drop)),
        };
        match standing {
            Some(Err(OpError::Store(error))) => Err(error.into()),
            Some(Err(OpError::Answer(error))) => Err(error),
            _ => Ok(read(&self.store)?.get(&name.member()).copied().unwrap_or_default()),
        }
    }
}
