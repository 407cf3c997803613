//! The kinds of server-side encryption. Every file is encrypted under a key of the cluster's key
//! servers, so `AES256` and `aws:kms` only differ in what answers say. A customer's key adds a
//! layer.

use std::time::Duration;

use hyper::header::{HeaderName, HeaderValue};
use hyper::{HeaderMap, StatusCode};
use s3s::dto::{ServerSideEncryptionByDefault, ServerSideEncryptionConfiguration, ServerSideEncryptionRule};
use s3s::{S3Result, s3_error};
use tokio::time::Instant;

use super::bucket::{Bucket, Object};
use super::content;
use super::customer::{Cipher, CustomerKey, OWN, Sealed};
use super::error::custom;
use super::record::{Encryption, may_read};
use super::settings::{self, ENCRYPTION};

const KIND: &str = "x-amz-server-side-encryption";
const KEY_ID: &str = "x-amz-server-side-encryption-aws-kms-key-id";
/// Both name the key of the object's volume. The second is S3's default.
const KEY_IDS: [&str; 2] = ["dfs", "alias/aws/s3"];
/// How long a gateway goes by a bucket's default. Asking for each PUT would cost it a round trip.
const DEFAULT_KEPT: Duration = Duration::from_secs(1);

fn named(kind: &str, id: Option<&str>) -> S3Result<Encryption> {
    match (kind, id) {
        ("AES256", None) => Ok(Encryption::Aes256),
        ("aws:kms", None) => Ok(Encryption::Kms(KEY_IDS[1].to_owned())),
        ("aws:kms", Some(id)) if KEY_IDS.contains(&id) => Ok(Encryption::Kms(id.to_owned())),
        ("aws:kms", Some(_)) => Err(custom(
            "KMS.NotFoundException",
            StatusCode::BAD_REQUEST,
            "The only key is that of the object's volume, and its id is: dfs",
        )),
        _ => Err(s3_error!(
            InvalidArgument,
            "Server-side encryption is AES256, or aws:kms, which alone takes a key id"
        )),
    }
}

/// An object's encryption, with the customer's key that a request has sent for it.
pub(super) struct CipherContext {
    pub(super) encryption: Option<Encryption>,
    key: Option<CustomerKey>,
}

impl CipherContext {
    /// Of a new object.
    pub(super) async fn wanted(bucket: &Bucket, headers: &HeaderMap) -> S3Result<Self> {
        let [kind, id] = [KIND, KEY_ID].map(|name| headers.get(name).map(|it| it.to_str().unwrap_or_default()));
        let key = CustomerKey::of(headers, OWN)?;
        let encryption = match (&key, kind.or(id)) {
            (Some(_), Some(_)) => return Err(s3_error!(InvalidArgument, "A customer's key excludes {KIND}")),
            (Some(key), None) => Some(Encryption::Customer(Sealed::new(key)?)),
            (None, Some(_)) => Some(named(kind.unwrap_or_default(), id)?),
            (None, None) => known_default(bucket).await?,
        };
        Ok(Self { encryption, key })
    }

    /// Of an upload or an object that exists. The key is checked when it is used.
    pub(super) fn stored(encryption: Option<&Encryption>, headers: &HeaderMap, start: &str) -> S3Result<Self> {
        let this = Self {
            encryption: encryption.cloned(),
            key: CustomerKey::of(headers, start)?,
        };
        if this.key.is_some() && this.sealed().is_none() {
            return Err(s3_error!(
                InvalidRequest,
                "The object is not encrypted with a customer's key"
            ));
        }
        Ok(this)
    }

    /// Of an object whose content or attributes are read. Fails without the right key. If a mount
    /// has changed the content, the object loses what described it.
    pub(super) async fn read(
        bucket: &Bucket,
        object: &mut Object,
        headers: &HeaderMap,
        start: &str,
    ) -> S3Result<(Self, Option<Cipher>)> {
        object.record.check()?;
        if start == OWN && headers.contains_key(KIND) {
            return Err(s3_error!(InvalidArgument, "{KIND} is only for writes"));
        }
        let this = Self::stored(object.record.encryption.as_ref(), headers, start)?;
        let cipher = this.cipher()?;
        let is_broken = this
            .sealed()
            .is_some_and(|sealed| sealed.size() != object.size() || !sealed.is_bounded() || !sealed.is_whole());
        if is_broken || !content::reconcile(bucket, object, this.cipher()?).await? && cipher.is_some() {
            return Err(s3_error!(
                InvalidObjectState,
                "The object is encrypted with a customer's key, and a mount has changed its file"
            ));
        }
        Ok((this, cipher))
    }

    pub(super) const fn sealed(&self) -> Option<&Sealed> {
        match &self.encryption {
            Some(Encryption::Customer(sealed)) => Some(sealed),
            _ => None,
        }
    }

    pub(super) const fn has_key(&self) -> bool {
        self.key.is_some()
    }

    /// With a content of these parts, each a size and a nonce.
    pub(super) fn of_parts(mut self, parts: impl IntoIterator<Item = (u64, u64)>) -> Self {
        if let Some(Encryption::Customer(sealed)) = &mut self.encryption {
            *sealed = sealed.of_parts(parts);
        }
        self
    }

