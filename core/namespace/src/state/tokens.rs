//! The tokens that users have given, and the sessions that use them.

use std::collections::BTreeMap;

use dfs_common::actor::{Actor, Scope};
use dfs_common::confined::ConfinedHost;
use dfs_common::token::TOKEN_MAX_SECONDS;
use dfs_common::wire::gateway::Proof;
use dfs_common::wire::members::MemberKey;
use dfs_common::{
    ErrorCode, Permissions, PrincipalName, SessionId, Timestamp, Token, TokenId, TokenInfo, TokenRequest, User, UserId,
};

use super::machine::State;
use super::people::{acting, confined, enabled, find_user, profile};
use super::refusal::Refusal;
use super::rows::{PAGE_ROWS, SessionRow};
use super::token_index::{self, FOR_EVER};
use crate::access::{Checker, Holder};
use crate::name_hash::NameHash;
use crate::obstacle::{OpError, OpResult, answer_or_obstacle};
use crate::release::has_indexes;
use crate::rows::{Counters, SignerRow};
use crate::store::{self, Overlay, Rows, Store, StoreError, for_each_row, keys};

/// Maximum number of valid tokens in a cluster without indexes, where issuing one reads them all.
const UNINDEXED_MAX: usize = 4_096;

/// Maximum number of valid tokens that one user has made in the name of one user.
const MADE_MAX: usize = 256;

/// Maximum number of valid tokens that others have made in a user's name, by narrowing. One
/// command revokes them all.
const NARROWED_MAX: usize = 4_096;

/// Expired tokens that one command drops.
const DROPPED_MAX: usize = 512;

/// Longer paths are cut off in lists.
const PATH_MAX_BYTES: usize = 4_096;

#[derive(Debug, thiserror::Error)]
enum TokenError {
    #[error("token {0} was revoked or has expired; ask for a new one")]
    Ended(TokenId),
    #[error("you have no token {0}; see: dfs token list")]
    Unknown(TokenId),
    #[error("a token needs a permission, and a time of up to {} days", TOKEN_MAX_SECONDS / 86_400)]
    Empty,
    #[error("an administrator must name the user in whose name the token acts (--as USER); nobody else may")]
    WhoseName,
    #[error(
        "{user} has given {given} of {all} tokens, and the limits are {MADE_MAX} and {UNINDEXED_MAX}; revoke one: \
         dfs token revoke. The second limit ends with: dfs upgrade finalize"
    )]
    TooMany {
        user: PrincipalName,
        given: usize,
        all: usize,
    },
    #[error("a user can have {MADE_MAX} valid tokens and S3 keys in the name of {0}; revoke one: dfs token revoke")]
    TooManyMade(PrincipalName),
    #[error("holders have narrowed the tokens of {0} {NARROWED_MAX} times; revoke one: dfs token revoke")]
    TooManyNarrowed(PrincipalName),
}

dfs_common::error_code!(TokenError {
    Ended => Unauthorized,
    Unknown => NotFound,
    Empty | WhoseName => InvalidArgument,
    // The servers of protocol 36 store this outcome too.
    TooMany => Overloaded,
    TooManyMade | TooManyNarrowed => QuotaExceeded,
});

/// A token that somebody asks for.
#[derive(Debug)]
pub(super) struct NewToken<'a> {
    pub(super) id: TokenId,
    /// `None`: an administrator.
    pub(super) by: Option<UserId>,
    /// The token that it narrows.
    pub(super) within: Option<TokenId>,
    pub(super) request: &'a TokenRequest,
    /// A key to sign with, if there is none yet.
    pub(super) signer: &'a [u8],
}

/// The user in whose name a session acts. `None`: a host's.
///
/// # Errors
/// `Unauthorized` if the user is disabled, or the token is no longer valid.
pub(super) fn actor<R: Rows + ?Sized>(rows: &R, session: &SessionRow) -> OpResult<Option<(UserId, Actor)>> {
    actor_of(
        rows,
        Reader {
            user: session.user,
            token: session.token,
        },
    )
}

/// The same without a session.
pub(super) fn actor_of<R: Rows + ?Sized>(rows: &R, reader: Reader) -> OpResult<Option<(UserId, Actor)>> {
    let Some(holder) = reader.user else { return Ok(None) };
    if let Some(host) = ConfinedHost::of(holder).filter(|_| reader.token.is_none()) {
        return Ok(Some((holder, confined(rows, host)?)));
    }
    let user = enabled(rows, holder)?;
    let Some(token) = reader.token else {
        return Ok(Some((holder, acting(rows, holder, user)?)));
    };
    let asker = user.name;
    let token = of_holder(rows, token, Some(holder))?;
    let user = enabled(rows, token.user)?;
    let scope = Some(Scope::from(token));
    Ok(Some((
        holder,
        Actor {
            user,
            asker,
            scope,
            map: None,
        },
    )))
}

