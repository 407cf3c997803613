//! The place of a repository: a directory, or a prefix in an S3 bucket.

mod http;
mod location;
mod s3;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{GetOptions, GetRange, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutPayload};

use self::http::OBJECT_MAX_BYTES;
pub use self::location::Location;
use crate::error::{Error, Result};

/// The first read of an object, which tells its size. Only packs and manifests can be larger.
const SMALL_BYTES: u64 = 64 << 10;

/// Objects by name. Writing one is atomic and durable.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) location: Location,
    objects: Arc<dyn ObjectStore>,
    /// Without the prefix.
    bucket: Option<Arc<dyn ObjectStore>>,
}

impl Store {
    pub(crate) async fn open(location: &Location) -> Result<Self> {
        let (objects, bucket): (Arc<dyn ObjectStore>, _) = match location {
            Location::Directory(path) if !path.is_dir() => return Err(Error::NoRepository(location.to_string())),
            Location::Directory(path) => {
                let directory = LocalFileSystem::new_with_prefix(path).map_err(|it| Error::of_store(location, &it))?;
                (Arc::new(directory.with_fsync(true)), None)
            }
            Location::S3 {
                endpoint,
                bucket,
                prefix,
            } => {
                let prefix = Path::parse(prefix).map_err(|it| Error::Usage(format!("{location}: {it}")))?;
                let bucket: Arc<dyn ObjectStore> = Arc::new(s3::bucket(endpoint.as_deref(), bucket).await?);
                (Arc::new(PrefixStore::new(Arc::clone(&bucket), prefix)), Some(bucket))
            }
        };
        Ok(Self {
            location: location.clone(),
            objects,
            bucket,
        })
    }

    pub(crate) fn of(objects: Arc<dyn ObjectStore>) -> Self {
        let location = Location::S3 {
            endpoint: None,
            bucket: objects.to_string(),
            prefix: String::new(),
        };
        Self {
            location,
            objects,
            bucket: None,
        }
    }

    /// Release aee6836f percent-encoded a prefix. `None`: that makes no difference for this one.
    pub(crate) fn with_encoded_prefix(&self) -> Option<Self> {
        let (Location::S3 { prefix, .. }, Some(bucket)) = (&self.location, &self.bucket) else {
            return None;
        };
        let encoded = Some(Path::from(prefix.as_str())).filter(|encoded| encoded.as_ref() != prefix)?;
        Some(Self {
            location: self.location.clone(),
            objects: Arc::new(PrefixStore::new(Arc::clone(bucket), encoded)),
            bucket: None,
        })
    }

    fn failed(&self, error: &object_store::Error) -> Error {
        Error::of_store(&self.location, error)
    }

    pub(crate) async fn put(&self, name: &str, parts: impl IntoIterator<Item = Bytes>) -> Result<()> {
        let payload: PutPayload = parts.into_iter().collect();
        self.objects
            .put(&Path::from(name), payload)
            .await
            .map(drop)
            .map_err(|error| self.failed(&error))
    }

    /// An object that is larger than any of its kind is damaged, and is not read.
    pub(crate) async fn get(&self, name: &str) -> Result<Bytes> {
        let is_large = name.starts_with("packs/") || name.starts_with("backups/");
        let limit = if is_large { OBJECT_MAX_BYTES } else { SMALL_BYTES };
        match self.read(name, 0..SMALL_BYTES).await? {
            (bytes, size) if size <= SMALL_BYTES => Ok(bytes),
            (_, size) if size > limit => Err(Error::unreadable(&name)),
            // A prune may replace a pack meanwhile, so no part of the first read is used.
            (_, size) => self.get_range(name, 0..size).await,
        }
    }

    /// It may return less at the end of the object.
    pub(crate) async fn get_range(&self, name: &str, range: Range<u64>) -> Result<Bytes> {
        Ok(self.read(name, range).await?.0)
    }

    /// Also returns the size of the whole object.
    async fn read(&self, name: &str, range: Range<u64>) -> Result<(Bytes, u64)> {
        let (path, start) = (Path::from(name), range.start);
        let options = GetOptions::new().with_range(Some(GetRange::Bounded(range)));
        let read = async {
            let found = self.objects.get_opts(&path, options).await?;
            let size = found.meta.size;
            Ok((found.bytes().await?, size))
        };
        match read.await {
            Ok(read) => Ok(read),
            Err(object_store::Error::NotFound { .. }) => Err(Error::missing(&name)),
            Err(error) => match self.objects.head(&path).await {
                Ok(found) if found.size <= start || found.size > OBJECT_MAX_BYTES => Err(Error::unreadable(&name)),
                _ => Err(self.failed(&error)),
            },
        }
    }

    pub(crate) async fn has(&self, name: &str) -> Result<bool> {
        match self.objects.head(&Path::from(name)).await {
            Ok(_) => Ok(true),
            Err(object_store::Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(self.failed(&error)),
        }
    }

    pub(crate) async fn visit(&self, folder: &str, mut each: impl FnMut(ObjectMeta) + Send) -> Result<()> {
        let mut listed = self.objects.list(Some(&Path::from(folder)));
        while let Some(object) = listed.try_next().await.map_err(|error| self.failed(&error))? {
            // A web console makes a folder as an empty object of that name.
            if object.location.as_ref() != folder {
                each(object);
            }
        }
        Ok(())
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<ObjectMeta>> {
        let mut all = Vec::new();
        self.visit(folder, |object| all.push(object)).await.map(|()| all)
    }

    pub(crate) async fn is_empty(&self) -> Result<bool> {
        let is_content = |object: &ObjectMeta| std::future::ready(!object.location.as_ref().is_empty());
        let first = self.objects.list(None).try_filter(is_content).try_next().await;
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
