//! The place of a repository: a directory, or a prefix in an S3 bucket.

mod http;

use std::fmt;
use std::ops::Range;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use object_store::aws::AmazonS3Builder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutPayload, RetryConfig};

use crate::error::{Error, Fault, Result};

/// A server that is busy or restarts gets about half a minute.
const RETRIES: usize = 12;
const BACKOFF: BackoffConfig = BackoffConfig {
    init_backoff: Duration::from_millis(200),
    max_backoff: Duration::from_secs(5),
    base: 3.0,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    Directory(PathBuf),
    /// Without an endpoint, the environment names one, or it is Amazon's.
    S3 {
        endpoint: Option<String>,
        bucket: String,
        prefix: String,
    },
}

impl FromStr for Location {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let unclear = || {
            Error::Usage("a repository is a directory, s3://BUCKET/PREFIX, or https://HOST/BUCKET/PREFIX".to_owned())
        };
        let text = text
            .strip_prefix("s3:")
            .filter(|rest| rest.starts_with("http"))
            .unwrap_or(text);
        let (scheme, rest) = text.split_once("://").unwrap_or(("file", text));
        let scheme = scheme.to_ascii_lowercase();
        if scheme == "file" {
            let path = std::path::absolute(rest).map_err(|_| unclear())?;
            return Ok(Self::Directory(path.components().collect()));
        }
        // The text is shown and stored, so it must not have a secret.
        if rest.contains(['@', '?']) {
            return Err(Error::Usage(
                "give the keys in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, not in the URL".to_owned(),
            ));
        }
        let mut parts = rest.split('/').filter(|part| !part.is_empty());
        let endpoint = match scheme.as_str() {
            "s3" => None,
            "http" | "https" => Some(format!("{scheme}://{}", parts.next().ok_or_else(unclear)?)),
            _ => return Err(unclear()),
        };
        let bucket = parts.next().ok_or_else(unclear)?.to_owned();
        Ok(Self::S3 {
            endpoint,
            bucket,
            prefix: parts.collect::<Vec<_>>().join("/"),
        })
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => write!(f, "{}", path.display()),
            Self::S3 {
                endpoint,
                bucket,
                prefix,
            } => {
                let url = format!("{}/{bucket}/{prefix}", endpoint.as_deref().unwrap_or("s3:/"));
                f.write_str(url.trim_end_matches('/'))
            }
        }
    }
}

/// Objects by name. Writing one is atomic and durable.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) location: Location,
    objects: Arc<dyn ObjectStore>,
}

fn bucket(endpoint: Option<&str>, name: &str) -> Result<AmazonS3Builder> {
    // Without keys, the library would ask the address of a cloud's metadata service for some.
    if ["AWS_ACCESS_KEY_ID", "AWS_WEB_IDENTITY_TOKEN_FILE"]
        .iter()
        .all(|name| std::env::var_os(name).is_none())
    {
        return Err(Error::Usage(
            "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to the keys of the bucket".to_owned(),
        ));
    }
    let retries = RetryConfig {
        backoff: BACKOFF,
        max_retries: RETRIES,
        retry_timeout: Duration::from_mins(15),
    };
    let builder = AmazonS3Builder::from_env().with_bucket_name(name).with_retry(retries);
    // Everything that is sent is sealed.
    let builder = builder
        .with_allow_http(true)
        .with_http_connector(http::Connector::new()?)
        .with_disable_bulk_delete(true);
    Ok(match endpoint {
        Some(endpoint) => builder.with_endpoint(endpoint),
        None => builder,
    })
}

impl Store {
    pub(crate) fn open(location: &Location) -> Result<Self> {
        let failed = |error: object_store::Error| Error::Store {
            url: location.to_string(),
            reason: error.to_string(),
        };
        let objects: Arc<dyn ObjectStore> = match location {
            Location::Directory(path) if !path.is_dir() => return Err(Error::NoRepository(location.to_string())),
            Location::Directory(path) => {
                Arc::new(LocalFileSystem::new_with_prefix(path).map_err(failed)?.with_fsync(true))
            }
            Location::S3 {
                endpoint,
                bucket: name,
                prefix,
            } => Arc::new(PrefixStore::new(
                bucket(endpoint.as_deref(), name)?.build().map_err(failed)?,
                prefix.as_str(),
            )),
        };
        Ok(Self {
            location: location.clone(),
            objects,
        })
    }

    fn failed(&self, error: &object_store::Error) -> Error {
        Error::Store {
            url: self.location.to_string(),
            reason: error.to_string(),
        }
    }

    fn unread(&self, name: &str, error: &object_store::Error) -> Error {
        match error {
            object_store::Error::NotFound { .. } => Error::Damaged {
                object: name.to_owned(),
                fault: Fault::Missing,
            },
            _ => self.failed(error),
        }
    }

    pub(crate) async fn put(&self, name: &str, parts: impl IntoIterator<Item = Bytes>) -> Result<()> {
        let payload: PutPayload = parts.into_iter().collect();
        self.objects
            .put(&Path::from(name), payload)
            .await
            .map(drop)
            .map_err(|error| self.failed(&error))
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Bytes> {
        let read = async { self.objects.get(&Path::from(name)).await?.bytes().await };
        read.await.map_err(|error| self.unread(name, &error))
    }

    /// It may return less at the end of the object.
    pub(crate) async fn get_range(&self, name: &str, range: Range<u64>) -> Result<Bytes> {
        let (path, start) = (Path::from(name), range.start);
        match self.objects.get_range(&path, range).await {
            Ok(bytes) => Ok(bytes),
            Err(error) => match self.objects.head(&path).await {
                Ok(found) if found.size <= start => Err(Error::unreadable(&name)),
                _ => Err(self.unread(name, &error)),
            },
        }
    }

    pub(crate) async fn list(&self, prefix: &str) -> Result<Vec<ObjectMeta>> {
        let listed = self.objects.list(Some(&Path::from(prefix))).try_collect().await;
        listed.map_err(|error| self.failed(&error))
    }

    pub(crate) async fn is_empty(&self) -> Result<bool> {
        let first = self.objects.list(None).try_next().await;
        Ok(first.map_err(|error| self.failed(&error))?.is_none())
    }

    pub(crate) async fn remove(&self, name: &str) -> Result<()> {
        match self.objects.delete(&Path::from(name)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed(&error)),
        }
    }

    /// Removes the files that a directory has of interrupted writes. The caller must have the lock.
    pub(crate) fn remove_leftovers(&self) -> Result<()> {
        let Location::Directory(top) = &self.location else {
            return Ok(());
        };
        for directory in std::fs::read_dir(top.join("packs")).into_iter().flatten() {
            for entry in std::fs::read_dir(directory?.path()).into_iter().flatten() {
                let path = entry?.path();
                if path
                    .file_name()
                    .is_some_and(|name| name.to_string_lossy().contains('#'))
                {
                    std::fs::remove_file(path)?;
                }
            }
        }
        Ok(())
    }
}