/// The user for whom a gateway asks with this token. The caller checks that it has not expired.
pub(super) fn visitor<R: Rows + ?Sized>(rows: &R, id: TokenId) -> OpResult<Option<(UserId, Actor)>> {
    let (token, _) = find(rows, id)?.zip(proof_of(rows, id)?).ok_or(TokenError::Ended(id))?;
    let (user, token) = (Some(token.user), Some(id));
    actor_of(rows, Reader { user, token })
}

/// `None`: it is no token for gateways.
pub(super) fn proof_of<R: Rows + ?Sized>(rows: &R, id: TokenId) -> Result<Option<Proof>, StoreError> {
    if id.user().is_some() {
        return Ok(Some(Proof::S3Key));
    }
    store::get(rows, &keys::proof(id))
}

/// Somebody who reads without a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reader {
    /// `None`: a host or an administrator.
    pub user: Option<UserId>,
    pub token: Option<TokenId>,
}

/// A recorded token, or the one that a user has without a record.
pub(super) fn find<R: Rows + ?Sized>(rows: &R, id: TokenId) -> Result<Option<Token>, StoreError> {
    match id.user() {
        Some(user) if crate::release::has_protocol_37(rows)? => Ok(Some(Token {
            user,
            holder: user,
            inode: Scope::EVERYWHERE,
            permissions: if user == UserId::ANONYMOUS {
                Permissions::READ
            } else {
                Permissions::ALL
            },
            issued: Timestamp::from_nanos(0),
            until: FOR_EVER,
            within: None,
        })),
        _ => store::get_often(rows, &keys::token(id)),
    }
}

fn of_holder<R: Rows + ?Sized>(rows: &R, id: TokenId, holder: Option<UserId>) -> OpResult<Token> {
    let token = find(rows, id)?.filter(|token| Some(token.holder) == holder);
    Ok(token.ok_or(TokenError::Ended(id))?)
}

/// Checks and records a token. Returns it with the user who gives it.
pub(super) fn issue<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    hasher: &dyn NameHash,
    new: &NewToken<'_>,
    now: Timestamp,
) -> OpResult<(Token, User)> {
    let request = new.request;
    if request.permissions == Permissions::NONE || !(1..=TOKEN_MAX_SECONDS).contains(&request.seconds) {
        return Err(TokenError::Empty.into());
    }
    drop_expired(rows, counters, now)?;
    if let Some(by) = new.by {
        enabled(rows, by)?;
    }
    let find = |name| find_user(rows, hasher, name)?.ok_or_else(|| OpError::from(Refusal::NoUser(name)));
    let within = new.within.map(|id| of_holder(rows, id, new.by)).transpose()?;
    let giver = match (&within, new.by, &request.user) {
        (Some(within), _, None) => within.user,
        (None, Some(by), None) => by,
        (None, None, Some(name)) => find(name)?,
        _ => return Err(TokenError::WhoseName.into()),
    };
    let holder = match &request.holder {
        Some(name) => find(name)?,
        None => new.by.unwrap_or(giver),
    };
    enabled(rows, holder)?;
    let user = enabled(rows, giver)?;
    check_number(rows, (giver, &user), new.by.unwrap_or(giver), now)?;
    let actor = Actor {
        scope: within.map(Scope::from),
        ..Actor::from(user.clone())
    };
    let lent_to = if holder == new.by.unwrap_or(giver) {
        Holder::Giver
    } else {
        Holder::Other
    };
    Checker::new(&*rows, hasher, SessionId::SYSTEM, &actor).may_lend(request.inode, request.permissions, lent_to)?;
    let until = Timestamp::from_nanos(now.nanos.saturating_add(i64::from(request.seconds) * 1_000_000_000));
    let token = Token {
        user: giver,
        holder,
        inode: request.inode,
        permissions: request.permissions,
        issued: now,
        until: within.map_or(until, |within| within.until.min(until)),
        within: new.within,
    };
    record(rows, counters, (new.id, &token, None), new.signer)?;
    Ok((token, user))
}

/// `signer` is a key to sign with, if there is none yet.
pub(super) fn record<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    (id, token, proof): (TokenId, &Token, Option<Proof>),
    signer: &[u8],
) -> OpResult<()> {
    rows.put(keys::token(id), store::encode(token)?);
    if let Some(proof) = proof {
        rows.put(keys::proof(id), store::encode(&proof)?);
    }
    if has_indexes(rows)? {
        index(rows, id, token)?;
    }
    counters.tokens += 1;
    if !signer.is_empty() && rows.get(&keys::SIGNER)?.is_none() {
        rows.put(keys::SIGNER, store::encode(&SignerRow { key: signer.to_vec() })?);
    }
    Ok(())
}

