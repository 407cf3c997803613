//! Removes objects, and the directories that existed only for them.

use dfs_common::wire::namespace::{FileKind, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::transaction::{Action, Guard, STEPS_MAX, Step};
use dfs_common::{ErrorCode, Result, ValidName};
use futures_util::{StreamExt, stream};
use s3s::dto::{self, Delete, DeleteObjectsOutput, DeletedObject, ObjectIdentifier};
use s3s::{S3Result, s3_error};

use super::bucket::{ATTEMPTS, Bucket, Object, prune, set_xattr, step};
use super::echo;
use super::error::{OrS3, keeps_changing};
use super::key::{Key, SNAPSHOTS, UPLOADS};
use super::protection::Protection;
use super::reads::check_version;
use super::record::{IMPLICIT, RECORD, time};
use crate::sts::Limits;

const REMOVED_MAX: usize = 1_000;

const REMOVED_TOGETHER: usize = 32;

fn is_meant(object: &Object, which: &ObjectIdentifier) -> bool {
    which
        .e_tag
        .as_ref()
        .is_none_or(|etag| etag.value() == "*" || etag.weak_cmp(&object.etag()))
        && which.size.is_none_or(|size| size == object.size().cast_signed())
        && which
            .last_modified_time
            .as_ref()
            .is_none_or(|at| *at == time(object.attributes.mtime))
}

/// Succeeds if there is no such object. Directories that existed only for it go too.
pub(super) async fn remove(bucket: &Bucket, which: &ObjectIdentifier) -> S3Result<()> {
    check_version(which.version_id.as_deref())?;
    let Ok(key) = Key::parse(&which.key) else { return Ok(()) };
    if which.key.starts_with(SNAPSHOTS)
        && bucket
            .find(&key)
            .await?
            .is_some_and(|it| it.attributes.inode.snapshot() != bucket.inode.snapshot())
    {
        return Err(s3_error!(AccessDenied, "A snapshot is read-only"));
    }
    let is_conditional = which.e_tag.is_some() || which.size.is_some() || which.last_modified_time.is_some();
    for _ in 0..ATTEMPTS {
        let (mut guards, mut steps) = (Vec::new(), Vec::new());
        if is_conditional {
            match bucket.find(&key).await? {
                Some(object) if is_meant(&object, which) => guards.push(object.unchanged()),
                Some(_) => return Err(s3_error!(PreconditionFailed)),
                None => return Ok(()),
            }
        }
        if !key.is_directory {
            steps.push(step(&key.names, Action::RemoveIfThere));
        } else if let Some(guard) = removable_directory(bucket, &key).await? {
            guards.push(guard);
            steps.extend(unmark(&key));
        }
        match commit(bucket, &key, guards, steps).await {
            Err(error) if error.code == ErrorCode::ConditionFailed => {}
            done => return done.if_there().map(drop),
        }
    }
    Err(keeps_changing())
}

/// A directory of a mount is left as it is, unless it is empty.
async fn removable_directory(bucket: &Bucket, key: &Key) -> S3Result<Option<Guard>> {
    let Some(inode) = bucket.resolve(&key.names).await? else {
        return Ok(None);
    };
    let Some(found) = bucket.stat(inode).await?.filter(|it| it.kind == FileKind::Directory) else {
        return Ok(None);
    };
    let is_removable = found.length_bytes == 0 || bucket.find(key).await?.is_some();
    Ok(is_removable.then(|| Guard::Unchanged((&found).into())))
}

pub(super) async fn remove_all(
    bucket: &Bucket,
    (name, limits): (&str, Option<&Limits>),
    delete: Delete,
) -> S3Result<DeleteObjectsOutput> {
    if delete.objects.len() > REMOVED_MAX {
        return Err(s3_error!(MalformedXML, "One request may remove {REMOVED_MAX} objects"));
    }
    let removals: Vec<_> = delete
        .objects
        .iter()
        .map(|which| async move {
            limits.map_or(Ok(()), |it| it.check_delete(name, &which.key))?;
            remove(bucket, which).await
        })
        .collect();
    let outcomes: Vec<_> = stream::iter(removals).buffered(REMOVED_TOGETHER).collect().await;
    let (mut deleted, mut errors) = (Vec::new(), Vec::new());
    for (which, outcome) in delete.objects.into_iter().zip(outcomes) {
        let (key, version_id) = (
            Some(echo::text(&which.key)),
            which.version_id.as_deref().map(echo::text),
        );
        match outcome {
            Ok(()) if delete.quiet == Some(true) => {}
            Ok(()) => deleted.push(DeletedObject {
                key,
                version_id,
                ..DeletedObject::default()
            }),
            Err(error) => {
                errors.push(dto::Error {
                    code: Some(error.code().as_str().to_owned()),
                    key,
                    message: error.message().map(echo::text),
                    version_id,
                });
            }
        }
    }
    Ok(DeleteObjectsOutput {
        deleted: Some(deleted),
        errors: Some(errors),
        ..DeleteObjectsOutput::default()
    })
}

/// `false`: the object has changed since it was read, and stays.
pub(super) async fn remove_unchanged(bucket: &Bucket, key: &Key, object: &Object) -> S3Result<bool> {
    let steps = if key.is_directory {
        unmark(key).into()
    } else {
        vec![step(&key.names, Action::RemoveIfThere)]
    };
    // The path may lead elsewhere by now, if a directory on it was renamed.
    let Some(mut inodes) = bucket
        .inodes(key.above())
        .await
        .if_there()?
        .filter(|it| it.len() == key.names.len())
    else {
        return Ok(false);
    };
    inodes.push(object.attributes.inode);
    let names = inodes.windows(2).zip(&key.names).map(|(pair, name)| Guard::Name {
        parent: pair[0],
        name: name.clone(),
        inode: Some(pair[1]),
    });
    let guards = names.chain([object.unchanged()]).collect();
    match commit(bucket, key, guards, steps).await {
        Err(error) if error.code == ErrorCode::ConditionFailed => Ok(false),
        done => Ok(done.if_there()?.is_some()),
    }
}

/// Turns a directory that is an object into one that exists only for its keys.
fn unmark(key: &Key) -> [Step; 2] {
    [
        set_xattr(&key.names, RECORD, None),
        set_xattr(&key.names, IMPLICIT, Some(Vec::new())),
    ]
}

/// Commits a removal, and tidies up even if the client has gone.
async fn commit(bucket: &Bucket, key: &Key, guards: Vec<Guard>, steps: Vec<Step>) -> Result<()> {
    let (bucket, path) = (
        bucket.clone(),
        if key.is_directory { &key.names[..] } else { key.above() }.to_vec(),
    );
    let task = dfs_tasks::spawn(dfs_tasks::trace::follow(async move {
        bucket.commit(guards, steps).await?;
        for _ in 0..ATTEMPTS {
            match tidy(&bucket, &path).await {
                Err(error) if error.code == ErrorCode::ConditionFailed || error.code == ErrorCode::StaleInode => {}
                // The object is gone, so the request has succeeded.
                Err(error) => {
                    tracing::debug!(%error, "an empty directory stays");
                    break;
                }
                Ok(()) => break,
            }
        }
        Ok(())
    }));
    task.await.map_err(|_| ErrorCode::Internal)?
}

/// Removes the empty directories at the end of a path. One with permissions of its own stays, since
/// the next PUT would make it again without them.
async fn tidy(bucket: &Bucket, path: &[ValidName]) -> Result<()> {
    let inodes = bucket.inodes(path).await?;
    for depth in (1..inodes.len()).rev() {
        // A lease would delay the next removal there.
        let read = [NamespaceRead::GetAttributes { inode: inodes[depth] }];
        let gid = match bucket.client().read_uncached(&read).await?.pop().transpose()? {
            Some(NamespaceAnswer::Attributes(found)) if found.length_bytes == 0 => found.rights.map_or(0, |it| it.gid),
            _ => break,
        };
        let both = Protection::of_all(bucket, &inodes[depth - 1..=depth]).await?;
        if !both[1].is_implicit() || !both[1].is_as_new(&both[0], bucket, gid) {
            break;
        }
        bucket
            .commit(
                vec![Guard::Unchanged((&both[1].attributes).into())],
                vec![prune(&path[..depth])],
            )
            .await?;
    }
    Ok(())
}

/// The steps that empty a bucket, if it has only directories that have outlived their objects.
pub(super) async fn leftovers(bucket: &Bucket) -> Result<Vec<Step>> {
    let (mut left, mut steps) = (vec![(bucket.inode, Vec::new())], Vec::new());
    while let Some((inode, path)) = left.pop() {
        for entry in bucket.client().read_names(inode, 0, STEPS_MAX as u32).await?.0 {
            if path.is_empty() && entry.name.as_bytes().starts_with(UPLOADS.as_bytes()) {
                continue;
            }
            if entry.kind != FileKind::Directory
                || steps.len() + 1 == STEPS_MAX
                || !Protection::of(bucket, entry.inode).await?.is_implicit()
            {
                return Err(ErrorCode::NotEmpty.into());
            }
            let path = [&path[..], &[entry.name]].concat();
            steps.push(prune(&path));
            left.push((entry.inode, path));
        }
    }
    steps.reverse();
    Ok(steps)
}
