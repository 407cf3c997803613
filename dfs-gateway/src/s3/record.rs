//! What S3 knows of an object besides its file: one extended attribute, in JSON
//! (docs/internals/formats.md).

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use dfs_client::Client;
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::transaction::Action;
use dfs_common::{DataId, ErrorCode, InodeId, Result};
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use lru::LruCache;
use md5::{Digest, Md5};
use parking_lot::Mutex;
use s3s::{S3Result, s3_error};
use serde::{Deserialize, Serialize};

use super::blocks::version;
use super::checksum::Checksum;
use super::customer::Sealed;

pub(super) const RECORD: &[u8] = b"user.s3";
/// On a directory that exists only because of the keys in it, and goes with the last of them.
pub(super) const IMPLICIT: &[u8] = b"user.s3.implicit";
pub(crate) const STORED_HEADERS: [&str; 6] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
];
/// Only the description of a customer's key has this.
const RUNS: &[u8] = b"\"runs\":[";
const HEADERS_MAX_BYTES: usize = 8 << 10;
const CACHED_MAX: NonZeroUsize = NonZeroUsize::new(131_072).unwrap();
const CACHED_MAX_BYTES: usize = 512;

/// Names one content: the data id, and the number of writes to it.
pub(super) type Stamp = (u64, u64, u64);

pub(super) const fn stamp((data, versions): (DataId, u64)) -> Stamp {
    (data.origin.0, data.number, versions)
}

pub(super) fn stamp_of(attributes: &Attributes) -> Stamp {
    attributes
        .file
        .as_ref()
        .map_or_else(Stamp::default, |file| stamp((file.identity(), file.versions.sum())))
}

pub(super) fn may_read(attributes: &Attributes) -> bool {
    attributes.rights.is_none_or(|may| may.read)
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Encryption {
    Aes256,
    /// With the id of the key.
    Kms(String),
    Customer(Sealed),
}

/// What holds only as long as nobody writes to the file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Digests {
    pub(super) etag: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) checksum: Option<Checksum>,
    /// Of a multipart upload: how many parts in a row have which size.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) parts: Vec<(u32, u64)>,
    /// The values of the parts' checksums, unless they are too many.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) part_checksums: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) upload: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    pub(super) stamp: Stamp,
    pub(super) digests: Digests,
    /// Each character stands for one byte.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) headers: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) tags: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) encryption: Option<Encryption>,
    /// The size of the content, and the time of its upload in seconds. They tell a copy of the
    /// file, which has another stamp, from other content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) written: Option<(u64, i64)>,
    /// The attribute cannot be read, so nobody knows whether the file is under a customer's key.
    #[serde(skip)]
    pub(super) is_damaged: bool,
}

impl Record {
    fn parse(bytes: &[u8]) -> Self {
        // Unknown fields are skipped, and so would be one with a damaged name.
        let has_runs = || bytes.windows(RUNS.len()).any(|it| it == RUNS);
        let parsed = serde_json::from_slice::<Self>(bytes)
            .ok()
            .filter(|it| it.encryption.is_some() || !has_runs());
        parsed.unwrap_or_else(|| Self {
            is_damaged: true,
            ..Self::default()
        })
    }

    pub(super) fn check(&self) -> S3Result<()> {
        if self.is_damaged {
            return Err(s3_error!(
                InvalidObjectState,
                "The attribute user.s3 of its file is damaged"
            ));
        }
        Ok(())
    }

    /// With the headers and tags of a request.
    pub(super) fn of_request(headers: &HeaderMap) -> S3Result<Self> {
        let mut record = Self {
            tags: super::tags::of_header(headers)?,
            ..Self::default()
        };
        for (name, value) in headers {
            let mut value: String = value.as_bytes().iter().copied().map(char::from).collect();
            if name == "content-encoding" && value.contains("aws-chunked") {
                let encodings = value.split(',').map(str::trim);
                let kept: Vec<_> = encodings.filter(|it| *it != "aws-chunked").collect();
                value = kept.join(", ");
            }
            let name = name.as_str();
            if name.starts_with("x-amz-meta-") || STORED_HEADERS.contains(&name) && !value.is_empty() {
                record.headers.insert(name.to_owned(), value);
            }
        }
        if record
            .headers
            .iter()
            .map(|(name, value)| name.len() + value.len())
            .sum::<usize>()
            > HEADERS_MAX_BYTES
        {
            return Err(s3_error!(
                MetadataTooLarge,
                "Metadata may have {HEADERS_MAX_BYTES} bytes"
            ));
        }
        Ok(record)
    }