pub(super) fn ended(id: TokenId) -> OpError {
    TokenError::Ended(id).into()
}

/// Adds a recorded token to the indexes.
pub(super) fn index<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, id: TokenId, token: &Token) -> Result<(), StoreError> {
    let within = token.within.map(|within| find(rows, within)).transpose()?.flatten();
    let (proof, maker) = (proof_of(rows, id)?, within.map_or(token.user, |within| within.holder));
    token_index::add(rows, (id, token), proof, maker)
}

/// Checks whether `maker` may have another token in the name of the giver. Each maker has a count
/// of its own, so a holder cannot use up the tokens of the giver.
pub(super) fn check_number<R: Rows + ?Sized>(
    rows: &R,
    (giver, user): (UserId, &User),
    maker: UserId,
    now: Timestamp,
) -> OpResult<()> {
    if has_indexes(rows)? {
        let mut given = token_index::given(rows, giver)?;
        given.retain(|(_, it)| it.until > now);
        let made_by = |user: UserId| given.iter().filter(|(_, it)| it.maker == user).count();
        if made_by(maker) >= MADE_MAX {
            return Err(TokenError::TooManyMade(user.name.clone()).into());
        }
        if maker != giver && given.len() - made_by(giver) >= NARROWED_MAX {
            return Err(TokenError::TooManyNarrowed(user.name.clone()).into());
        }
        return Ok(());
    }
    let known = all(rows)?;
    let given = known.iter().filter(|(_, token)| token.user == giver).count();
    if known.len() >= UNINDEXED_MAX || given >= MADE_MAX {
        let (user, all) = (user.name.clone(), known.len());
        return Err(TokenError::TooMany { user, given, all }.into());
    }
    Ok(())
}

/// Revokes a token, and those that narrow it. An administrator, the giver and the holder may.
pub(super) fn revoke<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    (id, by): (TokenId, Option<UserId>),
) -> OpResult<()> {
    let token: Option<Token> = store::get(rows, &keys::token(id))?;
    let may = |token: &Token| by.is_none_or(|by| [token.user, token.holder].contains(&by));
    let token = token.filter(may).ok_or(TokenError::Unknown(id))?;
    // A token has the giver of the one that it narrows.
    let family: Vec<(TokenId, Option<TokenId>)> = if has_indexes(rows)? {
        let given = token_index::given(rows, token.user)?.into_iter();
        given.map(|(id, it)| (id, it.within)).collect()
    } else {
        all(rows)?.into_iter().map(|(id, it)| (id, it.within)).collect()
    };
    let mut heirs: BTreeMap<Option<TokenId>, Vec<TokenId>> = BTreeMap::new();
    for (id, within) in family {
        heirs.entry(within).or_default().push(id);
    }
    let mut gone = vec![id];
    while let Some(id) = gone.pop() {
        forget(rows, counters, id)?;
        gone.extend(heirs.remove(&Some(id)).unwrap_or_default());
    }
    counters.capabilities_are_stale = true;
    counters.access_changes += 1;
    Ok(())
}

/// Removes expired tokens, or the first of many. Their sessions end in any case; see
/// [`State::refused_sessions`].
pub(super) fn drop_expired<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    now: Timestamp,
) -> Result<(), StoreError> {
    let expired = if counters.tokens == 0 {
        Vec::new()
    } else if has_indexes(rows)? {
        token_index::expired(rows, now, DROPPED_MAX)?
    } else {
        let expired = all(rows)?.into_iter().filter(|(_, token)| token.until <= now);
        expired.map(|(id, _)| id).collect()
    };
    expired.into_iter().try_for_each(|id| forget(rows, counters, id))
}

fn forget<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, counters: &mut Counters, id: TokenId) -> Result<(), StoreError> {
    if has_indexes(rows)?
        && let Some(token) = store::get::<Token, _>(rows, &keys::token(id))?
    {
        let proof = proof_of(rows, id)?;
        token_index::remove(rows, (id, &token), proof);
    }
    rows.delete(keys::token(id));
    rows.delete(keys::proof(id));
    counters.tokens = counters.tokens.saturating_sub(1);
    Ok(())
}

/// All tokens of a cluster without indexes.
pub(super) fn all<R: Rows + ?Sized>(rows: &R) -> Result<Vec<(TokenId, Token)>, StoreError> {
    let (from, to) = keys::tokens();
    let found = rows.scan(&from, &to, UNINDEXED_MAX)?;
    let decode = |(key, value): &(Vec<u8>, Vec<u8>)| {
        let id = keys::token_of(key).ok_or_else(|| StoreError::Broken("a token's key is short".into()))?;
        Ok((id, store::decode(key, value)?))
    };
    found.iter().map(decode).collect()
}

