//! Changes the grants of a bucket: its policy, its ACL and its public access block.

use dfs_common::access::Subject;
use dfs_common::grants::{GRANTS_ATTRIBUTE, Grant, Grantee, Grants, Mark};
use dfs_common::wire::namespace::NamespaceRead;
use dfs_common::wire::transaction::Step;
use dfs_common::{ErrorCode, Permissions};
use s3s::dto::PublicAccessBlockConfiguration as Block;
use s3s::{S3Result, s3_error};

use super::bucket::{ATTEMPTS, Bucket, set_xattr};
use super::error::{OrS3, keeps_changing, needs_finalize, not_set};
use super::protection::Protection;
use super::settings::{POLICY, PUBLIC_ACCESS_BLOCK, setting};
use super::{echo, policy};

/// Whether the umask closes new objects, so that their modes say nothing of their owner's wish.
pub(super) fn closes_all(bucket: &Bucket) -> bool {
    bucket.store.settings.umask & 0o005 != 0
}

/// The group checks the same, but only after the body has arrived.
pub(super) async fn check_sharing(bucket: &Bucket) -> S3Result<()> {
    if !bucket.visitor.has_grants().await.or_s3()? {
        return Err(needs_finalize());
    }
    if !bucket.visitor.identity.permissions.contains(Permissions::SHARE) {
        return Err(s3_error!(
            AccessDenied,
            "This needs a key with the permission share; see: dfs s3 key add"
        ));
    }
    Ok(())
}

pub(super) fn check_owner(bucket: &Bucket, found: &Protection) -> S3Result<()> {
    if found.attributes.uid == bucket.visitor.identity.uid {
        return Ok(());
    }
    Err(s3_error!(AccessDenied, "Only the owner may do that"))
}

pub(super) async fn block(bucket: &Bucket) -> S3Result<Block> {
    Ok(setting(&bucket.visitor.host, bucket.inode, PUBLIC_ACCESS_BLOCK)
        .await?
        .unwrap_or_default())
}

pub(super) fn check_block(setting: Option<bool>) -> S3Result<()> {
    if setting == Some(true) {
        return Err(s3_error!(
            AccessDenied,
            "The public access block of the bucket forbids that"
        ));
    }
    Ok(())
}

/// Adds or removes the marks that follow from the block and the umask.
pub(super) fn mark(bucket: &Bucket, grants: &mut Grants, block: &Block) {
    grants.marks.retain(|it| matches!(it, Mark::Passable | Mark::Private));
    let marks = [
        (Mark::PastModes, grants.opens() && closes_all(bucket)),
        (Mark::NoPublicAcls, block.ignore_public_acls == Some(true)),
        (Mark::NoPublicPolicy, block.restrict_public_buckets == Some(true)),
    ];
    grants.marks.extend(marks.iter().filter(|it| it.1).map(|it| it.0));
}

/// Its commit fails with `ConditionFailed` if the bucket's grants have changed since they were
/// read.
pub(super) fn store(mut grants: Grants) -> S3Result<Step> {
    grants.revision = grants.revision.wrapping_add(1);
    let value = grants.value().unwrap_or_default();
    Grants::parse(&value).map_err(|error| s3_error!(MalformedPolicy, "{}", echo::text(&error.detail)))?;
    Ok(set_xattr(&[], GRANTS_ATTRIBUTE, Some(value)))
}

type Edit<'a> = &'a (dyn Fn(&mut Protection, &mut Block) -> S3Result<Vec<Step>> + Sync);

/// `edit` changes the grants, and returns further steps for the same commit.
pub(super) async fn change(bucket: &Bucket, edit: Edit<'_>) -> S3Result<()> {
    for _ in 0..ATTEMPTS {
        let (mut found, mut block) = (
            Protection::of(bucket, bucket.inode).await.or_s3()?,
            block(bucket).await?,
        );
        let mut steps = edit(&mut found, &mut block)?;
        mark(bucket, &mut found.grants, &block);
        if bucket.visitor.has_grants().await.or_s3()? {
            steps.push(store(found.grants)?);
        }
        match bucket.commit(Vec::new(), steps).await {
            Err(error) if error.code == ErrorCode::ConditionFailed => {}
            done => return done.or_s3(),
        }
    }
    Err(keeps_changing())
}

/// `None` removes it.
pub(super) async fn set_block(bucket: &Bucket, wanted: Option<Block>) -> S3Result<()> {
    let value = wanted.as_ref().and_then(|it| serde_json::to_vec(it).ok());
    change(bucket, &|found, block| {
        // No key acts as root, so its buckets are left to those who may write there.
        if found.attributes.uid != 0 {
            check_owner(bucket, found)?;
        }
        *block = wanted.clone().unwrap_or_default();
        Ok(vec![set_xattr(&[], PUBLIC_ACCESS_BLOCK, value.clone())])
    })
    .await
}

/// Whoever gets the name later would get the grant.
async fn check_users(bucket: &Bucket, grants: &[Grant]) -> S3Result<()> {
    let question = |grant: &Grant| match &grant.grantee {
        Grantee::Subject(Subject::User(name)) => Some(NamespaceRead::Access {
            inode: bucket.inode,
            user: Some(name.clone()),
        }),
        _ => None,
    };
    let reads: Vec<_> = grants.iter().filter_map(question).collect();
    let answers = bucket.visitor.host.read_uncached(&reads).await.or_s3()?;
    answers.into_iter().find_map(Result::err).map_or(Ok(()), |error| {
        Err(s3_error!(MalformedPolicy, "{}", echo::text(&error.detail)))
    })
}

/// `None` removes it.
pub(super) async fn set_policy(bucket: &Bucket, name: &str, text: Option<&str>) -> S3Result<()> {
    check_owner(bucket, &Protection::of(bucket, bucket.inode).await.or_s3()?)?;
    let wanted = text
        .map(|text| policy::compile(name, text))
        .transpose()?
        .unwrap_or_default();
    check_sharing(bucket).await?;
    check_users(bucket, &wanted).await?;
    change(bucket, &|found, block| {
        check_block(
            block
                .block_public_policy
                .filter(|_| wanted.iter().any(|it| it.blocked_by().is_some())),
        )?;
        found.grants.entries.retain(|it| it.path.is_none());
        found.grants.entries.extend(wanted.iter().cloned());
        Ok(vec![set_xattr(
            &[],
            POLICY,
            text.and_then(|it| serde_json::to_vec(it).ok()),
        )])
    })
    .await
}

/// The grants decide. The text that was sent is returned only while it means the same.
pub(super) async fn policy(bucket: &Bucket, name: &str) -> S3Result<String> {
    let found = Protection::of(bucket, bucket.inode).await.or_s3()?;
    let grants: Vec<_> = found
        .grants
        .entries
        .iter()
        .filter(|it| it.path.is_some())
        .cloned()
        .collect();
    if grants.is_empty() {
        return Err(not_set("NoSuchBucketPolicy"));
    }
    check_owner(bucket, &found)?;
    let sent: Option<String> = setting(bucket.client(), bucket.inode, POLICY).await?;
    let sent = sent.filter(|text| policy::compile(name, text).is_ok_and(|it| it == grants));
    Ok(sent.unwrap_or_else(|| policy::render(name, &grants)))
}

pub(super) async fn is_public(bucket: &Bucket) -> S3Result<bool> {
    let grants = Protection::of(bucket, bucket.inode).await.or_s3()?.grants;
    Ok(grants.entries.iter().any(|it| it.blocked_by().is_some()))
}
