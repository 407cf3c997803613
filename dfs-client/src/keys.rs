//! File keys: wrapped for the volume and data id of a new file, unwrapped, and cached. With a key
//! service, the KEKs of a volume are fetched at its first use, and kept only in memory.
//!
//! Invariant: a new file's key is wrapped by a version that was fetched in the same session. The
//! key service waits for sessions, so one that has ended may have missed a rotation.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use dfs_common::wire::keys::{KeyClaim, KeyRequest, KeyResponse, KeyUse};
use dfs_common::wire::members::Confidential;
use dfs_common::wire::meta::{MetaRequest, MetaResponse};
use dfs_common::wire::namespace::{
    Attributes, FileAttributes, FileKind, NamespaceAnswer, NamespaceRead, NewData, NewKey, WrappedKey,
};
use dfs_common::wire::upgrade::UpgradeRequest;
use dfs_common::{
    ClusterId, DataId, Error, ErrorCode, InodeId, KeyRevision, Result, RetryClass, SessionId, TokenId, UserId, VolumeId,
};
use dfs_crypto::block::BlockCipher;
use dfs_crypto::{Keks, KeyBinding, Keyring, Recipient};
use dfs_net::BoxFuture;
use dfs_net::GroupLeader;
use lru::LruCache;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

use crate::leader::Leader;

/// Ciphers in the cache. Each takes about a kilobyte, so all take a few megabytes.
const KEPT: NonZeroUsize = NonZeroUsize::new(4096).unwrap();

/// Directories whose volume is remembered. The first create in a forgotten one is sent twice.
const DIRECTORIES: NonZeroUsize = NonZeroUsize::new(16_384).unwrap();

/// How often a file's key and its volume's KEKs are fetched again, if rotations keep overtaking.
const ROUNDS: u32 = 3;

/// Fetches of different volumes that may run at a time.
const TURNS: usize = 32;

/// Volumes whose KEKs are fetched again when they may be outdated: those that were used last. Each
/// fetch gets an audit record, so the others are dropped, and fetched at their next use.
const REFRESHED_MAX: usize = 256;

/// With the KEKs of more volumes, the same happens at once. Each takes about half a kilobyte.
const VOLUMES_MAX: usize = 1 << 18;

type Ciphers = LruCache<(VolumeId, DataId), (WrappedKey, Arc<BlockCipher>)>;

#[derive(Debug, thiserror::Error)]
enum Reason {
    #[error("inode {0} is shredded: its key is destroyed; remove the file")]
    Shredded(InodeId),
    #[error("the key of inode {0} is wrapped by version {1}, which this client cannot get; see: dfs keys list")]
    NoVersion(InodeId, u32),
    #[error("this cluster has a key service; add its [[keys]] to cluster.toml, and mount again")]
    NotConfigured,
    #[error("the keys of volume {0} are not fetched yet")]
    NotFetched(VolumeId),
    #[error("an earlier request to the key service is still unanswered; see: dfs keys status")]
    Waiting,
    #[error("a request for keys got an unexpected answer; do all programs have the same version?")]
    Mismatch,
    #[error("the cluster accepts ID tokens only after: dfs upgrade finalize")]
    NotFinalized,
}

dfs_common::error_code!(Reason {
    Shredded | NoVersion | NotConfigured => NoKey,
    NotFetched => KeyMisbound,
    Waiting => Timeout,
    Mismatch => BadMessage,
    NotFinalized => NotSupported,
});

/// The last fetch of a volume's KEKs.
#[derive(Clone, Copy)]
struct KekFetch {
    claim: KeyClaim,
    /// When the key service would begin a new version.
    current_until: Instant,
    /// A file was created after that.
    is_due: bool,
    /// What was announced before it began.
    revision: KeyRevision,
    used: Instant,
}

struct KeyCache {
    ring: Keyring,
    fetched: BTreeMap<VolumeId, KekFetch>,
    /// The last revision that the metadata leader has named, and the last that was followed.
    announced: KeyRevision,
    followed: KeyRevision,
    /// All fetches are known to be of this session, and none is due. A gateway has too many to go
    /// through them at each keep-alive.
    all_fresh_in: Option<SessionId>,
}