impl<S: Store> State<S> {
    /// The key that signs tokens, as PKCS #8. `None`: there has been no token yet.
    pub fn token_signer(&self) -> Result<Option<Vec<u8>>, StoreError> {
        let _cache = self.cache.read();
        let row: Option<SignerRow> = store::get(&self.store, &keys::SIGNER)?;
        Ok(row.map(|row| row.key))
    }

    /// The public key with which the key service signs tokens. `None`: there is no key service.
    pub fn token_key(&self) -> Result<Option<MemberKey>, StoreError> {
        let _cache = self.cache.read();
        store::get(&self.store, &keys::TOKEN_KEY)
    }

    /// The user with the roles and groups that count, unless the user is disabled.
    pub fn enabled_user(&self, id: UserId) -> dfs_common::Result<User> {
        let _cache = self.cache.read();
        answer_or_obstacle(enabled(&self.store, id)).unwrap_or_else(|_| Err(ErrorCode::Internal.into()))
    }

    pub fn token(&self, id: TokenId) -> Result<Option<Token>, StoreError> {
        let _cache = self.cache.read();
        find(&self.store, id)
    }

    /// Every token, or those that a user has given or holds. S3 keys have a list of their own.
    /// With indexes there may be more; see [`Self::token_page`].
    pub fn tokens(&self, of: Option<UserId>) -> Result<Vec<TokenInfo>, StoreError> {
        let found = {
            let _cache = self.cache.read();
            all(&self.store)?
        };
        let concerns = |token: &Token| of.is_none_or(|user| [token.user, token.holder].contains(&user));
        let mut infos = Vec::new();
        for (id, _) in found.into_iter().filter(|(_, token)| concerns(token)) {
            infos.extend(self.token_info(id)?);
        }
        Ok(infos)
    }

    /// `None`: it or its user is gone, or it is an S3 key.
    pub(super) fn token_info(&self, id: TokenId) -> Result<Option<TokenInfo>, StoreError> {
        let name = |id| {
            let _cache = self.cache.read();
            let user: Option<User> = store::get(&self.store, &keys::user(id))?;
            user.map(|user| user.name)
                .ok_or_else(|| StoreError::Broken(format!("user {id:?} of a token is gone")))
        };
        let proof = self.proof_of(id)?;
        let Some(token) = self.token(id)?.filter(|_| proof != Some(Proof::S3Key)) else {
            return Ok(None);
        };
        if self.is_removed(token.user)? {
            return Ok(None);
        }
        Ok(Some(TokenInfo {
            id,
            token,
            user: name(token.user)?,
            holder: name(token.holder)?,
            path: self.path_of(token.inode)?,
        }))
    }

    fn is_removed(&self, user: UserId) -> Result<bool, StoreError> {
        let _cache = self.cache.read();
        Ok(profile(&self.store, user)?.is_removed)
    }

    /// The path of a directory, as people write it.
    pub fn path_of(&self, directory: dfs_common::InodeId) -> Result<String, StoreError> {
        if directory == Scope::EVERYWHERE {
            return Ok("/".to_owned());
        }
        let Some(path) = self.path_of_directory(directory)? else {
            return Ok("(removed)".to_owned());
        };
        // A byte that is no UTF-8 becomes three, so the text is cut again.
        let mut shown = String::from_utf8_lossy(&path[..path.len().min(PATH_MAX_BYTES)]).into_owned();
        shown.truncate(shown.floor_char_boundary(PATH_MAX_BYTES));
        Ok(if shown.is_empty() { "/".to_owned() } else { shown })
    }

    /// Whether sessions may have to end because their tokens do.
    pub fn has_tokens(&self) -> bool {
        self.cache.read().counters.tokens > 0
    }

    /// Sessions that still exist but may no longer do anything: those of disabled users, and of
    /// tokens that are no longer valid.
    pub fn refused_sessions(&self, now: Timestamp) -> Result<Vec<SessionId>, StoreError> {
        let _cache = self.cache.read();
        let mut refused = Vec::new();
        let sessions = (keys::session(SessionId(0)), keys::session(SessionId(u64::MAX)));
        for_each_row(&self.store, sessions, PAGE_ROWS, |(key, value)| {
            let row: SessionRow = store::decode(&key, &value)?;
            if row.user.is_none() {
                return Ok(());
            }
            let token: Option<Token> = match row.token {
                Some(token) => store::get(&self.store, &keys::token(token))?,
                None => None,
            };
            let has_expired = token.is_some_and(|token| token.until <= now);
            let is_refused = match actor(&self.store, &row) {
                Err(OpError::Store(error)) => return Err(error),
                other => other.is_err(),
            };
            if has_expired || is_refused {
                refused.extend(keys::first_id(&key).map(SessionId));
            }
            Ok(())
        })?;
        Ok(refused)
    }
}
