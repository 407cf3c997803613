//! S3's ACLs, as modes and grants.

use dfs_common::access::Subject;
use dfs_common::grants::{Actions, GRANTS_ATTRIBUTE, Grant, Grantee, Grants, Mark};
use dfs_common::wire::namespace::{Attributes, SetAttributes};
use dfs_common::wire::transaction::{Action, Guard, Step};
use dfs_common::{ErrorCode, ValidName};
use hyper::HeaderMap;
use s3s::dto::{self, AccessControlPolicy, GetBucketAclOutput};
use s3s::{S3Error, S3Result, s3_error};
use serde::{Deserialize, Serialize};

use super::bucket::{ATTEMPTS, Bucket, Object, set_xattr, step};
use super::error::{OrS3, keeps_changing};
use super::key::Key;
use super::protection::Protection;
use super::sharing;

const GROUPS: [(Canned, &str); 2] = [
    (Canned::PublicRead, "http://acs.amazonaws.com/groups/global/AllUsers"),
    (
        Canned::AuthenticatedRead,
        "http://acs.amazonaws.com/groups/global/AuthenticatedUsers",
    ),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Canned {
    Private,
    PublicRead,
    AuthenticatedRead,
}

fn unsupported() -> S3Error {
    s3_error!(
        NotImplemented,
        "The ACLs are private, public-read and authenticated-read; use a bucket policy"
    )
}

impl Canned {
    pub(super) fn of_request(headers: &HeaderMap) -> S3Result<Option<Self>> {
        Ok(
            match headers.get("x-amz-acl").map(hyper::header::HeaderValue::as_bytes) {
                None | Some(b"" | b"bucket-owner-full-control") => None,
                Some(b"private") => Some(Self::Private),
                Some(b"public-read") => Some(Self::PublicRead),
                Some(b"authenticated-read") => Some(Self::AuthenticatedRead),
                Some(b"bucket-owner-read" | b"public-read-write" | b"aws-exec-read" | b"log-delivery-write") => {
                    return Err(unsupported());
                }
                Some(_) => return Err(s3_error!(InvalidArgument, "There is no such canned ACL")),
            },
        )
    }

    /// Of a request that may spell it out in its body.
    fn stated(headers: &HeaderMap, listed: Option<&AccessControlPolicy>, owner: &dto::Owner) -> S3Result<Self> {
        let grants = match (headers.contains_key("x-amz-acl"), listed) {
            (true, None) => return Self::of_request(headers)?.ok_or_else(unsupported),
            (false, Some(listed)) => listed.grants.as_deref().unwrap_or_default(),
            _ => return Err(s3_error!(InvalidRequest, "The request must have one ACL")),
        };
        let meaning = |grant: &dto::Grant| match (grant.grantee.as_ref()?, grant.permission.as_ref()?.as_str()) {
            (to, "FULL_CONTROL") if to.id == owner.id => Some(Self::Private),
            (to, "READ") => GROUPS.iter().find(|it| to.uri.as_deref() == Some(it.1)).map(|it| it.0),
            _ => None,
        };
        match grants.iter().map(meaning).collect::<Option<Vec<_>>>().as_deref() {
            Some(&([one @ Self::Private] | [Self::Private, one] | [one, Self::Private])) => Ok(one),
            _ => Err(unsupported()),
        }
    }

    /// `actions` is what reading means there.
    pub(super) fn grant(self, actions: Actions) -> Option<Grant> {
        let grantee = match self {
            Self::Private => return None,
            Self::PublicRead => Grantee::Anyone,
            Self::AuthenticatedRead => Grantee::Subject(Subject::Everyone),
        };
        Some(Grant {
            grantee,
            actions,
            path: None,
        })
    }
}

/// To whom a write opens its object.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Exposure {
    /// As any file there, or as the one that it replaces.
    #[default]
    Usual,
    /// The same, without these permission bits.
    Without(u32),
    Canned(Canned),
}

impl Exposure {
    /// Fails now if the commit would refuse it.
    pub(super) async fn of_request(bucket: &Bucket, key: &Key, headers: &HeaderMap) -> S3Result<Self> {
        let exposure = Canned::of_request(headers)?.map_or(Self::Usual, Self::Canned);
        plan(bucket, key, exposure).await.map(|_| exposure)
    }
}

/// What a commit needs for an exposure.
pub(super) struct Plan {
    /// Of a new file.
    pub(super) mode: u32,
    /// For when the file is in place.
    pub(super) steps: Vec<Step>,
    pub(super) guard: Option<Guard>,
}

fn chmod(path: &[ValidName], mode: u32) -> Step {
    step(
        path,
        Action::SetAttributes(SetAttributes {
            mode: Some(mode),
            ..SetAttributes::default()
        }),
    )
}

async fn closing(bucket: &Bucket, path: &[ValidName], mode: u32) -> S3Result<Vec<Step>> {
    let is_marked = sharing::closes_all(bucket) && bucket.visitor.has_grants().await.or_s3()?;
    let grants = Grants::private().value().filter(|_| is_marked);
    Ok(vec![chmod(path, mode), set_xattr(path, GRANTS_ATTRIBUTE, grants)])
}