impl KeyCache {
    fn has_old_fetch(&mut self, session: SessionId) -> bool {
        let is_fresh = |it: &KekFetch| !it.is_due && it.claim.session == session;
        if self.all_fresh_in != Some(session) {
            self.all_fresh_in = self.fetched.values().all(is_fresh).then_some(session);
        }
        self.all_fresh_in.is_none()
    }
}

/// The keys of a mount or a tool.
#[derive(derive_more::Debug)]
#[debug("Keys(..)")]
pub struct Keys {
    cluster: ClusterId,
    service: Option<GroupLeader>,
    /// One fetch of a volume at a time, so that an old answer never replaces a newer one.
    turns: [Semaphore; TURNS],
    known: Mutex<KeyCache>,
    outdated: Notify,
    ciphers: Mutex<Ciphers>,
    /// Only directories outside the default volume. These never change their volume.
    volumes: Mutex<LruCache<InodeId, VolumeId>>,
    next_number: AtomicU64,
    /// The cluster is known to have protocol 37, from which it never goes back.
    has_web_identities: AtomicBool,
}

impl Keys {
    pub(crate) fn new(cluster: ClusterId, ring: Keyring, service: Option<GroupLeader>) -> Self {
        Self {
            cluster,
            service,
            turns: std::array::from_fn(|_| Semaphore::new(1)),
            known: Mutex::new(KeyCache {
                ring,
                fetched: BTreeMap::new(),
                announced: KeyRevision(0),
                followed: KeyRevision(0),
                all_fresh_in: None,
            }),
            outdated: Notify::new(),
            ciphers: Mutex::new(LruCache::new(KEPT)),
            volumes: Mutex::new(LruCache::new(DIRECTORIES)),
            has_web_identities: AtomicBool::new(false),
            next_number: AtomicU64::new(1),
        }
    }

    const fn binding(&self, volume: VolumeId, data: DataId) -> KeyBinding {
        KeyBinding {
            cluster: self.cluster,
            volume,
            data,
        }
    }

    /// Remembers the volume of a directory, for the keys of files that will be created in it.
    pub(crate) fn note_volume(&self, attributes: &Attributes) {
        if attributes.kind == FileKind::Directory && attributes.volume != VolumeId::DEFAULT {
            self.volumes.lock().put(attributes.inode, attributes.volume);
        }
    }

    /// The claim of a session that creates a file in this directory.
    pub(crate) fn claim(&self, session: SessionId, inode: InodeId) -> KeyClaim {
        let volume = self.volumes.lock().get(&inode).copied().unwrap_or(VolumeId::DEFAULT);
        KeyClaim { session, volume, inode }
    }

    /// Makes the key of a file that gets this reserved inode number, in a held directory.
    pub(crate) fn for_reserved(&self, session: SessionId, volume: VolumeId, inode: InodeId) -> Result<NewKey> {
        let data = NewData::LikeInode;
        let wrapped = self.new_key(session, self.binding(volume, data.id(session, inode)))?;
        Ok(NewKey { volume, data, wrapped })
    }

    pub(crate) fn next_data_number(&self) -> u64 {
        self.next_number.load(Ordering::Relaxed)
    }

    pub(crate) fn continue_at(&self, data_number: u64) {
        self.next_number.store(data_number, Ordering::Relaxed);
    }

    /// Makes the key of a file in this directory whose inode number the group will choose.
    pub(crate) fn for_unnumbered(&self, origin: SessionId, directory: InodeId) -> Result<NewKey> {
        let volume = self.claim(origin, directory).volume;
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let wrapped = self.new_key(origin, self.binding(volume, DataId { origin, number }))?;
        let data = NewData::OfSession(number);
        Ok(NewKey { volume, data, wrapped })
    }

    /// The cipher for a key of [`Self::for_unnumbered`]. `None`: its version was dropped meanwhile.
    pub(crate) fn cipher_of_new(&self, key: &NewKey, data: DataId) -> Option<BlockCipher> {
        self.known
            .lock()
            .ring
            .file_cipher(self.binding(key.volume, data), &key.wrapped)
            .ok()
    }

