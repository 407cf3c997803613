//! The users of the cluster, and their sessions.

use dfs_common::access::{DataPlace, FIRST_USER};
use dfs_common::actor::Actor;
use dfs_common::clone::Layer;
use dfs_common::confined::ConfinedHost;
use dfs_common::inline::Placement;
use dfs_common::wire::meta::ChangeRequest;
use dfs_common::wire::namespace::{AccessAnswer, NamespaceAnswer, NamespaceRead};
use dfs_common::{
    AccessEpoch, AccessKey, Capability, CutEpoch, InodeId, NodeName, PrincipalName, SessionId, Timestamp, TokenId,
    User, UserId,
};

use super::machine::State;
use super::people::{acting, find_caller, in_effect, name_key};
use super::refusal::Refusal;
use super::rows::SessionRow;
use super::{token_index, tokens};
use crate::access::{Checker, data_rights, explain, governing};
use crate::name_hash::NameHash;
use crate::obstacle::{Obstacle, OpError, OpResult, answer_or_obstacle};
use crate::release::has_indexes;
use crate::rows::{Counters, InodeRow, SecretRow};
use crate::store::{self, Overlay, Rows, Store, StoreError, keys};
use crate::transaction::need_inode;

/// Maximum validity of capabilities. A user who can no longer reach a file because it was moved may
/// still use its data until then.
const EPOCH_MINUTES: i64 = 10;

/// A session that asks, perhaps for the caller of a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sender {
    pub session: SessionId,
    /// That caller's S3 key or bearer token.
    pub visitor: Option<TokenId>,
}

impl From<SessionId> for Sender {
    fn from(session: SessionId) -> Self {
        Self { session, visitor: None }
    }
}

/// The user who asks. `None`: a host or the system.
///
/// # Errors
/// If the session has ended, so that its owner is unknown, or if the user is disabled.
pub(super) fn user_of<R: Rows + ?Sized>(
    rows: &R,
    counters: &Counters,
    sender: impl Into<Sender>,
) -> OpResult<Option<(UserId, Actor)>> {
    let Sender { session, visitor } = sender.into();
    if session == SessionId::SYSTEM && visitor.is_none() {
        return Ok(None);
    }
    // Even a cluster without users has these.
    let is_built_in = |user| user == UserId::ANONYMOUS || ConfinedHost::of(user).is_some();
    match (
        store::get_often::<SessionRow, _>(rows, &keys::session(session))?,
        visitor,
    ) {
        (Some(_), Some(token)) => tokens::visitor(rows, token),
        (Some(row), None) if counters.next_user.0 != FIRST_USER || row.user.is_some_and(is_built_in) => {
            tokens::actor(rows, &row)
        }
        (Some(_), None) => Ok(None),
        // Without a key for capabilities, only hosts have had sessions.
        (None, None) if counters.next_user.0 == FIRST_USER && rows.get(&keys::SECRET)?.is_none() => Ok(None),
        _ => Err(Refusal::SessionExpired(session).into()),
    }
}

/// The key with which storage nodes check capabilities. `None`: there are no users yet.
pub(super) fn access_key<R: Rows + ?Sized>(rows: &R, counters: &Counters) -> Result<Option<AccessKey>, StoreError> {
    let row: Option<SecretRow> = store::get(rows, &keys::SECRET)?;
    Ok(row.map(|row| AccessKey {
        epoch: counters.access_epoch,
        secret: row.secret,
    }))
}

