//! One caller's view of a bucket: finds objects. No symlink is ever followed.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use dfs_client::Client;
use dfs_client::staged::Staged;
use dfs_common::wire::inline::FoundFile;
use dfs_common::wire::meta::InodeVersion;
use dfs_common::wire::namespace::{Attributes, FileKind, NamespaceAnswer, NamespaceRead, NewMode};
use dfs_common::wire::transaction::{Action, Atomic, Content, Guard, Step};
use dfs_common::{ErrorCode, InodeId, Result, ValidName};
use lru::LruCache;
use parking_lot::Mutex;
use s3s::dto::{ETag, ETagCondition, Owner};
use s3s::{S3Request, S3Result, s3_error};
use tokio::time::Instant;

use super::access::Admission;
use super::blocks::{Blocks, version};
use super::error::{OrS3, is_gone, keeps_changing, of_cluster};
use super::key::{Key, SNAPSHOTS};
use super::names::Directories;
use super::record::{Digests, Encryption, IMPLICIT, OptionalRecord, RECORD, Record, Records, may_read};
use super::source::Source;
use super::transfer::CALLER;
use crate::edge::Visitor;

/// How often a request begins again because others have changed its path.
pub(super) const ATTEMPTS: u32 = 64;
const CACHED_MAX: NonZeroUsize = NonZeroUsize::new(16_384).unwrap();
/// A session forgets its former rights within [`ATTEMPTS`] of these.
const NEW_RIGHTS_PAUSE: Duration = Duration::from_millis(50);
/// Above this, a request first asks whether there is room for it.
const UNASKED_MAX_BYTES: u64 = 16 << 20;

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) root: InodeId,
    pub(crate) region: String,
    pub(crate) umask: u32,
    pub(crate) has_private_buckets: bool,
}

/// What all requests share.
#[derive(Debug)]
pub(crate) struct Store {
    pub(super) settings: Settings,
    pub(super) records: Records,
    blocks: Blocks,
    /// The default encryption of buckets, and when it was read.
    pub(super) defaults: Mutex<LruCache<InodeId, (Instant, Option<Encryption>)>>,
    pub(super) directories: Directories,
    /// Whether this version of an inode has the content that its record describes.
    pub(super) comparisons: Mutex<LruCache<(InodeId, u64, i64), Verdict>>,
    /// A bucket has new lifecycle rules.
    pub(super) new_rules: tokio::sync::Notify,
}

/// What [`Bucket::fetch`] finds.
pub(super) type Fetched = Result<(FoundFile, OptionalRecord)>;

type Verdict = Arc<tokio::sync::OnceCell<bool>>;

impl Store {
    pub(crate) fn new(settings: Settings) -> Arc<Self> {
        Arc::new(Self {
            settings,
            records: Records::new(),
            blocks: Blocks::new(),
            defaults: Mutex::new(LruCache::new(CACHED_MAX)),
            directories: Directories::new(),
            comparisons: Mutex::new(LruCache::new(CACHED_MAX)),
            new_rules: tokio::sync::Notify::new(),
        })
    }
}

#[derive(Clone)]
pub(super) struct Bucket {
    pub(super) store: Arc<Store>,
    pub(super) visitor: Arc<Visitor>,
    pub(super) inode: InodeId,
    /// This request has seen that the directory has no extended attributes, and so no settings.
    pub(super) is_bare: bool,
}

pub(super) struct Object {
    pub(super) attributes: Attributes,
    pub(super) record: Arc<Record>,
}

impl Object {
    pub(super) fn etag(&self) -> ETag {
        ETag::Strong(self.record.etag(&self.attributes))
    }

    pub(super) fn digests(&self) -> Option<&Digests> {
        self.record.digests_of(&self.attributes)
    }

    pub(super) fn size(&self) -> u64 {
        self.attributes
            .file
            .as_ref()
            .map_or(0, |_| self.attributes.length_bytes)
    }

    pub(super) fn matches(&self, condition: &ETagCondition) -> bool {
        condition.as_etag().is_none_or(|etag| etag.weak_cmp(&self.etag()))
    }

    pub(super) fn unchanged(&self) -> Guard {
        Guard::Unchanged(InodeVersion::from(&self.attributes))
    }
}

pub(super) fn step(path: &[ValidName], action: Action) -> Step {
    Step {
        path: path.to_vec(),
        action,
    }
}

pub(super) fn put_content(path: &[ValidName], content: Content, length_bytes: u64, mode: NewMode) -> Step {
    let put = Action::Put {
        content,
        length_bytes,
        mode,
    };
    step(path, put)
}

