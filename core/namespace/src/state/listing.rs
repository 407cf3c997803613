//! Pages of principals, tokens, S3 keys and volumes.
//!
//! A page is not read from one version of the state. An entry that exists all the time is in
//! exactly one page, because the order is that of ids.

use dfs_common::wire::gateway::Identity;
use dfs_common::wire::listing::{NewId, PAGE_MAX, Page, PrincipalSet, Query};
use dfs_common::{Principal, PrincipalName, TokenId, TokenInfo, UserId, VolumeId, VolumeInfo};

use super::machine::State;
use super::people::{find_user, principal, roster};
use super::token_index::{SIGNED, given_by, held_by};
use super::user_index::{self, ReservedIds};
use crate::release::has_indexes;
use crate::store::{self, Rows, Store, StoreError, keys};

/// Rows that are read under the lock at a time. A commit waits for them.
const STEP_ROWS: usize = 256;

/// Steps for one page. Even with a path to find for each row, they take less than one attempt.
const STEPS_MAX: usize = 32;

/// `scan` returns the given number of candidates after an id, or fewer at the end. `describe` makes
/// an entry of one, if it belongs into the page.
fn page<S, C: Copy, R, T>(
    query: &Query<S, C>,
    scan: impl Fn(Option<C>, usize) -> Result<Vec<(C, R)>, StoreError>,
    describe: impl Fn(C, R) -> Result<Option<T>, StoreError>,
) -> Result<Page<T, C>, StoreError> {
    let limit = (query.limit as usize).clamp(1, PAGE_MAX);
    let (mut entries, mut next) = (Vec::new(), query.after);
    for _ in 0..STEPS_MAX {
        let found = scan(next, STEP_ROWS)?;
        let is_last = found.len() < STEP_ROWS;
        for (id, row) in found {
            match describe(id, row)? {
                Some(_) if entries.len() == limit => return Ok(Page { entries, next }),
                entry => entries.extend(entry),
            }
            next = Some(id);
        }
        if is_last {
            return Ok(Page { entries, next: None });
        }
    }
    Ok(Page { entries, next })
}

impl<S: Store> State<S> {
    /// Whether the methods below may be used.
    pub fn has_indexes(&self) -> Result<bool, StoreError> {
        let _cache = self.cache.read();
        has_indexes(&self.store)
    }

    pub fn principal_page(&self, query: &Query<PrincipalSet, UserId>) -> Result<Page<Principal, UserId>, StoreError> {
        let scan = |after, limit| {
            let _cache = self.cache.read();
            user_index::candidates(&self.store, self.hasher.as_ref(), &query.set, after, limit)
        };
        page(query, scan, |id, user| {
            if !query.finds(&[user.name.as_str()]) {
                return Ok(None);
            }
            let _cache = self.cache.read();
            Ok(Some(principal(&self.store, id, user)?).filter(|it| query.set.contains(it)))
        })
    }

    pub fn free_id(&self, wanted: &NewId) -> Result<Option<u32>, StoreError> {
        let _cache = self.cache.read();
        ReservedIds::read(&self.store, &roster(&self.store)?)?.free_id(&self.store, wanted)
    }

    /// Of all tokens but S3 keys, or of those that a user has given or holds.
    pub fn token_page(
        &self,
        of: Option<UserId>,
        query: &Query<(), TokenId>,
    ) -> Result<Page<TokenInfo, TokenId>, StoreError> {
        let prefixes = of.map_or_else(|| vec![SIGNED.to_vec()], |user| vec![given_by(user), held_by(user)]);
        let scan = |after, limit| self.tokens_under(&prefixes, after, limit);
        page(query, scan, |id, ()| {
            let is_found = |it: &TokenInfo| query.finds(&[it.user.as_str(), it.holder.as_str(), &it.path]);
            Ok(self.token_info(id)?.filter(is_found))
        })
    }

    pub fn s3_key_page(
        &self,
        query: &Query<Option<PrincipalName>, TokenId>,
    ) -> Result<Page<Identity, TokenId>, StoreError> {
        let prefixes = match &query.set {
            Some(name) => {
                let _cache = self.cache.read();
                Vec::from_iter(find_user(&self.store, self.hasher.as_ref(), name)?.map(given_by))
            }
            None => vec![keys::PROOFS.to_vec()],
        };
        let scan = |after, limit| self.tokens_under(&prefixes, after, limit);
        page(query, scan, |id, ()| {
            Ok(self
                .s3_key(id)?
                .filter(|it| query.finds(&[it.name.as_str(), &id.to_string()])))
        })
    }

    fn tokens_under(
        &self,
        prefixes: &[Vec<u8>],
        after: Option<TokenId>,
        limit: usize,
    ) -> Result<Vec<(TokenId, ())>, StoreError> {
        let _cache = self.cache.read();
        let ids = store::ids_under(&self.store, prefixes, after.map(|it| it.0), limit)?;
        Ok(ids.into_iter().map(|id| (TokenId(id), ())).collect())
    }

    pub fn volume_page(
        &self,
        query: &Query<Option<VolumeId>, VolumeId>,
    ) -> Result<Page<VolumeInfo, VolumeId>, StoreError> {
        let scan = |after: Option<VolumeId>, limit| {
            if let Some(id) = query.set {
                return Ok(Vec::from_iter((Some(id) > after).then_some((id, ()))));
            }
            let _cache = self.cache.read();
            let first = VolumeId(after.map_or(0, |after| after.0.saturating_add(1)));
            let found = self
                .store
                .scan(&keys::volume(first), &keys::volume(VolumeId(u32::MAX)), limit)?;
            Ok(found
                .iter()
                .filter_map(|(key, _)| Some((keys::volume_of(key)?, ())))
                .collect())
        };
        page(query, scan, |id, ()| {
            Ok(self.volume(id)?.filter(|it| query.finds(&[&it.path])))
        })
    }
}
