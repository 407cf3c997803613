//! The tokens that users have given, and the sessions that use them.

use std::collections::BTreeMap;

use dfs_common::actor::{Actor, Scope};
use dfs_common::token::TOKEN_MAX_SECONDS;
use dfs_common::wire::gateway::Proof;
use dfs_common::wire::members::MemberKey;
use dfs_common::{
    ErrorCode, Permissions, PrincipalName, SessionId, Timestamp, Token, TokenId, TokenInfo, TokenRequest, User, UserId,
};

use super::machine::State;
use super::people::{acting, enabled, find_user};
use super::refusal::Refusal;
use super::rows::{PAGE_ROWS, SessionRow};
use crate::access::{Checker, Holder};
use crate::name_hash::NameHash;
use crate::obstacle::{OpError, OpResult, answer_or_obstacle};
use crate::rows::{Counters, SignerRow};
use crate::store::{self, Overlay, Rows, Store, StoreError, for_each_row, keys};

/// Maximum number of valid tokens. Each is a row, and issuing one reads them all.
const TOKENS_MAX: usize = 4_096;

/// Maximum number of valid tokens that one user has given, so that no user can use up
/// [`TOKENS_MAX`].
const GIVEN_MAX: usize = 256;

pub(super) const FOR_EVER: Timestamp = Timestamp::from_nanos(i64::MAX);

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
        "{user} has given {given} of {all} tokens, and the limits are {GIVEN_MAX} and {TOKENS_MAX}; revoke one: dfs \
         token revoke"
    )]
    TooMany {
        user: PrincipalName,
        given: usize,
        all: usize,
    },
}

dfs_common::error_code!(TokenError {
    Ended => Unauthorized,
    Unknown => NotFound,
    Empty | WhoseName => InvalidArgument,
    TooMany => Overloaded,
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
    check_number(rows, (giver, &user))?;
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
    record(rows, counters, (new.id, &token), (&user, new.signer))?;
    Ok((token, user))
}

/// `signer` is a key to sign with, if there is none yet.
pub(super) fn record<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    (id, token): (TokenId, &Token),
    (user, signer): (&User, &[u8]),
) -> OpResult<()> {
    check_number(rows, (token.user, user))?;
    rows.put(keys::token(id), store::encode(token)?);
    counters.tokens += 1;
    if !signer.is_empty() && rows.get(&keys::SIGNER)?.is_none() {
        rows.put(keys::SIGNER, store::encode(&SignerRow { key: signer.to_vec() })?);
    }
    Ok(())
}

pub(super) fn ended(id: TokenId) -> OpError {
    TokenError::Ended(id).into()
}

/// Checks whether there is room for another token of this user.
fn check_number<R: Rows + ?Sized>(rows: &R, (giver, user): (UserId, &User)) -> OpResult<()> {
    let known = all(rows)?;
    let given = known.iter().filter(|(_, token)| token.user == giver).count();
    if known.len() >= TOKENS_MAX || given >= GIVEN_MAX {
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
    if !token.as_ref().is_some_and(may) {
        return Err(TokenError::Unknown(id).into());
    }
    let mut heirs: BTreeMap<TokenId, Vec<TokenId>> = BTreeMap::new();
    for (id, token) in all(rows)? {
        if let Some(within) = token.within {
            heirs.entry(within).or_default().push(id);
        }
    }
    let mut gone = vec![id];
    while let Some(id) = gone.pop() {
        forget(rows, counters, id);
        gone.extend(heirs.remove(&id).unwrap_or_default());
    }
    counters.capabilities_are_stale = true;
    counters.access_changes += 1;
    Ok(())
}

/// Removes expired tokens. Their sessions have ended by then; see [`State::refused_sessions`].
pub(super) fn drop_expired<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    counters: &mut Counters,
    now: Timestamp,
) -> Result<(), StoreError> {
    if counters.tokens > 0 {
        let expired = all(rows)?.into_iter().filter(|(_, token)| token.until <= now);
        expired.for_each(|(id, _)| forget(rows, counters, id));
    }
    Ok(())
}

fn forget<S: Rows + ?Sized>(rows: &mut Overlay<'_, S>, counters: &mut Counters, id: TokenId) {
    rows.delete(keys::token(id));
    rows.delete(keys::proof(id));
    counters.tokens = counters.tokens.saturating_sub(1);
}

pub(super) fn all<R: Rows + ?Sized>(rows: &R) -> Result<Vec<(TokenId, Token)>, StoreError> {
    let (from, to) = keys::tokens();
    let found = rows.scan(&from, &to, TOKENS_MAX)?;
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
    pub fn tokens(&self, of: Option<UserId>) -> Result<Vec<TokenInfo>, StoreError> {
        let name = |id| {
            let _cache = self.cache.read();
            let user: Option<User> = store::get(&self.store, &keys::user(id))?;
            user.map(|user| user.name)
                .ok_or_else(|| StoreError::Broken(format!("user {id:?} of a token is gone")))
        };
        let found = {
            let _cache = self.cache.read();
            all(&self.store)?
        };
        let concerns = |token: &Token| of.is_none_or(|user| [token.user, token.holder].contains(&user));
        let mut infos = Vec::new();
        for (id, token) in found.into_iter().filter(|(_, token)| concerns(token)) {
            if self.proof_of(id)? == Some(Proof::S3Key) {
                continue;
            }
            infos.push(TokenInfo {
                id,
                token,
                user: name(token.user)?,
                holder: name(token.holder)?,
                path: self.path_of(token.inode)?,
            });
        }
        Ok(infos)
    }

    /// The path of a directory, as people write it.
    pub fn path_of(&self, directory: dfs_common::InodeId) -> Result<String, StoreError> {
        if directory == Scope::EVERYWHERE {
            return Ok("/".to_owned());
        }
        let Some(path) = self.path_of_directory(directory)? else {
            return Ok("(removed)".to_owned());
        };
        let shown = String::from_utf8_lossy(&path[..path.len().min(PATH_MAX_BYTES)]).into_owned();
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