    fn new_key(&self, session: SessionId, binding: KeyBinding) -> Result<WrappedKey> {
        let mut known = self.known.lock();
        if self.service.is_some() {
            let fetched = known.fetched.get_mut(&binding.volume);
            let fetched = fetched.filter(|fetched| fetched.claim.session == session);
            let fetched = fetched.ok_or(Reason::NotFetched(binding.volume))?;
            fetched.used = Instant::now();
            fetched.is_due = fetched.current_until <= fetched.used;
            if fetched.is_due {
                known.all_fresh_in = None;
            }
        } else if known.announced > KeyRevision(0) {
            return Err(Reason::NotConfigured.into());
        }
        Ok(known.ring.new_file_key(binding)?)
    }

    /// The cipher of a file, if that needs no request.
    pub(crate) fn known_cipher(
        &self,
        attributes: &Attributes,
        file: &FileAttributes,
    ) -> Result<Option<Arc<BlockCipher>>> {
        if let Some((known, cipher)) = self.ciphers.lock().get(&(attributes.volume, file.identity()))
            && *known == file.key
        {
            return Ok(Some(Arc::clone(cipher)));
        }
        self.open(attributes, file, &file.key)
    }

    /// Opens `key`, which is the file's own or a newer one. `None`: its version is not here.
    fn open(
        &self,
        attributes: &Attributes,
        file: &FileAttributes,
        key: &WrappedKey,
    ) -> Result<Option<Arc<BlockCipher>>> {
        let (inode, volume, data) = (attributes.inode, attributes.volume, file.identity());
        if key.bytes.is_empty() {
            return Err(Reason::Shredded(inode).into());
        }
        // The lock is kept, so that no cipher is added after its version was dropped.
        let mut known = self.known.lock();
        if self.service.is_some() && !known.ring.has(volume, key.version()) {
            return Ok(None);
        }
        if let Some(fetched) = known.fetched.get_mut(&volume) {
            fetched.used = Instant::now();
        }
        let cipher = known.ring.file_cipher(self.binding(volume, data), key);
        let cipher = Arc::new(cipher.map_err(|error| {
            Error::from(error).context(format!(
                "the key of inode {inode} cannot be decrypted; do files.key and [[keys]] belong to this cluster? If \
                 so, the key was not made for data {data} in volume {volume}"
            ))
        })?);
        self.ciphers
            .lock()
            .put((volume, data), (file.key.clone(), Arc::clone(&cipher)));
        Ok(Some(cipher))
    }

    /// The cipher of a file. Fetches the volume's KEKs if they lack its version, and the file's key
    /// if that was wrapped again since these attributes were read.
    pub(crate) async fn cipher(
        &self,
        (leader, session): (&Leader, SessionId),
        attributes: &Attributes,
        file: &FileAttributes,
        deadline: Instant,
    ) -> Result<Arc<BlockCipher>> {
        if let Some(cipher) = self.known_cipher(attributes, file)? {
            return Ok(cipher);
        }
        let (inode, volume) = (attributes.inode, attributes.volume);
        let mut key = file.key.clone();
        for _ in 0..ROUNDS {
            let turn = self.turn(volume, deadline).await?;
            if self.known.lock().ring.current(volume) < key.version() {
                self.fetch(&turn, KeyClaim { session, volume, inode }, KeyUse::Open, deadline)
                    .await?;
            }
            drop(turn);
            if !self.known.lock().ring.has(volume, key.version()) {
                key = present_key(leader, session, inode, deadline).await?;
            }
            if let Some(cipher) = self.open(attributes, file, &key)? {
                return Ok(cipher);
            }
        }
        Err(Reason::NoVersion(inode, key.kek_version).into())
    }

    /// The key of a file that moves to the volume of this directory.
    pub(crate) async fn rewrap(
        &self,
        session: SessionId,
        (old, file): (&Attributes, &FileAttributes),
        directory: &Attributes,
        deadline: Instant,
    ) -> Result<WrappedKey> {
        for &Attributes { volume, inode, .. } in [old, directory] {
            self.prepare(KeyClaim { session, volume, inode }, deadline).await?;
        }
        let binding = self.binding(old.volume, file.identity());
        Ok(self.known.lock().ring.rewrap(binding, &file.key, directory.volume)?)
    }