/// The access list of an inode, and what it lets a user do.
pub(super) fn access<R: Rows + ?Sized>(
    rows: &R,
    hasher: &dyn NameHash,
    (session, asker): (SessionId, Option<&(UserId, Actor)>),
    (inode, about): (InodeId, Option<&PrincipalName>),
) -> OpResult<NamespaceAnswer> {
    if let Some((_, asker)) = asker {
        let user = about.cloned();
        Checker::new(rows, hasher, session, asker).check_read(&NamespaceRead::Access { inode, user })?;
    }
    let list = governing(rows, &need_inode(rows, session, inode)?)?;
    let user = match about {
        Some(name) => {
            let unknown = || Refusal::NoUser(name);
            let id = find_caller(rows, hasher, name)?.ok_or_else(unknown)?;
            let user = super::people::user(rows, id)?.ok_or_else(unknown)?;
            let actor = acting(rows, id, in_effect(rows, user)?)?;
            Some(explain(&Checker::new(rows, hasher, session, &actor), inode)?)
        }
        None => None,
    };
    Ok(NamespaceAnswer::Access(AccessAnswer { list, user }))
}

/// Adds a user. `secret` becomes the key of capabilities if there is none yet.
pub(super) fn add<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    hasher: &dyn NameHash,
    (user, secret): (&User, [u8; 32]),
    now: Timestamp,
) -> OpResult<UserId> {
    user.check().map_err(OpError::Answer)?;
    if find_caller(rows, hasher, &user.name)?.is_some() {
        return Err(Refusal::UserExists(&user.name).into());
    }
    let id = insert(rows, counters, hasher, user)?;
    offer_secret(rows, secret, now)?;
    raise_epoch(counters);
    Ok(id)
}

/// Gives a user with a new name the next number.
pub(super) fn insert<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    hasher: &dyn NameHash,
    user: &User,
) -> Result<UserId, StoreError> {
    let id = counters.next_user;
    counters.next_user = UserId(id.0 + 1);
    rows.put(keys::user(id), store::encode(user)?);
    rows.put(name_key(hasher, &user.name), store::encode(&id)?);
    Ok(id)
}

/// Makes this the key of capabilities if there is none yet. Returns whether it has done so.
pub(super) fn offer_secret<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    secret: [u8; 32],
    now: Timestamp,
) -> Result<bool, StoreError> {
    let is_first = rows.get(&keys::SECRET)?.is_none();
    if is_first {
        rows.put(keys::SECRET, store::encode(&SecretRow { secret, since: now })?);
    }
    Ok(is_first)
}

/// Replaces everything about a user but the name.
pub(super) fn set<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    (id, user): (UserId, &User),
) -> OpResult<()> {
    user.check().map_err(OpError::Answer)?;
    let before: Option<User> = store::get(rows, &keys::user(id))?;
    if before.is_none_or(|before| before.name != user.name) {
        return Err(Refusal::NotOfNumber(&user.name, id).into());
    }
    rows.put(keys::user(id), store::encode(user)?);
    counters.capabilities_are_stale = true;
    counters.access_changes += 1;
    Ok(())
}

/// Ends the validity of all capabilities, if they are old or users have lost permissions since.
pub(super) fn renew_capabilities<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    now: Timestamp,
) -> Result<(), StoreError> {
    let row: Option<SecretRow> = store::get(rows, &keys::SECRET)?;
    if let Some(row) = row.filter(|row| is_old(row, now) || counters.capabilities_are_stale) {
        counters.capabilities_are_stale = false;
        rows.put(keys::SECRET, store::encode(&SecretRow { since: now, ..row })?);
        raise_epoch(counters);
        tokens::drop_expired(rows, counters, now)?;
    } else if has_indexes(rows)? {
        tokens::drop_expired(rows, counters, now)?;
    }
    Ok(())
}

const fn is_old(row: &SecretRow, now: Timestamp) -> bool {
    now.nanos.saturating_sub(row.since.nanos) > EPOCH_MINUTES * 60 * 1_000_000_000
}

pub(super) const fn raise_epoch(counters: &mut Counters) {
    counters.access_epoch = AccessEpoch(counters.access_epoch.0 + 1);
}

impl<S: Store> State<S> {
    /// The name in the certificate that opened this session. `None`: it has ended.
    pub fn owner_of(&self, session: SessionId) -> Result<Option<NodeName>, StoreError> {
        let _cache = self.cache.read();
        let row: Option<SessionRow> = store::get_often(&self.store, &keys::session(session))?;
        Ok(row.map(|row| row.client))
    }

