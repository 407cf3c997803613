//! An open repository: its key, its manifests, and the reading of its blobs.

use std::num::NonZeroUsize;
use std::os::unix::fs::DirBuilderExt as _;
use std::sync::Arc;

use bytes::Bytes;
use dfs_common::wire::keys::Envelope;
use dfs_crypto::key::fresh_secret;
use dfs_crypto::record::RecordSealer;
use dfs_crypto::{envelope, passphrase};
use lru::LruCache;
use object_store::{ObjectMeta, ObjectStore};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;
use zeroize::Zeroizing;

use crate::error::{Error, Fault, Result};
use crate::format::{BlobRef, Entry, FORMAT_VERSION, Manifest, Node, PackId, Page, Piece, Pieces};
use crate::pack::{self, Table};
use crate::store::{Location, Store};

/// Without it nothing can be read, so there are two.
const CONFIGURATIONS: [&str; 2] = ["config", "config.copy"];
const KEY_PURPOSE: &[u8] = b"dfs backup key";
/// The first read of a pack, which nearly always has the whole table.
const TABLE_GUESS_BYTES: u64 = 16 << 10;
const TABLES: NonZeroUsize = NonZeroUsize::new(256).unwrap();
/// Small files that share a blob are read at about the same time. Each blob has up to 2 MiB.
const SHARED_BLOBS: NonZeroUsize = NonZeroUsize::new(8).unwrap();

#[derive(Serialize, Deserialize)]
struct Configuration {
    salt: [u8; 16],
    key: Envelope,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct PackInfo {
    pub(crate) id: PackId,
    pub(crate) size: u64,
    /// By the store's clock.
    pub(crate) modified_ms: i64,
}

impl PackInfo {
    /// `packs` are in the order of their ids.
    pub(crate) fn find(packs: &[Self], id: PackId) -> Option<&Self> {
        packs.get(packs.binary_search_by_key(&id, |pack| pack.id).ok()?)
    }
}

type Cache<K, V> = Mutex<LruCache<K, Arc<OnceCell<V>>>>;

#[derive(derive_more::Debug)]
#[debug("Repository({})", store.location)]
pub struct Repository {
    pub(crate) store: Store,
    pub(crate) sealer: RecordSealer,
    tables: Cache<PackId, Arc<Table>>,
    blobs: Cache<BlobRef, Bytes>,
}

/// The checksum tells damage from a wrong passphrase.
async fn read_configuration(store: &Store, name: &str) -> Result<Configuration> {
    let bytes = store.get(name).await?;
    let (checked, sum) = bytes.split_last_chunk::<32>().ok_or_else(|| Error::unreadable(&name))?;
    match pack::split_head(checked).filter(|_| blake3::hash(checked) == *sum) {
        Some((FORMAT_VERSION, body)) => pack::decode(&name, body),
        Some((found, _)) => Err(Error::Newer {
            object: "the repository".to_owned(),
            found,
        }),
        None => Err(Error::unreadable(&name)),
    }
}

/// The first copy that is sound, or the error of the first.
async fn find_configuration(store: &Store) -> Result<Configuration> {
    match read_configuration(store, CONFIGURATIONS[0]).await {
        Err(first @ Error::Damaged { .. }) => read_configuration(store, CONFIGURATIONS[1]).await.map_err(|_| first),
        first => first,
    }
}

impl Repository {
    pub async fn init(location: &Location, passphrase: &str) -> Result<()> {
        if let Location::Directory(path) = location {
            let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
            made.map_err(|error| Error::of_store(location, &error))?;
        }
        let store = Store::open(location).await?;
        let is_taken = match store.with_encoded_prefix() {
            Some(encoded) => find_configuration(&encoded).await.is_ok(),
            None => false,
        };
        if is_taken || !store.is_empty().await? {
            return Err(Error::NotEmpty(location.to_string()));
        }
        let (key, mut salt) = (Zeroizing::new(fresh_secret()?), [0; 16]);
        salt.copy_from_slice(&fresh_secret()?[..16]);
        let key = envelope::seal(
            passphrase::recipient(passphrase, &salt)?.public_key(),
            KEY_PURPOSE,
            &key[..],
        )?;
        let mut bytes = pack::with_head(&pack::encode(&Configuration { salt, key })?);
        bytes.extend(*blake3::hash(&bytes).as_bytes());
        for name in CONFIGURATIONS {
            store.put(name, [bytes.clone().into()]).await?;
        }
        Ok(())
    }

