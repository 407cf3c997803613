//! Reads and removes the directory of an upload.

use std::collections::BTreeMap;

use dfs_common::wire::namespace::{Attributes, FileKind, ListedName, NAMES_MAX, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::transaction::{Action, Guard, STEPS_MAX};
use dfs_common::{ErrorCode, InodeId, Result, ValidName};
use hyper::HeaderMap;
use s3s::{S3Result, s3_error};
use serde::{Deserialize, Serialize};

use crate::s3::acl::{Canned, Exposure};
use crate::s3::bucket::{Bucket, prune, set_xattr, step};
use crate::s3::checksum::{Algorithm, Checksum};
use crate::s3::customer::OWN;
use crate::s3::encryption::CipherContext;
use crate::s3::error::OrS3;
use crate::s3::key::{UPLOADS, name};
use crate::s3::record::Record;
use crate::s3::settings::setting;

pub(super) const DESCRIPTION: &[u8] = b"user.s3.upload";
pub(super) const DATA: &str = "data";
pub(super) const SIZE: &str = "size";
/// Attributes of an upload with parts that are copies of closed objects. There is one for each
/// exposure, since parts arrive at the same time.
const CLOSED: [(&[u8], Exposure); 4] = [
    (b"user.s3.private", Exposure::Canned(Canned::Private)),
    (b"user.s3.without-077", Exposure::Without(0o077)),
    (b"user.s3.without-070", Exposure::Without(0o070)),
    (b"user.s3.without-007", Exposure::Without(0o007)),
];
/// Of every part but the last, as in S3.
pub(super) const PART_MIN_BYTES: u64 = 5 << 20;
/// How often a removal begins again because parts still arrive.
const REMOVALS_MAX: u32 = 16;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Description {
    pub(super) key: String,
    pub(super) record: Record,
    pub(super) algorithm: Option<Algorithm>,
    /// The object's checksum is that of its bytes, not that of the parts' checksums.
    pub(super) is_combined: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) acl: Option<Canned>,
    /// `If-Match` and `If-None-Match`, which some clients send only when they begin.
    #[serde(default)]
    pub(super) conditions: [Option<String>; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Place {
    /// In `data`, at this offset.
    Data(u64),
    /// In its own file. Its range in `data` is untouched.
    Own,
    /// In its own file. An earlier request may still write to its range.
    Repeated,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Part {
    pub(super) place: Place,
    pub(super) size: u64,
    pub(super) etag: String,
    /// Under a customer's key, it is masked.
    pub(super) checksum: Option<Checksum>,
    pub(super) time: dfs_common::Timestamp,
    /// For a customer's key.
    pub(super) nonce: u64,
}

pub(super) struct Upload {
    /// From the bucket.
    pub(super) path: [ValidName; 2],
    pub(super) inode: InodeId,
    pub(super) data: Attributes,
    pub(super) description: Description,
}

pub(super) fn home(bucket: &Bucket) -> S3Result<ValidName> {
    name(&format!("{UPLOADS}{}", bucket.visitor.identity.uid))
}

pub(super) fn part_name(number: u32) -> String {
    format!("{number:05}")
}

pub(super) fn own_name(number: u32) -> String {
    format!("{number:05}.own")
}

async fn entries(bucket: &Bucket, inode: InodeId) -> Result<Vec<ListedName>> {
    let mut all: Vec<ListedName> = Vec::new();
    loop {
        let (names, is_last) = bucket
            .client()
            .read_names(inode, all.last().map_or(0, |last| last.cookie), NAMES_MAX as u32)
            .await?;
        all.extend(names);
        if is_last {
            return Ok(all);
        }
    }
}

impl Upload {
    /// `None`: it was never begun, or is completed or aborted.
    pub(super) async fn open(bucket: &Bucket, id: &str) -> S3Result<Option<Self>> {
        let Ok(id) = name(id) else { return Ok(None) };
        let (client, path) = (bucket.client(), [home(bucket)?, id]);
        let Some(inode) = bucket.resolve(&path).await? else {
            return Ok(None);
        };
        // Another user could have made the directory, to read the parts.
        let is_own = |data: &Attributes| data.kind == FileKind::Regular && data.uid == bucket.visitor.identity.uid;
        let Some(data) = client.lookup(inode, &name(DATA)?).await.if_there()?.filter(is_own) else {
            return Ok(None);
        };
        Ok(setting(client, inode, DESCRIPTION).await?.map(|description| Self {
            path,
            inode,
            data,
            description,
        }))
    }

    pub(super) async fn find(bucket: &Bucket, key: &str, id: &str) -> S3Result<Self> {
        Self::open(bucket, id)
            .await?
            .filter(|it| it.description.key == key)
            .ok_or_else(|| s3_error!(NoSuchUpload))
    }

    pub(super) fn keyed(&self, headers: &HeaderMap) -> S3Result<CipherContext> {
        CipherContext::stored(self.description.record.encryption.as_ref(), headers, OWN)
    }

    pub(super) fn entry(&self, text: &str) -> S3Result<Vec<ValidName>> {
        Ok([&self.path[..], &[name(text)?]].concat())
    }

    pub(super) fn is_at(&self, text: &str, inode: Option<InodeId>) -> S3Result<Guard> {
        Ok(Guard::Name {
            parent: self.inode,
            name: name(text)?,
            inode,
        })
    }

    pub(super) async fn size(&self, bucket: &Bucket) -> S3Result<Option<u64>> {
        let Some(link) = bucket.child(self.inode, &name(SIZE)?).await? else {
            return Ok(None);
        };
        Ok(serde_json::from_slice(&bucket.client().readlink(link).await.or_s3()?).ok())
    }

    pub(super) async fn limit_exposure(&self, bucket: &Bucket, exposure: Exposure) -> S3Result<()> {
        let Some((name, _)) = CLOSED.iter().find(|it| it.1 == exposure) else {
            return Ok(());
        };
        bucket
            .commit(Vec::new(), vec![set_xattr(&self.path, name, Some(Vec::new()))])
            .await
            .or_s3()
    }

    pub(super) async fn exposure(&self, bucket: &Bucket) -> S3Result<Exposure> {
        let names = bucket.client().list_xattr(self.inode).await.or_s3()?;
        let limits = CLOSED
            .iter()
            .filter(|it| names.iter().any(|name| name == it.0))
            .map(|it| it.1);
        let inherited = limits.reduce(|_, _| Exposure::Canned(Canned::Private));
        Ok(self
            .description
            .acl
            .map(Exposure::Canned)
            .or(inherited)
            .unwrap_or_default())
    }

    /// `None`: the part is being written, or its request has failed.
    pub(super) async fn parts(&self, bucket: &Bucket) -> S3Result<BTreeMap<u32, Option<Part>>> {
        let entries = entries(bucket, self.inode)
            .await
            .if_there()?
            .ok_or_else(|| s3_error!(NoSuchUpload))?;
        let numbered = |entry: &ListedName| {
            Some((
                str::from_utf8(entry.name.as_bytes()).ok()?.parse::<u32>().ok()?,
                NamespaceRead::ReadLink { inode: entry.inode },
            ))
        };
        let (numbers, reads): (Vec<u32>, Vec<_>) = entries.iter().filter_map(numbered).unzip();
        let part = |answer: Result<NamespaceAnswer>| match answer.if_there()? {
            Some(NamespaceAnswer::Link(target)) => Ok::<_, s3s::S3Error>(serde_json::from_slice::<Part>(&target).ok()),
            _ => Ok(None),
        };
        let answers = bucket.client().read_uncached(&reads).await.or_s3()?;
        numbers
            .into_iter()
            .zip(answers)
            .map(|(number, answer)| Ok((number, part(answer)?)))
            .collect()
    }
}

/// `data` goes first, which ends the upload.
pub(super) async fn remove(bucket: &Bucket, path: [ValidName; 2], inode: InodeId) -> Result<()> {
    for _ in 0..REMOVALS_MAX {
        let mut names = entries(bucket, inode).await?;
        names.sort_by_key(|entry| entry.name.as_bytes() != DATA.as_bytes());
        let mut steps: Vec<_> = names
            .into_iter()
            .map(|entry| step(&[&path[..], &[entry.name]].concat(), Action::RemoveIfThere))
            .collect();
        steps.extend([step(&path, Action::Rmdir), prune(&path[..1])]);
        let mut outcome = Ok(());
        for steps in steps.chunks(STEPS_MAX / 4) {
            outcome = bucket.commit(Vec::new(), steps.to_vec()).await;
            if outcome.is_err() {
                break;
            }
        }
        if !outcome.as_ref().is_err_and(|error| error.code == ErrorCode::NotEmpty) {
            return outcome;
        }
    }
    Err(ErrorCode::ConditionFailed.into())
}
