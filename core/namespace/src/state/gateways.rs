//! S3 keys, bearer tokens and rate limits. A key is a token like any other, so it is revoked and
//! limited in the same way. A second row says that only gateways accept it.

use dfs_common::actor::Scope;
use dfs_common::wire::gateway::{
    BEARER_MAX_SECONDS, GatewayToken, Identity, Limited, OVERRIDES_MAX, Proof, Rate, RateLimits,
};
use dfs_common::{Permissions, Timestamp, Token, TokenId, User, UserId};

use super::applier::{Applier, Ask};
use super::machine::State;
use super::people::{enabled, find_user, profile};
use super::refusal::Refusal;
use super::token_index::FOR_EVER;
use super::tokens::{self, proof_of};
use crate::command::Outcome;
use crate::obstacle::{OpError, OpResult};
use crate::store::{self, Rows, Store, StoreError, keys};

#[derive(Debug, thiserror::Error)]
enum Invalid {
    #[error("a token for gateways needs a permission, and a bearer token a time of up to {} hours", BEARER_MAX_SECONDS / 3_600)]
    Terms,
    #[error("an administrator must name the user (--as USER); a user may ask only for a bearer token of their own")]
    Whose,
    #[error("a mapped host cannot use gateways; name a user or a service")]
    Host,
    #[error("a rate and its burst must be at least 1, and {OVERRIDES_MAX} users and roles may have their own")]
    Rate,
}

dfs_common::error_code!(Invalid => InvalidArgument);

impl<S: Store> Applier<'_, S> {
    pub(super) fn issue_gateway_token(
        &mut self,
        (id, by): (TokenId, Option<UserId>),
        request: &GatewayToken,
        signer: &[u8],
        now: Timestamp,
    ) -> Result<Outcome, StoreError> {
        let before = self.counters;
        let issued = self.new_gateway_token(by, request, now).and_then(|(token, user)| {
            tokens::check_number(&self.rows, (token.user, &user), token.user, now)?;
            tokens::record(
                &mut self.rows,
                &mut self.counters,
                (id, &token, Some(request.proof)),
                signer,
            )?;
            Ok((id, token, user))
        });
        match issued {
            Ok(issued) => Ok(Outcome::TokenIssued(Ok(issued))),
            Err(refused) => {
                self.counters = before;
                self.administered(Err(refused))
            }
        }
    }

    fn new_gateway_token(
        &mut self,
        by: Option<UserId>,
        request: &GatewayToken,
        now: Timestamp,
    ) -> OpResult<(Token, User)> {
        let is_short = request
            .seconds
            .is_some_and(|seconds| (1..=BEARER_MAX_SECONDS).contains(&seconds));
        if request.permissions == Permissions::NONE || (request.proof == Proof::Bearer && !is_short) {
            return Err(Invalid::Terms.into());
        }
        let user = match (by, &request.user, request.proof) {
            (Some(by), None, Proof::Bearer) => by,
            (None, Some(name), _) => find_user(&self.rows, self.hasher, name)?.ok_or(Refusal::NoUser(name))?,
            _ => return Err(Invalid::Whose.into()),
        };
        if profile(&self.rows, user)?.kind.map().is_some() {
            return Err(Invalid::Host.into());
        }
        tokens::drop_expired(&mut self.rows, &mut self.counters, now)?;
        let after = |seconds: u32| Timestamp::from_nanos(now.nanos.saturating_add(i64::from(seconds) * 1_000_000_000));
        let token = Token {
            user,
            holder: user,
            inode: Scope::EVERYWHERE,
            permissions: request.permissions,
            issued: now,
            until: request.seconds.map_or(FOR_EVER, after),
            within: None,
        };
        Ok((token, enabled(&self.rows, user)?))
    }

    pub(super) fn open_gateway_session(
        &mut self,
        label: &str,
        id: TokenId,
        (now, asker): Ask,
    ) -> Result<Outcome, StoreError> {
        let token = tokens::find(&self.rows, id)?;
        let token = token.filter(|token| token.until > now).zip(proof_of(&self.rows, id)?);
        let Some(((token, _), gateway)) = token.zip(asker) else {
            return self.administered(Err(tokens::ended(id)));
        };
        if let Err(refused) = enabled(&self.rows, token.user) {
            return self.administered(Err(refused));
        }
        Ok(Outcome::SessionOpened(self.open_session(
            label,
            (gateway, Some(token.user)),
            Some(id),
            now,
        )?))
    }

    pub(super) fn set_rate(&mut self, whose: &Limited, rate: Option<Rate>) -> Result<Outcome, StoreError> {
        if let Limited::User(name) = whose
            && super::people::find_caller(&self.rows, self.hasher, name)?.is_none()
        {
            return self.administered(Err(Refusal::NoUser(name).into()));
        }
        let mut limits: RateLimits = store::get(&self.rows, &keys::RATES)?.unwrap_or_default();
        limits.0.remove(whose);
        limits.0.extend(rate.map(|rate| (whose.clone(), rate)));
        if limits.0.len() > OVERRIDES_MAX
            || matches!(
                rate,
                Some(Rate::Limited { per_second: 0, .. } | Rate::Limited { burst: 0, .. })
            )
        {
            return self.administered(Err(OpError::from(Invalid::Rate)));
        }
        self.rows.put(keys::RATES, store::encode(&limits)?);
        self.administered(Ok(()))
    }
}