    /// The oldest known directory of each volume, which is the least likely to be removed.
    fn oldest_directories(&self) -> BTreeMap<VolumeId, InodeId> {
        let mut oldest = BTreeMap::from([(VolumeId::DEFAULT, InodeId::ROOT)]);
        for (&inode, &volume) in self.volumes.lock().iter() {
            oldest
                .entry(volume)
                .and_modify(|it| *it = inode.min(*it))
                .or_insert(inode);
        }
        oldest
    }

    /// Claims to the KEKs that this client has, in the order of their volumes. The inode that it
    /// showed may be gone, so the oldest known directory comes first.
    pub(crate) fn claims(&self) -> Vec<KeyClaim> {
        let oldest = self.oldest_directories();
        let both = |&KekFetch { claim, .. }: &KekFetch| {
            let other = oldest.get(&claim.volume).filter(|&&inode| inode != claim.inode);
            other
                .map(|&inode| KeyClaim { inode, ..claim })
                .into_iter()
                .chain([claim])
        };
        self.known.lock().fetched.values().flat_map(both).collect()
    }

    /// Checks that the key service answers a request for these KEKs now, if only with a refusal.
    pub(crate) async fn check_served(&self, claim: KeyClaim, deadline: Instant) -> Result<()> {
        if self.service.is_none() {
            return Ok(());
        }
        let is_refusal = |code: ErrorCode| {
            code.is_forbidden()
                || matches!(
                    code,
                    ErrorCode::KeyMisbound | ErrorCode::StaleInode | ErrorCode::NotFound
                )
        };
        match self
            .fetch(&self.turn(claim.volume, deadline).await?, claim, KeyUse::Open, deadline)
            .await
        {
            Err(error) if is_refusal(error.code) => Ok(()),
            outcome => outcome,
        }
    }

    pub(crate) fn is_prepared(&self, claim: KeyClaim) -> bool {
        let is_current = |fetched: &KekFetch| fetched.claim.session == claim.session;
        self.service.is_none() || self.known.lock().fetched.get(&claim.volume).is_some_and(is_current)
    }

    /// Fetches the KEKs of a volume, unless this session has done that.
    pub(crate) async fn prepare(&self, claim: KeyClaim, deadline: Instant) -> Result<()> {
        if self.is_prepared(claim) {
            return Ok(());
        }
        let turn = self.turn(claim.volume, deadline).await?;
        if self.is_prepared(claim) {
            return Ok(());
        }
        self.fetch(&turn, claim, KeyUse::Open, deadline).await
    }

    /// Makes the next [`Self::prepare`] fetch again, because the group has refused a new key.
    pub(crate) fn doubt(&self, volume: VolumeId) {
        let mut known = self.known.lock();
        if let Some(fetched) = known.fetched.get_mut(&volume) {
            fetched.claim.session = SessionId::SYSTEM;
            known.all_fresh_in = None;
        }
    }