/// Lets anyone through the bucket, to its public objects. `way` are the directories above one.
async fn passage(bucket: &Bucket, way: &[Protection]) -> S3Result<Option<Step>> {
    sharing::check_sharing(bucket).await?;
    let (top, block) = (&way[0], sharing::block(bucket).await?);
    sharing::check_block(block.block_public_acls)?;
    let mut grants = top.grants.clone();
    grants
        .marks
        .extend(sharing::check_owner(bucket, top).ok().map(|()| Mark::Passable));
    sharing::mark(bucket, &mut grants, &block);
    let is_passable = grants.marks.contains(&Mark::Passable);
    let is_open = |it: &Protection| {
        let passes_mode = grants.marks.contains(&Mark::PastModes) && it.attributes.uid == top.attributes.uid;
        (passes_mode || it.attributes.mode & 1 != 0) && it.list == top.list && !it.grants.marks.contains(&Mark::Private)
    };
    if !way[usize::from(is_passable)..].iter().all(is_open) {
        return Err(s3_error!(
            AccessDenied,
            "The object cannot be public, because a directory above it is closed"
        ));
    }
    (grants != top.grants).then(|| sharing::store(grants)).transpose()
}

/// A directory's own key has no content, and its ACL must not change the objects below it.
pub(super) async fn plan(bucket: &Bucket, key: &Key, exposure: Exposure) -> S3Result<Plan> {
    let mut plan = Plan {
        mode: 0o666,
        steps: Vec::new(),
        guard: None,
    };
    let (grant, without) = match exposure {
        _ if key.is_directory => return Ok(plan),
        Exposure::Usual => return Ok(plan),
        Exposure::Canned(Canned::Private) => {
            return Ok(Plan {
                mode: 0o600,
                steps: closing(bucket, &key.names, 0o600).await?,
                ..plan
            });
        }
        Exposure::Canned(public) => (public.grant(Actions::GET), 0),
        Exposure::Without(bits) => (None, bits),
    };
    let mut way = Protection::along(bucket, &key.names).await.or_s3()?;
    let old = if way.len() > key.names.len() { way.pop() } else { None };
    let parent = &way[way.len() - 1];
    plan.mode &= !without;
    let mode = old
        .as_ref()
        .map_or(parent.new_mode(bucket) & plan.mode, |it| it.attributes.mode & 0o777);
    if let Some(grant) = grant {
        let grants = Grants {
            entries: [grant].into(),
            ..Grants::default()
        };
        plan.steps.extend(passage(bucket, &way).await?);
        plan.steps.extend([
            set_xattr(&key.names, GRANTS_ATTRIBUTE, grants.value()),
            chmod(&key.names, mode | 0o004),
        ]);
    } else if let Some(old) = old.filter(|_| mode & without == 0) {
        // It may belong to somebody else, who alone could set its mode.
        plan.guard = Some(Guard::Unchanged((&old.attributes).into()));
    } else {
        plan.steps.push(chmod(&key.names, mode & !without));
    }
    Ok(plan)
}

/// Keeps a copy from being more open than its source. A bucket's policy goes by the key, as in S3.
pub(super) async fn of_copy(
    (from, source, object): (&Bucket, &Key, &Object),
    (to, target): (&Bucket, &Key),
) -> S3Result<Exposure> {
    let own = Protection::of(from, object.attributes.inode).await.or_s3()?;
    let above = Protection::along(from, source.above()).await.or_s3()?;
    let way = Protection::along(to, &target.names).await.or_s3()?;
    let (top, last, is_replaced) = (&way[0], &way[way.len() - 1], way.len() > target.names.len());
    let is_hidden =
        sharing::check_owner(to, top).is_ok() && top.attributes.mode & 0o011 == 0 && top.grants.entries.is_empty();
    let has_other_list = |it: &Protection| it.list.is_some() && way.iter().all(|there| there.list != it.list);
    let is_barrier = |(depth, it): (usize, &Protection)| {
        let usual = if depth == 0 { 0o011 } else { to.mode(0o011).masked() };
        let is_closed = it.attributes.mode & usual != usual
            || !it.posix.hidden().is_empty()
            || it.grants.marks.contains(&Mark::Private);
        // A directory that has inherited all from one above the target closes nothing more.
        let is_shared = way.iter().any(|there| {
            there.attributes.inode == it.attributes.inode.original()
                || depth > 0 && there.default.is_set() && there.is_like(it)
        });
        (is_closed && !is_shared || has_other_list(it)) && (depth > 0 || !is_hidden)
    };
    let gid = object.attributes.rights.map_or(0, |it| it.gid);
    let (posix, gid) = if is_replaced {
        (&last.posix, last.attributes.gid)
    } else {
        (&last.default, last.new_gid(gid))
    };
    let (mode, named) = (own.attributes.mode, own.posix.hidden());
    let has_other_group = (named != posix.hidden() || gid != own.attributes.gid)
        && (mode & 0o044 == 0o040 || mode & 0o044 == 0o004 || !named.is_empty());
    if has_other_group
        || has_other_list(&own)
        || own.grants.marks.contains(&Mark::Private)
        || above.iter().enumerate().any(is_barrier)
    {
        return Ok(Exposure::Canned(Canned::Private));
    }
    let closed = [0o070, 0o007]
        .into_iter()
        .filter(|class| mode & class & 0o044 == 0)
        .sum::<u32>();
    let usual = if is_replaced {
        last.attributes.mode
    } else {
        last.new_mode(to)
    };
    Ok(if usual & closed == 0 {
        Exposure::Usual
    } else {
        Exposure::Without(closed)
    })
}