    pub async fn open(location: &Location, passphrase: &str) -> Result<Arc<Self>> {
        let mut store = Store::open(location).await?;
        let mut found = find_configuration(&store).await;
        if found.as_ref().is_err_and(|error| error.has_fault(Fault::Missing))
            && let Some(encoded) = store.with_encoded_prefix()
        {
            found = find_configuration(&encoded).await;
            store = encoded;
        }
        let configuration = match found {
            Err(error) if error.has_fault(Fault::Missing) => return Err(Error::NoRepository(location.to_string())),
            found => found?,
        };
        let key = passphrase::recipient(passphrase, &configuration.salt)?.open(KEY_PURPOSE, &configuration.key);
        Self::with_key(store, &key.map_err(|_| Error::WrongPassphrase(location.to_string()))?)
    }

    /// For tests, in a store of their own and without a passphrase.
    #[doc(hidden)]
    pub fn in_store(objects: Arc<dyn ObjectStore>, key: &[u8]) -> Result<Arc<Self>> {
        Self::with_key(Store::of(objects), key)
    }

    fn with_key(store: Store, key: &[u8]) -> Result<Arc<Self>> {
        Ok(Arc::new(Self {
            store,
            sealer: RecordSealer::for_backups(&Zeroizing::new(blake3::derive_key("dfs backup objects", key)))?,
            tables: Mutex::new(LruCache::new(TABLES)),
            blobs: Mutex::new(LruCache::new(SHARED_BLOBS)),
        }))
    }

    pub const fn location(&self) -> &Location {
        &self.store.location
    }

    /// The errors of the two copies of the configuration.
    pub(crate) async fn check_configurations(&self) -> Vec<Error> {
        let mut errors = Vec::new();
        for name in CONFIGURATIONS {
            errors.extend(read_configuration(&self.store, name).await.err());
        }
        errors
    }

    pub(crate) async fn put_sealed(&self, name: &str, value: &(impl Serialize + Sync)) -> Result<()> {
        let sealed = self
            .sealer
            .seal(name.as_bytes(), &pack::compress(&pack::encode(value)?)?)?;
        self.store.put(name, [pack::with_head(&sealed).into()]).await
    }

    pub(crate) async fn get_sealed<T: DeserializeOwned>(&self, name: &str) -> Result<T> {
        pack::decode(&name, &self.open_sealed(name).await?)
    }

    async fn open_sealed(&self, name: &str) -> Result<Vec<u8>> {
        let bytes = self.store.get(name).await?;
        let opened = self.sealer.open(name.as_bytes(), pack::body_of(&name, &bytes)?);
        pack::decompress(&name, &opened.map_err(|_| Error::unreadable(&name))?)
    }

    /// The oldest first.
    pub async fn backup_ids(&self) -> Result<Vec<String>> {
        let listed = self.store.list("backups").await?;
        let mut ids: Vec<String> = listed
            .iter()
            .filter_map(|it| Some(it.location.filename()?.to_owned()))
            .collect();
        ids.sort();
        Ok(ids)
    }

    pub async fn manifest(&self, id: &str) -> Result<Manifest> {
        let name = format!("backups/{id}");
        let bytes = self.open_sealed(&name).await?;
        match pack::decode::<(Manifest, Vec<BlobRef>)>(&name, &bytes) {
            Ok((manifest, earlier_principals)) => Ok(Manifest {
                earlier_principals,
                ..manifest
            }),
            Err(_) => pack::decode(&name, &bytes),
        }
    }

    pub(crate) async fn put_manifest(&self, name: &str, manifest: &Manifest) -> Result<()> {
        match &manifest.earlier_principals[..] {
            [] => self.put_sealed(name, manifest).await,
            earlier => self.put_sealed(name, &(manifest, earlier)).await,
        }
    }

    /// All that can be read, the oldest first, and the errors of the others.
    pub async fn manifests(&self) -> Result<(Vec<Manifest>, Vec<Error>)> {
        let (mut sound, mut damaged) = (Vec::new(), Vec::new());
        for id in self.backup_ids().await? {
            match self.manifest(&id).await {
                Ok(manifest) => sound.push(manifest),
                Err(error) if error.has_fault(Fault::Missing) => {}
                Err(error @ Error::Damaged { .. }) => damaged.push(error),
                Err(error) => return Err(error),
            }
        }
        Ok((sound, damaged))
    }