    async fn turn(&self, volume: VolumeId, deadline: Instant) -> Result<SemaphorePermit<'_>> {
        let turn = timeout_at(deadline, self.turns[volume.0 as usize % TURNS].acquire()).await;
        Ok(turn.ok().and_then(Result::ok).ok_or(Reason::Waiting)?)
    }

    fn fetch<'a>(
        &'a self,
        _turn: &'a SemaphorePermit<'a>,
        claim: KeyClaim,
        purpose: KeyUse,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let service = self.service.as_ref().ok_or(Reason::NotConfigured)?;
            let (recipient, volume) = (Recipient::generate()?, claim.volume);
            let (to, revision) = (recipient.public_key(), self.known.lock().announced);
            let answer = Box::pin(service.ask(&KeyRequest::Fetch { claim, purpose, to }, deadline)).await;
            let answer = answer.map_err(|error| explain_failed_fetch(error, volume))?;
            let KeyResponse::Keks(answer) = answer else {
                return Err(Reason::Mismatch.into());
            };
            let fetched = KekFetch {
                claim,
                current_until: Instant::now() + Duration::from_secs(answer.current_for_s.into()),
                is_due: false,
                revision,
                used: self
                    .known
                    .lock()
                    .fetched
                    .get(&volume)
                    .map_or_else(Instant::now, |it| it.used),
            };
            self.set(volume, Keks::receive(&recipient, volume, &answer.keks)?, Some(fetched));
            Ok(())
        })
    }

    fn set(&self, volume: VolumeId, keks: Keks, fetched: Option<KekFetch>) {
        let mut known = self.known.lock();
        if fetched.is_some_and(|it| Some(it.claim.session) != known.all_fresh_in) {
            known.all_fresh_in = None;
        }
        known.fetched.remove(&volume);
        known.fetched.extend(fetched.map(|fetched| (volume, fetched)));
        if known.ring.set(volume, keks) {
            self.ciphers.lock().clear();
        }
    }

    /// See [`KeepAlive::keys`](dfs_common::wire::meta::KeepAlive::keys).
    pub(crate) fn followed(&self) -> KeyRevision {
        self.known.lock().followed
    }

    /// Takes the revision from the answer to a keep-alive.
    pub(crate) fn hear(&self, session: SessionId, announced: KeyRevision) {
        let mut known = self.known.lock();
        known.announced = known.announced.max(announced);
        if known.followed < known.announced || known.fetched.len() > VOLUMES_MAX || known.has_old_fetch(session) {
            self.outdated.notify_one();
        }
    }

    pub(crate) async fn outdated(&self) {
        self.outdated.notified().await;
    }

    /// Fetches again what may be outdated, and then waits for `reported`: the files that were
    /// created with earlier keys. Drops the keys of a volume that the session may no longer have.
    pub(crate) async fn refresh(
        &self,
        session: SessionId,
        deadline: Instant,
        reported: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        if self.service.is_none() {
            return Err(Reason::NotConfigured.into());
        }
        let (announced, is_full, kept_since) = {
            let known = self.known.lock();
            let uses = known.fetched.values().map(|it| Reverse(it.used));
            let mut uses: Vec<_> = uses.collect();
            let last_kept = (uses.len() > REFRESHED_MAX).then(|| uses.select_nth_unstable(REFRESHED_MAX - 1).1.0);
            (known.announced, known.fetched.len() > VOLUMES_MAX, last_kept)
        };
        // Each turn is taken once, so no fetch from before the announcement ends later.
        for place in 0..TURNS {
            let turn = self.turn(VolumeId(place as u32), deadline).await?;
            let is_outdated =
                |it: &KekFetch| is_full || it.revision < announced || it.is_due || it.claim.session != session;
            let is_wanted = |it: &&KekFetch| it.claim.volume.0 as usize % TURNS == place && is_outdated(it);
            let all: Vec<_> = self.known.lock().fetched.values().filter(is_wanted).copied().collect();
            for KekFetch {
                claim, is_due, used, ..
            } in all
            {
                if Some(used) < kept_since && claim.volume != VolumeId::DEFAULT {
                    self.set(claim.volume, Keks::default(), None);
                    continue;
                }
                let purpose = if is_due { KeyUse::Create } else { KeyUse::Open };
                self.fetch_again(&turn, KeyClaim { session, ..claim }, purpose, deadline)
                    .await?;
            }
        }
        reported.await?;
        self.known.lock().followed = announced;
        Ok(())
    }

    /// The claim's inode may be gone, since transactions and gateways replace files. So the KEKs
    /// are dropped only if a directory is refused too.
    async fn fetch_again(
        &self,
        turn: &SemaphorePermit<'_>,
        claim: KeyClaim,
        purpose: KeyUse,
        deadline: Instant,
    ) -> Result<()> {
        let is_refusal = |error: &Error| error.retry_class() == RetryClass::Fatal;
        let mut outcome = self.fetch(turn, claim, purpose, deadline).await;
        if outcome.as_ref().is_err_and(is_refusal)
            && let Some(inode) = self.oldest_directories().remove(&claim.volume)
            && inode != claim.inode
        {
            outcome = self.fetch(turn, KeyClaim { inode, ..claim }, purpose, deadline).await;
        }
        if outcome.as_ref().is_err_and(is_refusal) {
            self.set(claim.volume, Keks::default(), None);
            return Ok(());
        }
        outcome
    }

    pub(crate) async fn web_identity(&self, leader: &Leader, token: &str, deadline: Instant) -> Result<UserId> {
        // An older key server could not decode the request.
        if !self.has_web_identities.load(Ordering::Relaxed) {
            let request = MetaRequest::Upgrade(UpgradeRequest::Status);
            let what = || "the state of the upgrade".to_owned();
            let answer = leader.ask(&request, deadline, Duration::ZERO, &what).await?;
            if !matches!(answer, MetaResponse::Upgrade(status) if status.protocol >= 37) {
                return Err(Reason::NotFinalized.into());
            }
            self.has_web_identities.store(true, Ordering::Relaxed);
        }
        let service = self.service.as_ref().ok_or(Reason::NotConfigured)?;
        let request = KeyRequest::WebIdentity(Confidential(token.to_owned()));
        match Box::pin(service.ask(&request, deadline)).await? {
            KeyResponse::WebIdentity(user) => Ok(user),
            _ => Err(Reason::Mismatch.into()),
        }
    }

    pub(crate) async fn s3_secret(&self, key: TokenId, deadline: Instant) -> Result<String> {
        let service = self.service.as_ref().ok_or(Reason::NotConfigured)?;
        match Box::pin(service.ask(&KeyRequest::S3Secret(key), deadline)).await? {
            KeyResponse::S3Secret(secret) => Ok(secret.0),
            _ => Err(Reason::Mismatch.into()),
        }
    }
}