/// The caller must have checked that the user may read the inode.
pub(super) async fn get(bucket: &Bucket, found: &Attributes) -> S3Result<GetBucketAclOutput> {
    let (owner, grants) = (
        bucket.owner(found.uid),
        Protection::of(bucket, found.inode).await.or_s3()?.grants,
    );
    let entry = |kind, id: Option<String>, uri: Option<&str>, permission| dto::Grant {
        grantee: Some(dto::Grantee {
            display_name: id.clone(),
            email_address: None,
            id,
            type_: dto::Type::from_static(kind),
            uri: uri.map(str::to_owned),
        }),
        permission: Some(dto::Permission::from_static(permission)),
    };
    let (action, counts) = if found.file.is_some() {
        (Actions::GET, found.mode & 0o004 != 0)
    } else {
        (Actions::LIST, true)
    };
    let public = GROUPS
        .iter()
        .filter(|it| counts && it.0.grant(action).is_some_and(|it| grants.entries.contains(&it)));
    let mut all: Vec<_> = public.map(|it| entry("Group", None, Some(it.1), "READ")).collect();
    all.push(entry("CanonicalUser", owner.id.clone(), None, "FULL_CONTROL"));
    Ok(GetBucketAclOutput {
        grants: Some(all),
        owner: Some(owner),
    })
}

pub(super) async fn set_of_bucket(
    bucket: &Bucket,
    headers: &HeaderMap,
    listed: Option<&AccessControlPolicy>,
) -> S3Result<()> {
    sharing::check_owner(bucket, &Protection::of(bucket, bucket.inode).await.or_s3()?)?;
    let grant = Canned::stated(headers, listed, &bucket.owner(bucket.visitor.identity.uid))?.grant(Actions::LIST);
    if grant.is_some() {
        sharing::check_sharing(bucket).await?;
    }
    sharing::change(bucket, &|found, block| {
        sharing::check_block(block.block_public_acls.filter(|_| grant.is_some()))?;
        found.grants.entries.retain(|it| it.path.is_some());
        found.grants.entries.extend(grant.clone());
        Ok(Vec::from_iter(
            grant.is_none().then(|| chmod(&[], found.attributes.mode & 0o7700)),
        ))
    })
    .await
}

pub(super) async fn set_of_object(
    bucket: &Bucket,
    key: &str,
    headers: &HeaderMap,
    listed: Option<&AccessControlPolicy>,
) -> S3Result<()> {
    for _ in 0..ATTEMPTS {
        let (key, object) = bucket.object(key).await?;
        let is_reset = listed.is_none() && headers.contains_key("x-amz-acl") && Canned::of_request(headers)?.is_none();
        let stated = (!is_reset)
            .then(|| Canned::stated(headers, listed, &bucket.owner(object.attributes.uid)))
            .transpose()?;
        let steps = match stated {
            None => reset(bucket, &key).await?,
            Some(Canned::Private) if listed.is_some() && is_owner_only(bucket, &object).await? => Vec::new(),
            Some(Canned::Private) => closing(bucket, &key.names, object.attributes.mode & 0o7700).await?,
            _ if key.is_directory && object.attributes.mode & 1 == 0 => {
                return Err(s3_error!(AccessDenied, "Only a mount can open a closed directory"));
            }
            Some(public) => plan(bucket, &key, Exposure::Canned(public)).await?.steps,
        };
        match bucket.commit(vec![object.unchanged()], steps).await {
            Err(error) if error.code == ErrorCode::ConditionFailed => {}
            done => return done.or_s3(),
        }
    }
    Err(keeps_changing())
}

/// Whether only a policy can open the object. s3cmd writes the ACL of each copy back, which must
/// not exclude it from that policy.
async fn is_owner_only(bucket: &Bucket, object: &Object) -> S3Result<bool> {
    let both = Protection::of_all(bucket, &[bucket.inode, object.attributes.inode])
        .await
        .or_s3()?;
    Ok(both.iter().all(|it| sharing::check_owner(bucket, it).is_ok())
        && both[0].attributes.mode & 0o011 == 0
        && !both[1].grants.opens())
}

/// Makes an object as open as a new one.
async fn reset(bucket: &Bucket, key: &Key) -> S3Result<Vec<Step>> {
    if key.is_directory {
        return Err(unsupported());
    }
    let way = Protection::along(bucket, key.above()).await.or_s3()?;
    Ok(vec![
        chmod(&key.names, way[way.len() - 1].new_mode(bucket) & 0o666),
        set_xattr(&key.names, GRANTS_ATTRIBUTE, None),
    ])
}
