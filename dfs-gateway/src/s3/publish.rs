//! Gives a key its content, its record and its permissions, in one commit.

use dfs_client::staged::Staged;
use dfs_common::ErrorCode;
use dfs_common::wire::transaction::{Action, Content, Guard, Step};
use s3s::dto::ETagCondition;
use s3s::{S3Result, s3_error};

use super::acl::{self, Exposure};
use super::bucket::{ATTEMPTS, Bucket, put_content, set_xattr, step};
use super::error::{OrS3, keeps_changing, of_cluster};
use super::key::Key;
use super::record::{IMPLICIT, Record, stamp};
use crate::edge::unix_seconds;

/// What a write gives a key.
pub(super) struct Publication<'a> {
    /// With its length. `None`: the key is a directory. A name is relative to the bucket.
    pub(super) content: Option<(Content, u64)>,
    pub(super) staged: Option<&'a Staged>,
    pub(super) record: Record,
    pub(super) exposure: Exposure,
    pub(super) if_match: Option<&'a ETagCondition>,
    pub(super) if_none_match: Option<&'a ETagCondition>,
    /// If this fails, the result is `ConditionalRequestConflict`.
    pub(super) guard: Option<Guard>,
}

impl Bucket {
    /// The guards under which the conditions of a write hold.
    async fn guards(&self, key: &Key, what: &Publication<'_>) -> S3Result<Vec<Guard>> {
        let mut guards = Vec::from_iter(what.guard.clone());
        if what.if_match.is_none() && what.if_none_match.is_none() {
            return Ok(guards);
        }
        // First, so that whatever appears after the next look fails the guard.
        let walked = self.walk(&key.names).await.if_there()?;
        match self.find(key).await? {
            Some(object)
                if what.if_none_match.is_some_and(|it| object.matches(it))
                    || what.if_match.is_some_and(|it| !object.matches(it)) =>
            {
                return Err(s3_error!(PreconditionFailed));
            }
            Some(object) => guards.push(object.unchanged()),
            None if what.if_match.is_some() => return Err(s3_error!(NoSuchKey)),
            None => {
                let (parent, depth) = match walked {
                    Some((at, depth)) if depth < key.names.len() => (at, depth),
                    _ => self.walk(key.above()).await.or_s3()?,
                };
                guards.push(Guard::Name {
                    parent,
                    name: key.names[depth].clone(),
                    inode: None,
                });
            }
        }
        Ok(guards)
    }

    /// They also create the directories above the key.
    async fn steps(&self, key: &Key, what: &Publication<'_>, guards: &mut Vec<Guard>) -> S3Result<Vec<Step>> {
        let directories = if key.is_directory { &key.names[..] } else { key.above() };
        let mkdir = || Action::MkdirIfMissing {
            mode: self.mode(0o777),
            mark: IMPLICIT.to_vec(),
        };
        let mut steps: Vec<_> = (1..=directories.len())
            .map(|depth| step(&directories[..depth], mkdir()))
            .collect();
        let plan = acl::plan(self, key, what.exposure).await?;
        if let Some((content, length)) = what.content.clone() {
            steps.push(put_content(&key.names, content, length, self.mode(plan.mode)));
        }
        steps.extend(key.is_directory.then(|| set_xattr(&key.names, IMPLICIT, None)));
        steps.push(step(&key.names, what.record.store()));
        steps.extend(plan.steps);
        guards.extend(plan.guard);
        Ok(steps)
    }

    pub(super) async fn publish(&self, key: &Key, mut what: Publication<'_>) -> S3Result<()> {
        self.try_publish(key, &mut what).await?.map_err(of_cluster)
    }

    /// Publishes these bytes as the content: in the metadata if it takes them, or else in a file.
    pub(super) async fn publish_small(&self, key: &Key, bytes: &[u8], mut what: Publication<'_>) -> S3Result<()> {
        let length = bytes.len() as u64;
        if let Ok((directory, _)) = self.walk(key.above()).await
            && let Some(content) = self.client().seal_inline(directory, bytes).await.or_s3()?
        {
            what.record.stamp = stamp(content.stamp());
            what.content = Some((Content::Inline(Box::new(content)), length));
            match self.try_publish(key, &mut what).await? {
                Err(error) if self.client().note_inline_refusal(&[directory], &error) => {}
                Err(error) if error.code == ErrorCode::AccessDenied && self.has_file_above(key).await => {
                    return Err(of_cluster(ErrorCode::NotDirectory.into()));
                }
                done => return done.map_err(of_cluster),
            }
        }
        let mut staged = self.stage(key, length).await?;
        staged.write(bytes).await.or_s3()?;
        staged.prepare().await.or_s3()?;
        what.record.stamp = stamp(staged.stamp());
        let (content, staged) = (Some((Content::Staged(staged.inode()), length)), Some(&staged));
        self.publish(
            key,
            Publication {
                content,
                staged,
                ..what
            },
        )
        .await
    }

    /// The inner error is that of the commit.
    async fn try_publish(&self, key: &Key, what: &mut Publication<'_>) -> S3Result<dfs_common::Result<()>> {
        what.record.written = what.content.as_ref().map(|&(_, length)| (length, unix_seconds()));
        let mut before = None;
        for _ in 0..ATTEMPTS {
            let mut guards = self.guards(key, what).await?;
            let steps = self.steps(key, what, &mut guards).await?;
            // Then it is the caller's own guard that has failed.
            if what.guard.is_some() && before.replace((guards.clone(), steps.clone())) == before {
                break;
            }
            match self.commit_staged(guards, steps, what.staged.as_slice()).await {
                Err(error) if error.code == ErrorCode::ConditionFailed => {}
                Err(error) if error.code == ErrorCode::StaleInode => return Err(s3_error!(NoSuchBucket)),
                done => return Ok(done),
            }
        }
        Err(keeps_changing())
    }
}