/// An outage concerns all servers and volumes, though its error names only one server.
fn explain_failed_fetch(error: Error, volume: VolumeId) -> Error {
    if matches!(error.code, ErrorCode::Unreachable | ErrorCode::Timeout) {
        error.context("no key server hands out keys (see: dfs keys status); one of the attempts")
    } else if volume == VolumeId::DEFAULT {
        error.context("the keys of the default volume")
    } else {
        error.context(format_args!("the keys of volume {volume}"))
    }
}

/// A file's key as the metadata group has it now. Caches keep an old one, since it is the same key.
async fn present_key(leader: &Leader, session: SessionId, inode: InodeId, deadline: Instant) -> Result<WrappedKey> {
    let reads = vec![NamespaceRead::GetAttributes { inode }];
    let (request, what) = (MetaRequest::Read { session, reads }, || {
        format!("the key of inode {inode}")
    });
    let MetaResponse::Read(mut answers) = leader.ask(&request, deadline, Duration::ZERO, &what).await? else {
        return Err(Reason::Mismatch.into());
    };
    match answers.pop().transpose()? {
        Some(NamespaceAnswer::Attributes(Attributes { file: Some(file), .. })) => Ok(file.key),
        _ => Err(Reason::Mismatch.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_keep_alive_notices_every_fetch_that_has_become_old() {
        use futures_util::FutureExt;

        let ring = Keyring::from(dfs_crypto::RootKey::from_bytes([3; 32]));
        let keys = Keys::new(ClusterId([1; 16]), ring, None);
        let (first, second, volume) = (SessionId(7), SessionId(8), VolumeId::FIRST);
        let fetch = |session| {
            let fetched = KekFetch {
                claim: KeyClaim {
                    session,
                    volume,
                    inode: InodeId::ROOT,
                },
                current_until: Instant::now(),
                is_due: false,
                revision: KeyRevision(0),
                used: Instant::now(),
            };
            keys.set(volume, Keks::default(), Some(fetched));
        };
        let asks_for_refresh = |session| {
            keys.hear(session, KeyRevision(0));
            keys.outdated().now_or_never().is_some()
        };
        fetch(first);
        assert!(!asks_for_refresh(first));
        assert!(asks_for_refresh(second) && asks_for_refresh(second));
        fetch(second);
        assert!(!asks_for_refresh(second));
        keys.doubt(volume);
        assert!(asks_for_refresh(second));
        fetch(second);
        assert!(!asks_for_refresh(second));
        fetch(first);
        assert!(asks_for_refresh(second));
    }

    #[test]
    fn an_outage_of_the_key_servers_names_the_next_step_and_no_volume() {
        for code in [ErrorCode::Unreachable, ErrorCode::Timeout] {
            let error = explain_failed_fetch(code.into(), VolumeId::DEFAULT);
            assert_eq!(error.code, code);
            assert!(
                error.detail.contains("dfs keys status") && !error.detail.contains("volume"),
                "{error}"
            );
        }
    }
}