    /// Users of mounts can write anything into the attribute, so only these headers are ever sent.
    pub(super) fn response_headers(&self) -> HeaderMap {
        let is_stored = |name: &str| name.starts_with("x-amz-meta-") || STORED_HEADERS.contains(&name);
        let header = |(name, value): (&String, &String)| {
            let bytes: Vec<u8> = value.chars().map(|it| u8::try_from(it).unwrap_or(b'?')).collect();
            Some((
                HeaderName::try_from(name).ok().filter(|_| is_stored(name))?,
                HeaderValue::from_bytes(&bytes).ok()?,
            ))
        };
        self.headers.iter().filter_map(header).collect()
    }

    /// `None`: the file was written through a mount.
    pub(super) fn digests_of(&self, attributes: &Attributes) -> Option<&Digests> {
        let is_plain = self
            .digests
            .etag
            .bytes()
            .all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        (self.stamp == stamp_of(attributes) && !self.digests.etag.is_empty() && is_plain).then_some(&self.digests)
    }

    pub(super) fn etag(&self, attributes: &Attributes) -> String {
        self.digests_of(attributes)
            .map_or_else(|| made_up_etag(stamp_of(attributes)), |digests| digests.etag.clone())
    }

    pub(super) fn store(&self) -> Action {
        let mut stored = self.clone();
        // Checksums would tell something about the content to readers without the key.
        if let Some(Encryption::Customer(_)) = self.encryption {
            (stored.digests.checksum, stored.digests.part_checksums) = (None, Vec::new());
        }
        Action::SetXattr {
            name: RECORD.to_vec(),
            value: serde_json::to_vec(&stored).ok(),
        }
    }
}

/// It looks like that of a multipart upload, so that clients do not take it for an MD5.
pub(super) fn made_up_etag((origin, number, versions): Stamp) -> String {
    format!(
        "{}-1",
        hex::encode(Md5::digest([origin, number, versions].map(u64::to_le_bytes).concat()))
    )
}

pub(super) fn time(time: dfs_common::Timestamp) -> s3s::dto::Timestamp {
    // Headers have whole seconds, and conditions compare with what those have said.
    (SystemTime::UNIX_EPOCH + Duration::from_secs(time.to_parts().0.max(0).cast_unsigned())).into()
}

/// `None`: the inode has none.
pub(super) type OptionalRecord = Option<Arc<Record>>;

/// Records by the version of their inode, so none is ever out of date.
#[derive(Debug)]
pub(super) struct Records(Mutex<LruCache<(InodeId, u64, i64), OptionalRecord>>);

impl Records {
    pub(super) fn new() -> Self {
        Self(Mutex::new(LruCache::new(CACHED_MAX)))
    }

    /// Parses what the leader has answered, and caches it unless it is long.
    pub(super) fn learn(&self, attributes: &Attributes, bytes: Option<&[u8]>) -> OptionalRecord {
        let found = bytes.map(Record::parse).map(Arc::new);
        if bytes.is_none_or(|it| it.len() <= CACHED_MAX_BYTES) {
            self.0.lock().put(version(attributes), found.clone());
        }
        found
    }

    /// The caller must have checked that the user may read these inodes.
    pub(super) async fn of(&self, client: &Client, all: &[&Attributes]) -> Result<Vec<Result<OptionalRecord>>> {
        let cached = |it: &&Attributes| {
            if it.has_xattrs {
                self.0.lock().get(&version(it)).cloned()
            } else {
                Some(None)
            }
        };
        let known: Vec<_> = all.iter().map(cached).collect();
        let missing = all.iter().zip(&known).filter(|(_, known)| known.is_none());
        let reads: Vec<_> = missing
            .map(|(it, _)| NamespaceRead::GetXattr {
                inode: it.inode,
                name: RECORD.to_vec(),
            })
            .collect();
        let mut answers = if reads.is_empty() {
            Vec::new()
        } else {
            client.read_uncached(&reads).await?
        }
        .into_iter();
        let mut learn = |attributes: &Attributes| {
            let bytes = match answers.next().ok_or(ErrorCode::BadMessage)? {
                Ok(NamespaceAnswer::Xattr(bytes)) => Some(bytes),
                Err(error) if error.code != ErrorCode::NoAttribute => return Err(error),
                _ => None,
            };
            Ok(self.learn(attributes, bytes.as_deref()))
        };
        Ok(all
            .iter()
            .zip(known)
            .map(|(attributes, known)| known.map_or_else(|| learn(attributes), Ok))
            .collect())
    }

    pub(super) async fn of_one(&self, client: &Client, attributes: &Attributes) -> Result<OptionalRecord> {
        if !may_read(attributes) {
            // The group refuses that, and records the refusal.
            let read = NamespaceRead::GetXattr {
                inode: attributes.inode,
                name: RECORD.to_vec(),
            };
            let refusal = client.read_uncached(&[read]).await?.pop().and_then(Result::err);
            return Err(refusal
                .filter(|it| it.code != ErrorCode::NoAttribute)
                .unwrap_or(ErrorCode::AccessDenied.into()));
        }
        self.of(client, &[attributes]).await?.pop().unwrap_or(Ok(None))
    }
}