    pub(super) fn cipher(&self) -> S3Result<Option<Cipher>> {
        self.sealed().map(|sealed| sealed.unlock(self.key.as_ref())).transpose()
    }

    pub(super) fn headers(&self) -> HeaderMap {
        let all = match &self.encryption {
            None => Vec::new(),
            Some(Encryption::Aes256) => vec![(KIND, "AES256")],
            Some(Encryption::Kms(id)) => vec![(KIND, "aws:kms"), (KEY_ID, id.as_str())],
            Some(Encryption::Customer(_)) => {
                let md5 = self
                    .key
                    .iter()
                    .map(|key| ("x-amz-server-side-encryption-customer-key-md5", key.md5.as_str()));
                md5.chain([("x-amz-server-side-encryption-customer-algorithm", "AES256")])
                    .collect()
            }
        };
        let header = |(name, value)| Some((HeaderName::from_static(name), HeaderValue::from_str(value).ok()?));
        all.into_iter().filter_map(header).collect()
    }

    pub(super) fn answer<T>(&self, output: T) -> s3s::S3Response<T> {
        s3s::S3Response::with_headers(output, self.headers())
    }
}

/// What the bucket gives objects whose requests name no encryption.
async fn known_default(bucket: &Bucket) -> S3Result<Option<Encryption>> {
    if bucket.is_bare {
        return Ok(None);
    }
    let known = bucket.store.defaults.lock().get(&bucket.inode).cloned();
    if let Some((_, known)) = known.filter(|(since, _)| since.elapsed() < DEFAULT_KEPT) {
        return Ok(known);
    }
    let since = Instant::now();
    let Some(found) = bucket.stat(bucket.inode).await?.filter(may_read) else {
        return Ok(None);
    };
    let default = if found.has_xattrs {
        stored_default(bucket).await?
    } else {
        None
    };
    bucket.store.defaults.lock().put(bucket.inode, (since, default.clone()));
    Ok(default)
}

async fn stored_default(bucket: &Bucket) -> S3Result<Option<Encryption>> {
    let stored = settings::setting(bucket.client(), bucket.inode, ENCRYPTION).await?;
    Ok(stored.filter(|it| !matches!(it, Encryption::Customer(_))))
}

fn blocks_a_kind(rule: &ServerSideEncryptionRule) -> bool {
    let kinds = rule.blocked_encryption_types.iter();
    kinds
        .flat_map(|it| it.encryption_type.iter().flatten())
        .any(|kind| kind.as_str() != "NONE")
}

/// `None` removes it.
pub(super) async fn set_default(bucket: &Bucket, wanted: Option<&ServerSideEncryptionConfiguration>) -> S3Result<()> {
    if wanted.is_some_and(|it| it.rules.iter().any(blocks_a_kind)) {
        return Err(s3_error!(NotImplemented, "Kinds of encryption cannot be blocked"));
    }
    let default = match wanted.map(|it| &it.rules[..]) {
        None => None,
        Some(
            [
                ServerSideEncryptionRule {
                    apply_server_side_encryption_by_default: Some(rule),
                    ..
                },
            ],
        ) => Some(named(
            rule.sse_algorithm.as_str(),
            rule.kms_master_key_id.as_deref().filter(|id| !id.is_empty()),
        )?),
        Some(_) => return Err(s3_error!(MalformedXML, "There must be one rule, with a default")),
    };
    settings::set(bucket, ENCRYPTION, default).await?;
    bucket.store.defaults.lock().pop(&bucket.inode);
    Ok(())
}

pub(super) async fn default(bucket: &Bucket) -> S3Result<ServerSideEncryptionConfiguration> {
    super::readable::readable(bucket).await?;
    let (kind, kms_master_key_id) = match stored_default(bucket).await? {
        Some(Encryption::Kms(id)) => ("aws:kms", Some(id)),
        Some(_) => ("AES256", None),
        None => return Err(super::error::not_set("ServerSideEncryptionConfigurationNotFoundError")),
    };
    let rule = ServerSideEncryptionByDefault {
        kms_master_key_id,
        sse_algorithm: kind.to_owned().into(),
    };
    Ok(ServerSideEncryptionConfiguration {
        rules: vec![ServerSideEncryptionRule {
            apply_server_side_encryption_by_default: Some(rule),
            blocked_encryption_types: None,
            bucket_key_enabled: None,
        }],
    })
}

#[cfg(test)]
mod tests {
    use s3s::dto::BlockedEncryptionTypes;

    use super::*;

    #[test]
    fn only_a_rule_that_names_a_kind_blocks_it() {
        let blocking = |kind: &str| ServerSideEncryptionRule {
            blocked_encryption_types: Some(BlockedEncryptionTypes {
                encryption_type: Some(vec![kind.to_owned().into()]),
            }),
            ..Default::default()
        };
        assert!(blocks_a_kind(&blocking("SSE-C")));
        assert!(!blocks_a_kind(&blocking("NONE")) && !blocks_a_kind(&ServerSideEncryptionRule::default()));
    }
}