pub(super) fn set_xattr(path: &[ValidName], name: &[u8], value: Option<Vec<u8>>) -> Step {
    let name = name.to_vec();
    step(path, Action::SetXattr { name, value })
}

/// Removes a directory if it is empty and implicit.
pub(super) fn prune(path: &[ValidName]) -> Step {
    let mark = IMPLICIT.to_vec();
    step(path, Action::Prune { mark })
}

impl Bucket {
    /// The directory that has the buckets.
    pub(super) fn root<T>(store: &Arc<Store>, request: &S3Request<T>) -> S3Result<Self> {
        let admitted = request.extensions.get::<Admission>();
        Ok(Self {
            store: Arc::clone(store),
            visitor: Arc::clone(&admitted.ok_or_else(|| s3_error!(AccessDenied))?.visitor),
            inode: store.settings.root,
            is_bare: false,
        })
    }

    pub(super) async fn open(&self, name: &str) -> S3Result<Self> {
        let (directories, root) = (&self.store.directories, self.store.settings.root);
        let name = ValidName::new(name).map_err(|_| s3_error!(InvalidBucketName))?;
        let is_anonymous = self.visitor.identity.is_anonymous();
        // The shared session caches nothing, so asking for the kind would be a second request.
        let found = if self.visitor.is_sharing && !is_anonymous {
            let found = self.client().lookup(root, &name).await.if_there()?;
            found
                .filter(|it| it.kind == FileKind::Directory)
                .map(|it| (it.inode, !it.has_xattrs))
        } else {
            // Names of buckets are no secret in S3, and the group shows an anonymous caller no
            // missing ones.
            let client = if is_anonymous {
                &self.visitor.host
            } else {
                self.client()
            };
            let Some(inode) = client.child(root, &name).await.if_there()? else {
                return Err(s3_error!(NoSuchBucket));
            };
            let is_directory = directories.is_directory(self.client(), inode).await.if_there()?;
            (is_directory == Some(true)).then_some((inode, false))
        };
        let (inode, is_bare) = found.ok_or_else(|| s3_error!(NoSuchBucket))?;
        Ok(Self {
            inode,
            is_bare,
            ..self.clone()
        })
    }

    /// Opens a bucket for a read. The shared session would ask for each name, so it looks the key
    /// up in the same request.
    pub(super) async fn open_and_fetch(&self, name: &str, key: &str) -> S3Result<(Self, Option<Fetched>)> {
        if self.visitor.is_sharing
            && !self.visitor.identity.is_anonymous()
            && !key.contains(SNAPSHOTS)
            && let (
                Ok(first),
                Ok(Key {
                    mut names,
                    is_directory: false,
                }),
            ) = (ValidName::new(name), Key::parse(key))
        {
            names.insert(0, first);
            let found = self
                .client()
                .lookup_path_inline(self.store.settings.root, &names, RECORD)
                .await;
            match found.if_there()? {
                Some(Some((
                    Attributes {
                        inode,
                        kind: FileKind::Directory,
                        ..
                    },
                    file,
                ))) => {
                    let fetched = file.map(|(found, value)| self.learn(found, value.as_deref()));
                    return Ok((
                        Self {
                            inode,
                            is_bare: false,
                            ..self.clone()
                        },
                        Some(fetched),
                    ));
                }
                Some(None) => {}
                _ => return Err(s3_error!(NoSuchBucket)),
            }
        }
        Ok((self.open(name).await?, None))
    }

    pub(super) fn client(&self) -> &Client {
        &self.visitor.client
    }

    pub(super) fn mode(&self, mode: u32) -> NewMode {
        NewMode {
            mode,
            umask: self.store.settings.umask,
        }
    }

    /// Only the caller's own name is known here.
    pub(super) fn owner(&self, uid: u32) -> Owner {
        let identity = &self.visitor.identity;
        let name = if uid == identity.uid {
            identity.name.to_string()
        } else {
            uid.to_string()
        };
        Owner {
            display_name: Some(name.clone()),
            id: Some(name),
        }
    }

    pub(super) async fn commit(&self, guards: Vec<Guard>, steps: Vec<Step>) -> Result<()> {
        self.commit_staged(guards, steps, &[]).await
    }

    pub(super) fn commit_staged(
        &self,
        guards: Vec<Guard>,
        steps: Vec<Step>,
        staged: &[&Staged],
    ) -> impl Future<Output = Result<()>> + use<> {
        let atomic = Atomic {
            root: self.inode,
            guards,
            steps,
            ..Atomic::default()
        };
        self.client().commit(CALLER, atomic, staged)
    }

