//! Who calls, how often they may, and the sessions in which the gateway acts as them. The metadata
//! group checks every request of such a session as that user's.

mod limiter;
pub(crate) mod pace;

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use dfs_client::disk_cache::DiskCache;
use dfs_client::{Client, ClientOptions};
use dfs_common::wire::gateway::{Credential, GatewayAnswer, GatewayRequest, Identity};
use dfs_common::{Error, ErrorCode, Result, RetryClass, TokenId, UserId};
use dfs_metrics::Count;
use lru::LruCache;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use self::limiter::Limiter;

/// Each has connections of its own, of which servers allow one host 1,024.
const SESSIONS_MAX: usize = 128;
const SESSIONS_OF_ONE_MAX: usize = SESSIONS_MAX / 4;
const IDLE: Duration = Duration::from_mins(1);
const SWEEP_EVERY: Duration = Duration::from_secs(5);
const KNOWN_MAX: NonZeroUsize = NonZeroUsize::new(4_096).unwrap();
/// Only the text of an error depends on this: a revocation ends the session at once.
const KNOWN_FOR: Duration = Duration::from_secs(30);
const REFUSED_FOR: Duration = Duration::from_secs(1);
/// Unknown credentials that are looked up at a time. Anybody can cause that.
const LOOKUPS_MAX: usize = 8;
const LOOKUP_TIME: Duration = Duration::from_secs(10);
/// A refusal is held back this long, so that a flood costs little processor time.
const REFUSAL_DELAY: Duration = Duration::from_millis(100);
/// KiB of bodies in memory, for all callers and for one. Fast transfers have a lane besides.
const ROOM_KIB: usize = 1 << 20;
const ROOM_OF_ONE_KIB: usize = ROOM_KIB / 2;
const LANES_PER_PROCESSOR: usize = 12;
const TURNS_PER_PROCESSOR: usize = 4;
const LANES_MAX: usize = 96;

/// What the cluster says about a credential.
#[derive(Clone)]
pub(crate) struct Principal {
    pub(crate) identity: Identity,
    /// Of an S3 key.
    pub(crate) secret: String,
}

struct Slot {
    user: UserId,
    visitor: Arc<OnceCell<Arc<Visitor>>>,
    used: Instant,
}

impl Slot {
    fn is_unused(&self) -> bool {
        Arc::strong_count(&self.visitor) == 1 && self.visitor.get().is_none_or(|it| Arc::strong_count(it) == 1)
    }

    async fn close(self) {
        if let Some(visitor) = self.visitor.get() {
            let _ = visitor.client.close().await;
        }
    }
}

/// An authenticated caller.
#[derive(Debug)]
pub struct Visitor {
    pub identity: Identity,
    /// Acts as that user.
    pub client: Client,
    /// See [`Edge::host`].
    pub(crate) host: Client,
    rooms: [Arc<Semaphore>; 2],
    /// See [`pace`].
    pub(crate) lanes: Arc<Semaphore>,
    pub(crate) turns: Arc<Semaphore>,
    is_finalized: OnceCell<()>,
}

/// Memory for a body.
#[derive(Debug)]
pub(crate) struct Room {
    _permits: Vec<OwnedSemaphorePermit>,
}

impl Visitor {
    /// Whether the cluster has grants. They came with the anonymous user.
    pub(crate) async fn has_grants(&self) -> Result<bool> {
        let request = GatewayRequest::Identify(Credential::S3Key(Identity::anonymous().token));
        let ask = || async { self.host.ask_as_gateway(request, LOOKUP_TIME).await.map(drop) };
        match self.is_finalized.get_or_try_init(ask).await {
            Err(error) if error.code == ErrorCode::NotFound => Ok(false),
            known => known.map(|()| true),
        }
    }

    pub(crate) async fn room(&self, bytes: u64) -> Result<Room> {
        let mut permits = Vec::new();
        for room in &self.rooms {
            let permit = tokio::time::timeout(
                LOOKUP_TIME,
                Arc::clone(room).acquire_many_owned(bytes.div_ceil(1_024) as u32),
            );
            permits.push(permit.await.ok().and_then(Result::ok).ok_or(ErrorCode::Overloaded)?);
        }
        Ok(Room { _permits: permits })
    }
}