    /// In the order of their ids.
    pub(crate) async fn packs(&self) -> Result<Vec<PackInfo>> {
        let mut packs = Vec::new();
        let add = |object: ObjectMeta| {
            let id = object.location.filename().and_then(|name| hex::decode(name).ok());
            packs.extend(id.and_then(|id| id.try_into().ok()).map(|id| PackInfo {
                id: PackId(id),
                size: object.size,
                modified_ms: object.last_modified.timestamp_millis(),
            }));
        };
        self.store.visit("packs", add).await?;
        packs.sort_by_key(|pack| pack.id);
        Ok(packs)
    }

    pub(crate) async fn table(&self, pack: PackId) -> Result<Arc<Table>> {
        let cell = Arc::clone(self.tables.lock().get_or_insert(pack, Arc::default));
        let read = async || {
            let mut start = self.store.get_range(&pack.to_string(), 0..TABLE_GUESS_BYTES).await?;
            let end = Table::end(pack, &start)?;
            if end > start.len() {
                start = self.store.get_range(&pack.to_string(), 0..end as u64).await?;
            }
            Table::read(&self.sealer, pack, &start).map(Arc::new)
        };
        cell.get_or_try_init(read).await.cloned()
    }

    pub(crate) fn forget_table(&self, pack: PackId) {
        self.tables.lock().pop(&pack);
    }

    /// What a long run has cached may have been pruned or lost since.
    pub(crate) fn forget_blobs(&self) {
        self.blobs.lock().clear();
    }

    async fn read_once(&self, blob: BlobRef) -> Result<Vec<u8>> {
        let range = self
            .table(blob.pack)
            .await?
            .range(blob.number)
            .ok_or_else(|| Error::unreadable(&blob.pack))?;
        pack::open_blob(
            &self.sealer,
            blob,
            &self.store.get_range(&blob.pack.to_string(), range).await?,
        )
    }

    pub(crate) async fn blob(&self, blob: BlobRef) -> Result<Vec<u8>> {
        match self.read_once(blob).await {
            // A prune may have written the pack again since its table was read.
            Err(error) if error.has_fault(Fault::Unreadable) => {
                self.forget_table(blob.pack);
                self.read_once(blob).await
            }
            read => read,
        }
    }

    pub(crate) async fn value<T: DeserializeOwned>(&self, blob: BlobRef) -> Result<T> {
        pack::decode(&blob.pack, &self.blob(blob).await?)
    }

    pub(crate) async fn piece(&self, piece: Piece) -> Result<Bytes> {
        self.piece_through(&OnceCell::new(), piece).await
    }

    /// `kept` has the piece's blob, or gets it.
    pub(crate) async fn piece_through(&self, kept: &OnceCell<Bytes>, piece: Piece) -> Result<Bytes> {
        let read = async || self.blob(piece.blob).await.map(Bytes::from);
        let find = async || {
            if piece.index > 0 {
                return read().await;
            }
            let cell = Arc::clone(self.blobs.lock().get_or_insert(piece.blob, Arc::default));
            cell.get_or_try_init(read).await.cloned()
        };
        let blob = kept.get_or_try_init(find).await?;
        let range = piece.offset as usize..piece.offset as usize + piece.length as usize;
        (range.end <= blob.len())
            .then(|| blob.slice(range))
            .ok_or_else(|| Error::unreadable(&piece.blob.pack))
    }

    pub(crate) async fn pieces(&self, pieces: &Pieces) -> Result<Vec<Piece>> {
        match pieces {
            Pieces::Inline(pieces) => Ok(pieces.clone()),
            Pieces::Stored(blobs) => {
                let mut all = Vec::new();
                for &blob in blobs {
                    all.extend(self.value::<Vec<Piece>>(blob).await?);
                }
                Ok(all)
            }
        }
    }

    pub(crate) async fn page(&self, page: &Page) -> Result<Vec<Entry>> {
        self.value(page.blob).await
    }

    pub(crate) async fn entry_at(&self, directory: &Node, cookie: u64) -> Result<Option<Node>> {
        let Some(page) = directory.pages().iter().rfind(|page| page.first_cookie <= cookie) else {
            return Ok(None);
        };
        Ok(self
            .page(page)
            .await?
            .into_iter()
            .find(|entry| entry.cookie == cookie)
            .map(|entry| entry.node))
    }

    /// The segments of the audit trail, the oldest first.
    pub async fn audit_segments(&self, manifest: &Manifest) -> Result<Vec<Vec<u8>>> {
        let mut all = Vec::new();
        for part in &manifest.audit {
            all.extend(self.value::<Vec<Vec<u8>>>(part.blob).await?);
        }
        Ok(all)
    }
}
