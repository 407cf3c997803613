//! Finds and aborts the uploads of any user, for lifecycle rules. Their directories are private, so
//! this uses the host's session, which nobody checks. It therefore touches only what has the owner,
//! the description and the entries of an upload; anything else is `NotFound`.

use dfs_client::Client;
use dfs_common::wire::namespace::{FileKind, NAMES_MAX};
use dfs_common::wire::transaction::{Action, Atomic, Guard, STEPS_MAX};
use dfs_common::{ErrorCode, InodeId, Result, ValidName};
use s3s::S3Result;

use super::state::{DATA, DESCRIPTION, Description, SIZE};
use crate::s3::bucket::{Bucket, prune, step};
use crate::s3::error::OrS3;
use crate::s3::key::{UPLOADS, name};
use crate::s3::names::SortedNames;
use crate::s3::transfer::CALLER;

/// A directory that is named like an upload.
pub(in crate::s3) struct Candidate {
    uid: u32,
    path: [ValidName; 2],
    bucket: InodeId,
    home: InodeId,
    inode: InodeId,
}

fn is_id(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_entry(name: &[u8]) -> bool {
    let number = name.strip_suffix(b".own").unwrap_or(name);
    name == DATA.as_bytes() || name == SIZE.as_bytes() || (number.len() == 5 && number.iter().all(u8::is_ascii_digit))
}

async fn names(host: &Client, bucket: &Bucket, inode: InodeId) -> S3Result<SortedNames> {
    let read = async {
        bucket
            .store
            .directories
            .sorted(host, &host.attributes(inode).await?)
            .await
    };
    Ok(read.await.if_there()?.unwrap_or_default())
}

pub(in crate::s3) async fn find(host: &Client, bucket: &Bucket, only_uid: Option<u32>) -> S3Result<Vec<Candidate>> {
    let (homes, mut all) = (names(host, bucket, bucket.inode).await?, Vec::new());
    for home in &*homes {
        let text = home.text.strip_suffix('/').unwrap_or_default();
        let uid = text.strip_prefix(UPLOADS).and_then(|it| it.parse::<u32>().ok());
        let Some(uid) = uid.filter(|&uid| only_uid.is_none_or(|only| only == uid)) else {
            continue;
        };
        for entry in &*names(host, bucket, home.inode).await? {
            if let Some(id) = entry.text.strip_suffix('/').filter(|it| is_id(it)) {
                all.push(Candidate {
                    uid,
                    path: [name(text)?, name(id)?],
                    bucket: bucket.inode,
                    home: home.inode,
                    inode: entry.inode,
                });
            }
        }
    }
    Ok(all)
}

impl Candidate {
    /// Returns its key and the second in which it began. A copy keeps only the mtime.
    pub(in crate::s3) async fn describe(&self, host: &Client) -> Result<(String, i64)> {
        let found = host.attributes(self.inode).await?;
        let description = match host.get_xattr(self.inode, DESCRIPTION).await {
            Err(error) if error.code == ErrorCode::NoAttribute => None,
            bytes => serde_json::from_slice::<Description>(&bytes?).ok(),
        };
        let description = description
            .filter(|_| found.uid == self.uid)
            .ok_or(ErrorCode::NotFound)?;
        Ok((description.key, found.crtime.min(found.mtime).to_parts().0))
    }

    pub(in crate::s3) async fn abort(&self, host: &Client) -> Result<()> {
        let (mut steps, mut cookie) = (Vec::new(), 0);
        loop {
            let (entries, is_last) = host.read_names(self.inode, cookie, NAMES_MAX as u32).await?;
            for entry in entries {
                if entry.kind == FileKind::Directory || !is_entry(entry.name.as_bytes()) {
                    return Err(ErrorCode::NotFound.into());
                }
                cookie = entry.cookie;
                steps.push(step(&[&self.path[..], &[entry.name]].concat(), Action::RemoveIfThere));
            }
            if is_last {
                break;
            }
        }
        // `data` goes first, which ends the upload.
        steps.sort_by_key(|step| step.path[2].as_bytes() != DATA.as_bytes());
        steps.extend([step(&self.path, Action::Rmdir), prune(&self.path[..1])]);
        // Nobody may move another directory to this path meanwhile.
        let guard = |parent, depth: usize, inode| Guard::Name {
            parent,
            name: self.path[depth].clone(),
            inode: Some(inode),
        };
        let guards = vec![guard(self.bucket, 0, self.home), guard(self.home, 1, self.inode)];
        // The last two steps stay together, since the guards fail once the directory is gone.
        for steps in steps.rchunks(STEPS_MAX / 4).rev() {
            let atomic = Atomic {
                root: self.bucket,
                guards: guards.clone(),
                steps: steps.to_vec(),
                ..Atomic::default()
            };
            match host.commit(CALLER, atomic, &[]).await {
                Err(error) if error.code == ErrorCode::ConditionFailed => return Err(ErrorCode::NotFound.into()),
                outcome => outcome?,
            }
        }
        Ok(())
    }
}