    /// A capability for the data of one file.
    ///
    /// # Errors
    /// An obstacle that must be removed first.
    pub fn capability(&self, session: SessionId, inode: InodeId) -> Result<dfs_common::Result<Capability>, Obstacle> {
        answer_or_obstacle((|| {
            let cache = self.cache.read();
            let (rows, counters) = (&self.store, &cache.counters);
            let (id, user) = user_of(rows, counters, session)?.ok_or(Refusal::Host)?;
            let key = access_key(rows, counters)?.ok_or(Refusal::Host)?;
            if inode.snapshot().is_some() {
                drop(cache);
                return Ok(key.grant(id, session, self.snapshot_data(session, &user, inode)?, (true, false)));
            }
            let (allowed, data) = data_rights(&Checker::new(rows, self.hasher.as_ref(), session, &user), inode)?;
            let is_standby = cache.snapshots.protection.standby.is_some();
            // No purge would remove what is written to its chain.
            let is_inline = InodeRow::get(rows, inode)?.is_some_and(|row| row.placement() == Placement::Inline);
            Ok(key.grant(id, session, data, (allowed.0, allowed.1 && !is_standby && !is_inline)))
        })())
    }

    /// For the bases of a file whose own capability is this one.
    pub fn base_capabilities(
        &self,
        user: UserId,
        inode: InodeId,
        own: &Capability,
    ) -> Result<Vec<Capability>, StoreError> {
        let row = self.row_of(inode)?;
        let layers = row
            .as_ref()
            .and_then(InodeRow::layers)
            .filter(|layers| !layers.is_empty());
        let Some(layers) = layers else { return Ok(Vec::new()) };
        let cache = self.cache.read();
        // In the epoch of the check, so that a loss of rights since then ends them too.
        let key = access_key(&self.store, &cache.counters)?.map(|key| AccessKey {
            epoch: own.epoch,
            ..key
        });
        let grant = |(layer, _): (&Layer, _)| {
            let place = DataPlace {
                data: layer.base.data,
                cut: CutEpoch::NONE,
                table: layer.layout.table,
                volume: own.volume,
                snapshot: layer.base.slot(),
            };
            Some(key?.grant(user, own.session, place, (true, false)))
        };
        Ok(layers.visible().filter_map(grant).collect())
    }

    /// Whether a user's session may make this change now. Everything is checked again when it is
    /// made.
    ///
    /// # Errors
    /// An obstacle that must be removed first.
    pub fn check_change(&self, change: &ChangeRequest) -> Result<dfs_common::Result<()>, Obstacle> {
        let (cache, session) = (self.cache.read(), change.session);
        answer_or_obstacle((|| match user_of(&self.store, &cache.counters, session)? {
            Some((_, user)) => {
                let user = user.for_caller(change.caller);
                Checker::new(&self.store, self.hasher.as_ref(), session, &user).check_change(&change.op)
            }
            None => Ok(()),
        })())
    }

    /// Whether there has ever been a user.
    pub fn has_users(&self) -> bool {
        self.cache.read().counters.next_user.0 != FIRST_USER
    }

    /// Whether there has ever been a user or a confined host.
    pub fn has_capabilities(&self) -> Result<bool, StoreError> {
        let _cache = self.cache.read();
        Ok(self.store.get(&keys::SECRET)?.is_some())
    }

    /// Whether capabilities are due to be renewed, or the last renewal has left expired tokens.
    pub fn has_old_capabilities(&self, now: Timestamp) -> Result<bool, StoreError> {
        let cache = self.cache.read();
        let row: Option<SecretRow> = store::get(&self.store, &keys::SECRET)?;
        let Some(row) = row else { return Ok(false) };
        Ok(is_old(&row, now)
            || cache.counters.capabilities_are_stale
            || !token_index::expired(&self.store, row.since, 1)?.is_empty())
    }

    /// Rises when mounts may have cached more than their users may now see.
    pub fn access_changes(&self) -> u64 {
        self.cache.read().counters.access_changes
    }
}