    /// The bucket, and the inodes that exist on a path.
    pub(super) async fn inodes(&self, path: &[ValidName]) -> Result<Vec<InodeId>> {
        let mut all = vec![self.inode];
        for (depth, name) in path.iter().enumerate() {
            match self.client().child(all[depth], name).await {
                Err(error) if error.code == ErrorCode::NotFound => break,
                found => all.push(found?),
            }
        }
        Ok(all)
    }

    /// The last inode that exists on a path, and how many of the names lead there.
    pub(super) async fn walk(&self, path: &[ValidName]) -> Result<(InodeId, usize)> {
        let all = self.inodes(path).await?;
        Ok((all[all.len() - 1], all.len() - 1))
    }

    pub(super) async fn resolve(&self, path: &[ValidName]) -> S3Result<Option<InodeId>> {
        let walked = self.walk(path).await.if_there()?;
        Ok(walked.and_then(|(inode, depth)| (depth == path.len()).then_some(inode)))
    }

    pub(super) async fn stat(&self, inode: InodeId) -> S3Result<Option<Attributes>> {
        self.client().attributes(inode).await.if_there()
    }

    pub(super) async fn child(&self, parent: InodeId, name: &ValidName) -> S3Result<Option<InodeId>> {
        self.client().child(parent, name).await.if_there()
    }

    /// Rights in the files of others may come from a grant far above, which no lease covers.
    pub(super) async fn confirmed(&self, cached: Attributes, read: NamespaceRead) -> Result<Attributes> {
        if cached.uid == self.visitor.identity.uid {
            return Ok(cached);
        }
        match self.client().read_uncached(&[read]).await?.pop().transpose()? {
            Some(NamespaceAnswer::Attributes(found)) => Ok(found),
            _ => Err(ErrorCode::BadMessage.into()),
        }
    }

    async fn attributes(&self, key: &Key) -> Result<Attributes> {
        let kind = if key.is_directory {
            FileKind::Directory
        } else {
            FileKind::Regular
        };
        let found = match self.walk(key.above()).await? {
            (parent, depth) if depth == key.above().len() => {
                let (name, cached) = (key.last().clone(), self.client().lookup(parent, key.last()).await?);
                Some(self.confirmed(cached, NamespaceRead::Lookup { parent, name }).await?)
            }
            _ => None,
        };
        Ok(found.filter(|found| found.kind == kind).ok_or(ErrorCode::NotFound)?)
    }

    /// Finds a key for a read, with its record if the leader has sent that. The caches answer only
    /// about the caller's own files: see [`Self::confirmed`].
    async fn fetch(&self, key: &Key) -> Fetched {
        let (parent, depth) = self.walk(key.above()).await?;
        if depth < key.above().len() {
            return Err(ErrorCode::NotFound.into());
        }
        let is_own = |it: &Attributes| it.uid == self.visitor.identity.uid;
        if let Some(attributes) = self
            .client()
            .known_entry(parent, key.last())
            .transpose()?
            .filter(is_own)
        {
            let block = self.store.blocks.get(version(&attributes));
            if block.is_some() || attributes.file.as_ref().is_none_or(|it| !it.placement.is_in_metadata()) {
                return Ok((FoundFile { attributes, block }, None));
            }
        }
        let Some((found, value)) = self.client().lookup_inline(parent, key.last(), RECORD).await? else {
            let attributes = self.attributes(key).await?;
            return Ok((
                FoundFile {
                    attributes,
                    block: None,
                },
                None,
            ));
        };
        Ok(self.learn(found, value.as_deref()))
    }

    fn learn(&self, found: FoundFile, record: Option<&[u8]>) -> (FoundFile, OptionalRecord) {
        if let Some(block) = found
            .block
            .as_ref()
            .filter(|_| found.attributes.uid == self.visitor.identity.uid)
        {
            self.store.blocks.put(version(&found.attributes), block.clone());
        }
        let record = record.and_then(|it| self.store.records.learn(&found.attributes, Some(it)));
        (found, record)
    }

    async fn describe(&self, attributes: Attributes) -> Result<Object> {
        let record = match self.store.records.of_one(self.client(), &attributes).await {
            // A grant for its name no longer reaches a file that was replaced.
            Err(error)
                if error.code == ErrorCode::AccessDenied
                    && may_read(&attributes)
                    && attributes.uid != self.visitor.identity.uid =>
            {
                return Err(ErrorCode::StaleInode.into());
            }
            record => record?,
        };
        // A directory is an object only if somebody has put it.
        let record = record
            .or_else(|| attributes.file.as_ref().map(|_| Arc::default()))
            .ok_or(ErrorCode::NotFound)?;
        Ok(Object { attributes, record })
    }

