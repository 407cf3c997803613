//! Finds tokens by their users and by their end, without reading all of them.
//!
//! Invariant: once the cluster has indexes, a token has the rows that [`rows_of`] names.

use dfs_common::wire::gateway::Proof;
use dfs_common::{Timestamp, Token, TokenId, UserId};
use serde::{Deserialize, Serialize};

use crate::store::{self, Overlay, Rows, StoreError};

pub(super) const FOR_EVER: Timestamp = Timestamp::from_nanos(i64::MAX);

/// Followed by the time.
const BY_END: [u8; 2] = [b'L', 2];
/// All that are no S3 keys, of which there may be millions.
pub(super) const SIGNED: [u8; 2] = [b'L', 3];

/// What the index of a giver has about each token, so that one scan counts or revokes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GivenRow {
    /// Who has asked for it: the giver, or the holder of the token that it narrows.
    pub(super) maker: UserId,
    pub(super) within: Option<TokenId>,
    pub(super) until: Timestamp,
}

pub(super) fn given_by(user: UserId) -> Vec<u8> {
    [&[b'L', 0][..], &user.0.to_be_bytes()].concat()
}

/// Only those that somebody else has given.
pub(super) fn held_by(user: UserId) -> Vec<u8> {
    [&[b'L', 1][..], &user.0.to_be_bytes()].concat()
}

fn ending_at(time: Timestamp) -> Vec<u8> {
    [&BY_END[..], &time.nanos.max(0).to_be_bytes()].concat()
}

/// The keys of a token's rows, that of its giver first.
fn rows_of(id: TokenId, token: &Token, proof: Option<Proof>) -> impl Iterator<Item = Vec<u8>> {
    let prefixes = [
        Some(given_by(token.user)),
        (token.holder != token.user).then(|| held_by(token.holder)),
        (token.until != FOR_EVER).then(|| ending_at(token.until)),
        (proof != Some(Proof::S3Key)).then(|| SIGNED.to_vec()),
    ];
    let prefixes = prefixes.into_iter().flatten();
    prefixes.map(move |prefix| [&prefix[..], &id.0].concat())
}

pub(super) fn add<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (id, token): (TokenId, &Token),
    proof: Option<Proof>,
    maker: UserId,
) -> Result<(), StoreError> {
    let (within, until) = (token.within, token.until);
    let mut value = store::encode(&GivenRow { maker, within, until })?;
    rows_of(id, token, proof).for_each(|key| rows.put(key, std::mem::take(&mut value)));
    Ok(())
}

pub(super) fn remove<S: Rows + ?Sized>(
    rows: &mut Overlay<'_, S>,
    (id, token): (TokenId, &Token),
    proof: Option<Proof>,
) {
    rows_of(id, token, proof).for_each(|key| rows.delete(key));
}

/// All tokens that act in the name of this user. Their number is bounded.
pub(super) fn given<R: Rows + ?Sized>(rows: &R, user: UserId) -> Result<Vec<(TokenId, GivenRow)>, StoreError> {
    let found = store::with_prefix(rows, &given_by(user), None, usize::MAX)?;
    let decode = |(id, value): &store::Row| Ok((TokenId(store::whole_id(id)?), store::decode(b"L", value)?));
    found.iter().map(decode).collect()
}

/// The first tokens that have ended by this time.
pub(super) fn expired<R: Rows + ?Sized>(rows: &R, now: Timestamp, limit: usize) -> Result<Vec<TokenId>, StoreError> {
    let end = ending_at(Timestamp::from_nanos(now.nanos.saturating_add(1)));
    let found = rows.scan(&BY_END, &end, limit)?;
    let id = |(key, _): &store::Row| Ok(TokenId(store::whole_id(key.get(end.len()..).unwrap_or_default())?));
    found.iter().map(id).collect()
}