type Options = Box<dyn Fn() -> Result<ClientOptions> + Send + Sync>;
type Configure = Box<dyn Fn(&Client) + Send + Sync>;

/// Authentication and rate limits for a service that runs with the credentials of a host.
#[derive(derive_more::Debug)]
#[debug("Edge {{ .. }}")]
pub struct Edge {
    host: Client,
    options: Options,
    configure: Mutex<Vec<Configure>>,
    known: Mutex<LruCache<Credential, (Instant, Result<Principal>)>>,
    lookups: Semaphore,
    limiters: Mutex<HashMap<UserId, (Arc<Limiter>, Instant)>>,
    sessions: Mutex<HashMap<TokenId, Slot>>,
    room: Arc<Semaphore>,
    turns: Arc<Semaphore>,
    lanes: Arc<Semaphore>,
}

fn has_expired(identity: &Identity) -> bool {
    identity.until.is_some_and(|until| until.to_parts().0 <= unix_seconds())
}

pub(crate) fn unix_seconds() -> i64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    now.as_secs().cast_signed()
}

impl Edge {
    /// `options` is called for every session, so that it can load a renewed certificate.
    pub async fn connect(options: impl Fn() -> Result<ClientOptions> + Send + Sync + 'static) -> Result<Arc<Self>> {
        let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let edge = Arc::new(Self {
            host: Client::connect(options()?).await?,
            options: Box::new(options),
            configure: Mutex::default(),
            known: Mutex::new(LruCache::new(KNOWN_MAX)),
            lookups: Semaphore::new(LOOKUPS_MAX),
            limiters: Mutex::default(),
            sessions: Mutex::default(),
            room: Arc::new(Semaphore::new(ROOM_KIB)),
            turns: Arc::new(Semaphore::new(processors * TURNS_PER_PROCESSOR)),
            lanes: Arc::new(Semaphore::new((processors * LANES_PER_PROCESSOR).min(LANES_MAX))),
        });
        let weak = Arc::downgrade(&edge);
        dfs_tasks::spawn(async move {
            while weak.upgrade().map(|edge| edge.sweep()).is_some() {
                tokio::time::sleep(SWEEP_EVERY).await;
            }
        });
        Ok(edge)
    }

    /// Sessions that are opened from now on read through this cache.
    pub fn use_cache(&self, cache: Arc<DiskCache>) {
        self.configure
            .lock()
            .push(Box::new(move |client| client.use_cache(Arc::clone(&cache))));
    }

    /// See [`Client::set_domains`].
    pub fn set_domains(&self, rack: Option<String>, site: Option<String>) {
        self.configure
            .lock()
            .push(Box::new(move |client| client.set_domains(rack.clone(), site.clone())));
    }

    /// The session of the host itself, which the group does not check.
    pub fn host(&self) -> &Client {
        &self.host
    }

    fn sweep(&self) {
        self.limiters.lock().retain(|_, (_, used)| used.elapsed() < IDLE);
        for (_, slot) in self
            .sessions
            .lock()
            .extract_if(|_, slot| slot.used.elapsed() > IDLE && slot.is_unused())
        {
            dfs_tasks::spawn(slot.close());
        }
    }

    /// Ends all sessions.
    pub async fn close(&self) {
        let slots: Vec<_> = self.sessions.lock().drain().map(|(_, slot)| slot.close()).collect();
        futures_util::future::join_all(slots).await;
        let _ = self.host.close().await;
    }

    /// Checks a bearer token.
    pub async fn authenticate(&self, token: &str) -> Result<Identity> {
        Ok(self.identify(&Credential::Bearer(token.to_owned())).await?.identity)
    }

    pub(crate) async fn identify(&self, credential: &Credential) -> Result<Principal> {
        let cached = || {
            let (until, known) = self.known.lock().get(credential).cloned()?;
            (Instant::now() < until && !known.as_ref().is_ok_and(|it| has_expired(&it.identity))).then_some(known)
        };
        if let Some(known) = cached() {
            return known;
        }
        let earlier = self
            .known
            .lock()
            .peek(credential)
            .and_then(|(_, known)| known.clone().ok());
        // A flood of unknown credentials must not delay those that have worked.
        let _turn = match earlier {
            Some(_) => None,
            None => Some(
                tokio::time::timeout(LOOKUP_TIME, self.lookups.acquire())
                    .await
                    .map_err(|_| ErrorCode::Overloaded)?,
            ),
        };
        if let Some(known) = cached() {
            return known;
        }
        let known = self.look_up(credential, earlier).await;
        let lasts = match &known {
            Ok(_) => KNOWN_FOR,
            Err(error) if error.retry_class() == RetryClass::Fatal => REFUSED_FOR,
            Err(_) => return known,
        };
        let mut all = self.known.lock();
        all.put(credential.clone(), (Instant::now() + lasts, known.clone()));
        if known.is_err() {
            all.demote(credential);
        }
        known
    }