fn identity(id: TokenId, token: &Token, user: User) -> Identity {
    Identity {
        token: id,
        id: token.user,
        name: user.name,
        uid: user.uid,
        permissions: token.permissions,
        issued: token.issued,
        until: Some(token.until).filter(|&until| until != FOR_EVER),
    }
}

impl<S: Store> State<S> {
    pub fn proof_of(&self, id: TokenId) -> Result<Option<Proof>, StoreError> {
        let _cache = self.cache.read();
        proof_of(&self.store, id)
    }

    /// `None`: there is no valid token of that kind.
    pub fn identify(&self, id: TokenId, proof: Proof, now: Timestamp) -> dfs_common::Result<Option<Identity>> {
        match self.token(id)?.filter(|token| token.until > now) {
            Some(token) if self.proof_of(id)? == Some(proof) => {
                Ok(Some(identity(id, &token, self.enabled_user(token.user)?)))
            }
            _ => Ok(None),
        }
    }

    /// With indexes there may be more; see [`Self::s3_key_page`].
    pub fn s3_keys(&self) -> Result<Vec<Identity>, StoreError> {
        let all = {
            let _cache = self.cache.read();
            tokens::all(&self.store)?
        };
        all.into_iter()
            .filter_map(|(id, _)| self.s3_key(id).transpose())
            .collect()
    }

    /// `None`: it or its user is gone, or it is another kind of token.
    pub(super) fn s3_key(&self, id: TokenId) -> Result<Option<Identity>, StoreError> {
        let _cache = self.cache.read();
        let (Some(token), Some(Proof::S3Key)) = (tokens::find(&self.store, id)?, proof_of(&self.store, id)?) else {
            return Ok(None);
        };
        let user: Option<User> = store::get(&self.store, &keys::user(token.user))?;
        if user.as_ref().is_some_and(|it| it.disabled) && super::people::profile(&self.store, token.user)?.is_removed {
            return Ok(None);
        }
        Ok(user.map(|user| identity(id, &token, user)))
    }

    pub fn rate_limits(&self) -> Result<RateLimits, StoreError> {
        let _cache = self.cache.read();
        Ok(store::get(&self.store, &keys::RATES)?.unwrap_or_default())
    }

    /// Gateways ask for this with most requests of a user who calls seldom.
    pub fn rate_of(&self, user: &User) -> Result<Rate, StoreError> {
        let _cache = self.cache.read();
        match self.store.value(&keys::RATES)? {
            Some(row) => Ok(store::decode_often::<RateLimits>(&keys::RATES, &row)?.of(user)),
            None => Ok(Rate::default()),
        }
    }
}