    /// Repeats `attempt` if the file that it has found is replaced and purged meanwhile.
    async fn persist<T, F: Future<Output = Result<T>>>(attempt: impl Fn() -> F) -> S3Result<Option<T>> {
        for _ in 0..ATTEMPTS {
            match attempt().await {
                Err(error) if error.code == ErrorCode::StaleInode => {}
                found => return found.if_there(),
            }
        }
        Err(keeps_changing())
    }

    pub(super) async fn find(&self, key: &Key) -> S3Result<Option<Object>> {
        Self::persist(|| async { self.describe(self.attributes(key).await?).await }).await
    }

    /// What is no path cannot exist.
    pub(super) async fn object(&self, key: &str) -> S3Result<(Key, Object)> {
        let key = Key::parse(key).map_err(|_| s3_error!(NoSuchKey))?;
        let object = self.find(&key).await?.ok_or_else(|| s3_error!(NoSuchKey))?;
        Ok((key, object))
    }

    /// A directory has no source. `fetched` comes from [`Self::open_and_fetch`], and spares the
    /// first attempt its lookup and its check of the open.
    pub(super) async fn source(&self, key: &str, fetched: Option<Fetched>) -> S3Result<(Object, Option<Source>)> {
        let fetched = &Mutex::new(fetched);
        let key = &Key::parse(key).map_err(|_| s3_error!(NoSuchKey))?;
        let open = || async {
            if key.is_directory {
                return Ok((self.describe(self.attributes(key).await?).await?, None));
            }
            let first = fetched.lock().take();
            let is_checked = first.is_some();
            let (
                FoundFile {
                    attributes: found,
                    block,
                },
                record,
            ) = match first {
                Some(fetched) => fetched?,
                None => Box::pin(self.fetch(key)).await?,
            };
            if found.kind != FileKind::Regular {
                return Err(ErrorCode::NotFound.into());
            }
            if !may_read(&found) {
                return Ok((self.describe(found).await?, None));
            }
            let source = if is_checked && block.is_none() && found.rights.is_some() {
                Box::pin(Source::allowed(&self.visitor, &found)).await
            } else {
                Source::of_lookup(&self.visitor, &found, block).await
            };
            let source = match source {
                Err(error) if error.code == ErrorCode::AccessDenied && found.uid != self.visitor.identity.uid => {
                    tokio::time::sleep(NEW_RIGHTS_PAUSE).await;
                    return Err(ErrorCode::StaleInode.into());
                }
                source => source?,
            };
            let attributes = source.attributes.clone();
            let object = match record {
                Some(record) if version(&attributes) == version(&found) => Object { attributes, record },
                _ => self.describe(attributes).await?,
            };
            Ok((object, Some(source)))
        };
        Self::persist(open).await?.ok_or_else(|| s3_error!(NoSuchKey))
    }

    /// Staged data counts against limits only from its commit on.
    pub(super) async fn check_room(&self, directory: InodeId, length: u64) -> Result<()> {
        if length > UNASKED_MAX_BYTES && self.client().stat_fs(directory).await?.free_bytes < length {
            let is_limited = self.client().attributes(directory).await?.volume != dfs_common::VolumeId::DEFAULT;
            return Err(if is_limited {
                ErrorCode::QuotaExceeded
            } else {
                ErrorCode::NoSpace
            }
            .into());
        }
        Ok(())
    }

    /// A file for this key, in the volume and with the write level that the key will have.
    pub(super) async fn stage(&self, key: &Key, length: u64) -> S3Result<Staged> {
        for _ in 0..ATTEMPTS {
            let staged = async {
                let (directory, _) = self.walk(key.above()).await?;
                self.check_room(directory, length).await?;
                self.client().stage(CALLER, directory).await
            };
            match staged.await {
                Err(error) if is_gone(&error) && error.code != ErrorCode::NotDirectory => {}
                // A file's mode refuses the search before anything says that it is no directory.
                Err(error) if error.code == ErrorCode::AccessDenied && self.has_file_above(key).await => {
                    return Err(of_cluster(ErrorCode::NotDirectory.into()));
                }
                staged => return staged.or_s3(),
            }
        }
        Err(s3_error!(NoSuchBucket))
    }

    pub(super) async fn has_file_above(&self, key: &Key) -> bool {
        let mut at = self.inode;
        for name in key.above() {
            match self.client().lookup(at, name).await {
                Ok(found) if found.kind == FileKind::Directory => at = found.inode,
                found => return found.is_ok(),
            }
        }
        false
    }
}
