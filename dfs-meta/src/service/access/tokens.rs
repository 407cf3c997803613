//! Issues, checks and revokes tokens. What one may contain is decided in `dfs_namespace`.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::gateway::{GATEWAY_HOLDER, GatewayToken, Proof};
use dfs_common::{Error, ErrorCode, NodeName, Result, Role, SessionId, Token, TokenId, TokenRequest, User, UserId};
use dfs_crypto::token::{Claims, Confirmation, Signer, TokenError, issuer, key_set, verify};
use dfs_namespace::command::{CommandKind, Outcome};
use tokio::time::Instant;
use tracing::info;

use super::users;
use crate::service::request_error::RequestError;
use crate::service::requester::Requester;
use crate::service::shared::{Shared, unexpected};
use dfs_common::wire::meta::MetaResponse;

#[derive(Debug, thiserror::Error)]
#[error("token {0} is not signed: it has ended, or somebody else has asked for it")]
struct NotAsked(TokenId);

dfs_common::error_code!(NotAsked => Unauthorized);

/// Verifies a token that its holder shows.
pub(crate) async fn shown(shared: &Shared, peer: NodeName, text: &str) -> Result<(TokenId, Token)> {
    shared.consensus.read_barrier().await?;
    let claims = verified(shared, text)?;
    if claims.cnf.kid != peer.to_string() {
        return Err(TokenError::OtherHolder(claims.cnf.kid).into());
    }
    let id: TokenId = claims.jti.parse()?;
    let token = shared.state.token(id)?.ok_or_else(|| RequestError::Revoked {
        token: id,
        giver: &claims.sub,
    })?;
    Ok((id, token))
}

pub(super) fn verified(shared: &Shared, text: &str) -> Result<Claims> {
    let now = seconds(shared.clock.command_time().nanos);
    Ok(verify(text, &public_keys(shared)?, shared.cluster, now)?)
}

fn signer(shared: &Shared) -> Result<Option<Signer>> {
    let key = shared.state.token_signer()?;
    Ok(key.map(|key| Signer::load(&key)).transpose()?)
}

/// A cluster that got its key servers later may have valid tokens of both signers.
fn public_keys(shared: &Shared) -> Result<String> {
    let own = signer(shared)?.map(|signer| signer.public_key());
    Ok(key_set(shared.state.token_key()?.into_iter().chain(own)))
}

fn seconds(nanos: i64) -> u64 {
    u64::try_from(nanos / 1_000_000_000).unwrap_or(0)
}

pub(crate) async fn issue(
    shared: &Arc<Shared>,
    by: Requester,
    request: TokenRequest,
    within: Option<String>,
    time: Duration,
) -> Result<MetaResponse> {
    let peer = by.name;
    let within = match within {
        Some(text) => Some(shown(shared, peer, &text).await?.0),
        None => None,
    };
    let command = |id, signer| CommandKind::IssueToken {
        id,
        by: UserId::of(peer),
        within,
        request,
        signer,
    };
    record(shared, by, command, time).await
}

pub(crate) async fn issue_for_gateways(
    shared: &Arc<Shared>,
    by: Requester,
    request: GatewayToken,
    time: Duration,
) -> Result<MetaResponse> {
    let command = |id, signer| CommandKind::IssueGatewayToken {
        id,
        by: UserId::of(by.name),
        request,
        signer,
    };
    record(shared, by, command, time).await
}