    async fn look_up(&self, credential: &Credential, earlier: Option<Principal>) -> Result<Principal> {
        let GatewayAnswer::Identity(identity) = self
            .host
            .ask_as_gateway(GatewayRequest::Identify(credential.clone()), LOOKUP_TIME)
            .await?
        else {
            return Err(ErrorCode::BadMessage.into());
        };
        let secret = match (credential, earlier) {
            (_, Some(earlier)) => earlier.secret,
            (&Credential::S3Key(key), None) => self.host.s3_secret(key, LOOKUP_TIME).await?,
            (Credential::Bearer(_), None) => String::new(),
        };
        Ok(Principal { identity, secret })
    }

    /// Counts one request against the user's rate, and waits for its turn.
    ///
    /// # Errors
    /// After how many seconds the caller may try again.
    pub async fn admit(&self, identity: &Identity) -> Result<(), u64> {
        let limiter = {
            let mut all = self.limiters.lock();
            let (limiter, used) = all
                .entry(identity.id)
                .or_insert_with(|| (Arc::new(Limiter::new()), Instant::now()));
            *used = Instant::now();
            Arc::clone(limiter)
        };
        Count::GatewayAnonymous.add(identity.is_anonymous().into());
        if limiter.wait(&self.host, identity.id).await {
            return Ok(());
        }
        Count::GatewayThrottled.add(1);
        tokio::time::sleep(REFUSAL_DELAY).await;
        Err(1)
    }

    /// The session of a caller whose proof has been checked. `Overloaded`: all sessions are in use.
    pub async fn visitor(&self, identity: &Identity) -> Result<Arc<Visitor>> {
        let cell = self.slot(identity.id, identity.token)?;
        let connect = || {
            Box::pin(async {
                let mut options = (self.options)()?;
                options.label = format!("{} for {}", options.label, identity.name);
                let client = Client::connect_as(options, identity.token).await?;
                self.configure.lock().iter().for_each(|configure| configure(&client));
                let rooms = [Arc::new(Semaphore::new(ROOM_OF_ONE_KIB)), Arc::clone(&self.room)];
                Ok::<_, Error>(Arc::new(Visitor {
                    identity: identity.clone(),
                    client,
                    host: self.host.clone(),
                    rooms,
                    turns: Arc::clone(&self.turns),
                    lanes: Arc::clone(&self.lanes),
                    is_finalized: OnceCell::new(),
                }))
            })
        };
        cell.get_or_try_init(connect).await.cloned()
    }

    fn slot(&self, user: UserId, token: TokenId) -> Result<Arc<OnceCell<Arc<Visitor>>>> {
        let mut all = self.sessions.lock();
        let has_enough =
            |all: &HashMap<_, Slot>| all.values().filter(|slot| slot.user == user).count() >= SESSIONS_OF_ONE_MAX;
        if !all.contains_key(&token) && (all.len() >= SESSIONS_MAX || has_enough(&all)) {
            let gives_own = has_enough(&all);
            let oldest = all
                .iter()
                .filter(|(_, slot)| slot.is_unused() && (!gives_own || slot.user == user))
                .min_by_key(|(_, slot)| slot.used)
                .map(|(&token, _)| token);
            dfs_tasks::spawn(
                oldest
                    .and_then(|oldest| all.remove(&oldest))
                    .ok_or(ErrorCode::Overloaded)?
                    .close(),
            );
        }
        let slot = all.entry(token).or_insert_with(|| Slot {
            user,
            visitor: Arc::default(),
            used: Instant::now(),
        });
        slot.used = Instant::now();
        Ok(Arc::clone(&slot.visitor))
    }
}
