//! Pages of principals, tokens, S3 keys and volumes.
//!
//! Until its upgrade to protocol 37 is finalized, a cluster sends these tables only whole. They are
//! small then, and are cut into pages here.

use dfs_common::wire::gateway::{GatewayAnswer, GatewayRequest, Identity};
use dfs_common::wire::listing::{ListAnswer, ListRequest, NewId, PAGE_MAX, Page, PrincipalSet, Query};
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::{
    ErrorCode, Principal, PrincipalName, Principals, Result, Roster, TokenId, TokenInfo, UserId, VolumeId, VolumeInfo,
};

use super::{AdminClient, mismatch};

const USERS: &str = "the users of the cluster";
const TOKENS: &str = "the list of tokens";
const S3_KEYS: &str = "the list of S3 keys";
const VOLUMES: &str = "the list of volumes";

/// The page of a whole table, which is in the order of its ids.
fn cut<S, C: Copy + Ord, T>(
    query: &Query<S, C>,
    mut all: Vec<T>,
    id: fn(&T) -> C,
    fits: impl Fn(&T) -> bool,
) -> Page<T, C> {
    all.retain(|it| Some(id(it)) > query.after && fits(it));
    let limit = (query.limit as usize).max(1);
    let next = (all.len() > limit).then(|| id(&all[limit - 1]));
    all.truncate(limit);
    Page { entries: all, next }
}

/// A query that a server answers with its largest page, and [`cut`] with everything.
const fn whole<S, C>(set: S) -> Query<S, C> {
    let mut query = Query::of(set);
    query.limit = u32::MAX;
    query
}

