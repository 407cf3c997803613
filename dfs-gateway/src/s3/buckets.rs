//! Creates, lists and removes buckets.

use dfs_common::ErrorCode;
use dfs_common::grants::{Actions, Grants};
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::transaction::{Action, Step};
use s3s::dto::{self, CreateBucketInput, ListBucketsInput, ListBucketsOutput};
use s3s::{S3Result, s3_error};

use super::acl::Canned;
use super::bucket::{Bucket, step};
use super::error::{OrS3, of_cluster};
use super::key::name;
use super::record::{may_read, time};
use super::{deletes, echo, sharing, uploads};

const LISTED_MAX: usize = 10_000;
/// A caller may be allowed one bucket of 100,000, so they are not examined one by one.
const EXAMINED_TOGETHER: usize = 512;

pub(super) async fn create(root: &Bucket, input: &CreateBucketInput, acl: Option<Canned>) -> S3Result<()> {
    let region = &root.store.settings.region;
    let wanted = input
        .create_bucket_configuration
        .as_ref()
        .and_then(|it| it.location_constraint.as_ref());
    if wanted.is_some_and(|it| !it.as_str().is_empty() && it.as_str() != region) {
        return Err(s3_error!(InvalidLocationConstraint, "The only region is {region}"));
    }
    if input.bucket.contains("-.") || input.bucket.contains(".-") {
        return Err(s3_error!(InvalidBucketName, "No hyphen may be next to a dot"));
    }
    let path = [name(&input.bucket)?];
    let is_private = root.store.settings.has_private_buckets || acl == Some(Canned::Private);
    let mut steps = vec![step(
        &path,
        Action::Mkdir(root.mode(if is_private { 0o700 } else { 0o777 })),
    )];
    if let Some(grant) = acl.and_then(|it| it.grant(Actions::LIST)) {
        sharing::check_sharing(root).await?;
        let mut grants = Grants {
            entries: [grant].into(),
            ..Grants::default()
        };
        sharing::mark(root, &mut grants, &dto::PublicAccessBlockConfiguration::default());
        steps.push(Step {
            path: path.to_vec(),
            ..sharing::store(grants)?
        });
    }
    let is_as_asked = |found: &Attributes| {
        found.file.is_none() && acl.is_none_or(|it| it == Canned::Private && found.mode & 0o055 == 0)
    };
    match root.commit(Vec::new(), steps).await {
        Err(error) if matches!(error.code, ErrorCode::Exists | ErrorCode::AccessDenied) => {
            match root.client().lookup(root.inode, &path[0]).await {
                // S3 has this exception too.
                Ok(found) if found.uid == root.visitor.identity.uid && is_as_asked(&found) && region == "us-east-1" => {
                    Ok(())
                }
                Ok(found) if found.uid == root.visitor.identity.uid || found.rights.is_some_and(|may| may.write) => {
                    Err(s3_error!(BucketAlreadyOwnedByYou))
                }
                Ok(_) => Err(s3_error!(BucketAlreadyExists)),
                Err(_) => Err(of_cluster(error)),
            }
        }
        made => made.or_s3(),
    }
}

/// The caller's unfinished uploads do not keep a bucket.
pub(super) async fn remove(root: &Bucket, text: &str) -> S3Result<()> {
    let bucket = root.open(text).await?;
    let (path, mut steps) = ([name(text)?], Vec::new());
    if let Ok(leftovers) = deletes::leftovers(&bucket).await {
        uploads::abort_all(&bucket).await?;
        steps.extend(
            leftovers
                .into_iter()
                .map(|it| step(&[&path[..], &it.path].concat(), it.action)),
        );
    }
    steps.push(step(&path, Action::Rmdir));
    root.commit(Vec::new(), steps).await.map_err(|error| match error.code {
        ErrorCode::NotEmpty => s3_error!(
            BucketNotEmpty,
            "It has objects, or what only a mount shows: empty directories, links, or uploads of others"
        ),
        ErrorCode::NotFound => s3_error!(NoSuchBucket),
        ErrorCode::OtherVolume => s3_error!(AccessDenied, "The bucket is a volume; remove it through a mount"),
        _ => of_cluster(error),
    })
}

/// Those that the caller may list.
pub(super) async fn list(root: &Bucket, input: ListBucketsInput) -> S3Result<ListBucketsOutput> {
    let (client, region) = (root.client(), &root.store.settings.region);
    let names = root
        .store
        .directories
        .sorted(client, &client.attributes(root.inode).await.or_s3()?)
        .await
        .or_s3()?;
    let (prefix, after) = (
        input.prefix.as_deref().unwrap_or_default(),
        input.continuation_token.as_deref().unwrap_or_default(),
    );
    let is_listed = |text: &&str| s3s::path::check_bucket_name(text) && text.starts_with(prefix) && *text > after;
    let mut names: Vec<_> = names
        .iter()
        .filter_map(|name| Some((name.text.strip_suffix('/').filter(is_listed)?, name.inode)))
        .collect();
    names.sort_unstable();
    let limit = input
        .max_buckets
        .and_then(|it| usize::try_from(it).ok())
        .unwrap_or(LISTED_MAX)
        .clamp(1, LISTED_MAX);
    let (mut buckets, mut continuation_token) = (Vec::<dto::Bucket>::new(), None);
    'pages: for page in names.chunks(EXAMINED_TOGETHER) {
        let reads: Vec<_> = page
            .iter()
            .map(|&(_, inode)| NamespaceRead::GetAttributes { inode })
            .collect();
        for (&(name, _), answer) in page.iter().zip(client.read_uncached(&reads).await.or_s3()?) {
            let found = match answer.if_there()? {
                Some(NamespaceAnswer::Attributes(found)) if may_read(&found) => found,
                _ => continue,
            };
            if buckets.len() == limit {
                continuation_token = buckets.last().and_then(|last| last.name.clone());
                break 'pages;
            }
            buckets.push(dto::Bucket {
                bucket_arn: None,
                bucket_region: Some(region.clone()),
                creation_date: Some(time(found.crtime)),
                name: Some(name.to_owned()),
            });
        }
    }
    Ok(ListBucketsOutput {
        buckets: Some(buckets),
        continuation_token,
        owner: Some(root.owner(root.visitor.identity.uid)),
        prefix: input.prefix.as_deref().map(echo::text),
    })
}