/// `command` gets the token's id, and a key to sign with if the cluster may need one.
async fn record(
    shared: &Arc<Shared>,
    by: Requester,
    command: impl FnOnce(TokenId, Vec<u8>) -> CommandKind,
    time: Duration,
) -> Result<MetaResponse> {
    let peer = by.name;
    let id = TokenId(shared.secret(by.id.step(0))?[..16].try_into().unwrap_or_default());
    let signs_here = shared.state.token_key()?.is_none();
    let command = command(
        id,
        if signs_here {
            Signer::from_seed(&shared.secret(by.id.step(1))?)?.to_vec()
        } else {
            Vec::new()
        },
    );
    let until = Instant::now() + time;
    // A further copy gets the id that the first one has drawn.
    let (id, token, user) = match shared
        .propose_claimed(by.once(command), SessionId::SYSTEM, &[], until)
        .await?
    {
        (Outcome::TokenIssued(issued), _) => issued?,
        (Outcome::Administered(Err(refused)), _) => return Err(refused),
        (other, _) => return Err(unexpected(&other)),
    };
    info!(%peer, %id, user = %user.name, inode = token.inode.0, permissions = %token.permissions, "a token is issued");
    if !signs_here || shared.state.proof_of(id)? == Some(Proof::S3Key) {
        return Ok(MetaResponse::TokenRecorded(id));
    }
    let signer = signer(shared)?.ok_or_else(|| Error::from(ErrorCode::Internal))?;
    Ok(MetaResponse::TokenIssued(
        signer.sign(&claims(shared, id, &token, &user)?)?,
    ))
}

/// What the key service is to sign, as JSON. Only those who may have asked for the token get it.
pub(crate) async fn claims_for(shared: &Shared, asker: NodeName, id: TokenId) -> Result<String> {
    shared.consensus.read_barrier().await?;
    let token = shared.state.token(id)?;
    let within = token.and_then(|token| token.within);
    let narrower = within.map(|within| shared.state.token(within)).transpose()?.flatten();
    let may = |token: &Token| match UserId::of(asker) {
        Some(user) => user == narrower.map_or(token.user, |within| within.holder),
        None => asker.role == Role::Admin,
    };
    let is_signable = shared.state.proof_of(id)? != Some(Proof::S3Key);
    let Some(token) = token.filter(|token| is_signable && may(token)) else {
        let refusal = Error::from(NotAsked(id));
        shared.denials.keys(asker, None, &refusal);
        return Err(refusal);
    };
    let user = shared.state.enabled_user(token.user)?;
    Ok(claims(shared, id, &token, &user)?.to_json()?)
}

fn claims(shared: &Shared, id: TokenId, token: &Token, user: &User) -> Result<Claims> {
    let of_cluster = issuer(shared.cluster);
    Ok(Claims {
        iss: of_cluster.clone(),
        aud: of_cluster,
        sub: user.name.to_string(),
        user_id: token.user.0,
        role: user.roles.iter().map(ToString::to_string).collect(),
        permissions: token.permissions.to_string().split(',').map(str::to_owned).collect(),
        file_access: vec![shared.state.path_of(token.inode)?],
        iat: seconds(token.issued.nanos),
        nbf: seconds(token.issued.nanos),
        exp: seconds(token.until.nanos),
        jti: id.to_string(),
        cnf: Confirmation {
            kid: match shared.state.proof_of(id)? {
                Some(_) => GATEWAY_HOLDER.to_owned(),
                None => NodeName::from(token.holder).to_string(),
            },
        },
    })
}

/// Its sessions end before this returns.
pub(crate) async fn revoke(shared: &Shared, by: Requester, id: TokenId, time: Duration) -> Result<MetaResponse> {
    let until = Instant::now() + time;
    info!(peer = %by.name, %id, "a token is revoked");
    let command = CommandKind::RevokeToken {
        id,
        by: UserId::of(by.name),
    };
    shared.administer(by.once(command), time).await?;
    users::end_sessions(shared, until).await?;
    Ok(MetaResponse::Administered)
}

pub(crate) async fn list(shared: &Shared, peer: NodeName) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    let of = UserId::of(peer);
    let tokens = shared.blocking(move |state| state.tokens(of)).await?;
    Ok(MetaResponse::Tokens(tokens))
}

pub(crate) async fn keys(shared: &Shared) -> Result<MetaResponse> {
    shared.consensus.read_barrier().await?;
    public_keys(shared).map(MetaResponse::TokenKeys)
}