impl AdminClient {
    /// `None`: the cluster has no pages yet.
    async fn list(&self, request: ListRequest, what: &str) -> Result<Option<ListAnswer>> {
        match self.ask(&MetaRequest::List(request), what).await {
            Ok(MetaResponse::List(answer)) => Ok(Some(answer)),
            Ok(_) => Err(mismatch("metadata server")),
            Err(error) if error.code == ErrorCode::BadMessage => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// With all roles and groups. The search is in names.
    pub async fn principal_page(
        &self,
        query: &Query<PrincipalSet, UserId>,
    ) -> Result<(Page<Principal, UserId>, Roster)> {
        if let Some(ListAnswer::Principals(page, roster)) =
            self.list(ListRequest::Principals(query.clone()), USERS).await?
        {
            return Ok((page, roster));
        }
        let MetaResponse::Principals(Principals { all, roster }) = self.ask(&MetaRequest::Principals, USERS).await?
        else {
            return Err(mismatch("metadata server"));
        };
        let fits = |it: &Principal| query.set.contains(it) && query.finds(&[it.user.name.as_str()]);
        Ok((cut(query, all, |it| it.id, fits), roster))
    }

    /// All principals, roles and groups. For a large cluster, use [`Self::principal_page`].
    pub async fn principals(&self) -> Result<Principals> {
        self.principals_in(PrincipalSet::All).await
    }

    /// These principals, and all roles and groups. A set may name any number of ids.
    pub async fn principals_in(&self, set: PrincipalSet) -> Result<Principals> {
        let sets = match &set {
            PrincipalSet::Numbered(ids) if ids.len() > PAGE_MAX => ids
                .chunks(PAGE_MAX)
                .map(|it| PrincipalSet::Numbered(it.to_vec()))
                .collect(),
            PrincipalSet::WithUids(uids) if uids.len() > PAGE_MAX => uids
                .chunks(PAGE_MAX)
                .map(|it| PrincipalSet::WithUids(it.to_vec()))
                .collect(),
            PrincipalSet::WithNames(names) if names.len() > PAGE_MAX => Vec::from_iter(names)
                .chunks(PAGE_MAX)
                .map(|it| PrincipalSet::WithNames(it.iter().copied().cloned().collect()))
                .collect(),
            _ => vec![set],
        };
        let (mut all, mut roster) = (Vec::new(), Roster::default());
        for mut query in sets.into_iter().map(whole) {
            loop {
                let page;
                (page, roster) = self.principal_page(&query).await?;
                all.extend(page.entries);
                query.after = page.next;
                if query.after.is_none() {
                    break;
                }
            }
        }
        Ok(Principals { all, roster })
    }

    /// The principal with this name, if there is or was one, and all roles and groups.
    pub async fn principal_named(&self, name: &PrincipalName) -> Result<Principals> {
        self.principals_in(PrincipalSet::Named(name.clone())).await
    }

    pub async fn roster(&self) -> Result<Roster> {
        Ok(self.principals_in(PrincipalSet::Numbered(Vec::new())).await?.roster)
    }

    /// A number that is nobody's uid or gid, and for which no host speaks.
    ///
    /// # Errors
    /// `BadMessage` until the upgrade to protocol 37 is finalized.
    pub async fn free_id(&self, wanted: NewId) -> Result<Option<u32>> {
        match self.ask(&MetaRequest::List(ListRequest::FreeId(wanted)), USERS).await? {
            MetaResponse::List(ListAnswer::FreeId(id)) => Ok(id),
            _ => Err(mismatch("metadata server")),
        }
    }

    /// A user sees the tokens that it has given or holds. The search is in names and paths.
    pub async fn token_page(&self, query: &Query<(), TokenId>) -> Result<Page<TokenInfo, TokenId>> {
        if let Some(ListAnswer::Tokens(page)) = self.list(ListRequest::Tokens(query.clone()), TOKENS).await? {
            return Ok(page);
        }
        let MetaResponse::Tokens(all) = self.ask(&MetaRequest::Tokens, TOKENS).await? else {
            return Err(mismatch("metadata server"));
        };
        let fits = |it: &TokenInfo| query.finds(&[it.user.as_str(), it.holder.as_str(), &it.path]);
        Ok(cut(query, all, |it| it.id, fits))
    }

    pub async fn tokens(&self) -> Result<Vec<TokenInfo>> {
        let (mut all, mut query) = (Vec::new(), whole(()));
        loop {
            let page = self.token_page(&query).await?;
            all.extend(page.entries);
            let Some(next) = page.next else { return Ok(all) };
            query.after = Some(next);
        }
    }

    /// Of all users, or of one. The search is in names and access keys.
    pub async fn s3_key_page(&self, query: &Query<Option<PrincipalName>, TokenId>) -> Result<Page<Identity, TokenId>> {
        if let Some(ListAnswer::S3Keys(page)) = self.list(ListRequest::S3Keys(query.clone()), S3_KEYS).await? {
            return Ok(page);
        }
        let request = MetaRequest::Gateway(GatewayRequest::S3Keys);
        let MetaResponse::Gateway(GatewayAnswer::S3Keys(all)) = self.ask(&request, S3_KEYS).await? else {
            return Err(mismatch("metadata server"));
        };
        let fits = |it: &Identity| {
            query.set.as_ref().is_none_or(|user| *user == it.name)
                && query.finds(&[it.name.as_str(), &it.token.to_string()])
        };
        Ok(cut(query, all, |it| it.token, fits))
    }

    pub async fn s3_keys(&self) -> Result<Vec<Identity>> {
        let (mut all, mut query) = (Vec::new(), whole(None));
        loop {
            let page = self.s3_key_page(&query).await?;
            all.extend(page.entries);
            let Some(next) = page.next else { return Ok(all) };
            query.after = Some(next);
        }
    }

    /// Of all volumes, or of one. The search is in paths.
    pub async fn volume_page(&self, query: &Query<Option<VolumeId>, VolumeId>) -> Result<Page<VolumeInfo, VolumeId>> {
        if let Some(ListAnswer::Volumes(page)) = self.list(ListRequest::Volumes(query.clone()), VOLUMES).await? {
            return Ok(page);
        }
        let MetaResponse::Volumes(all) = self.ask(&MetaRequest::Volumes, VOLUMES).await? else {
            return Err(mismatch("metadata server"));
        };
        let fits = |it: &VolumeInfo| query.set.is_none_or(|id| id == it.id) && query.finds(&[&it.path]);
        Ok(cut(query, all, |it| it.id, fits))
    }

    pub async fn volumes(&self) -> Result<Vec<VolumeInfo>> {
        self.search_volumes("").await
    }

    /// Those whose path contains this text.
    pub async fn search_volumes(&self, text: &str) -> Result<Vec<VolumeInfo>> {
        let (mut all, mut query) = (Vec::new(), whole(None));
        text.clone_into(&mut query.search);
        loop {
            let page = self.volume_page(&query).await?;
            all.extend(page.entries);
            let Some(next) = page.next else { return Ok(all) };
            query.after = Some(next);
        }
    }

    /// `None` for the default volume, and for a removed one.
    pub async fn volume(&self, id: VolumeId) -> Result<Option<VolumeInfo>> {
        Ok(self.volume_page(&Query::of(Some(id))).await?.entries.pop())
    }
}
