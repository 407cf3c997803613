//! Who calls, how often they may, and the sessions in which the gateway acts as them. The metadata
//! group checks every request as that user's.
//!
//! All callers share one session, in which nothing is cached. The first few, and busy ones, get a
//! session of their own, with caches, for as long as there is room.

mod choice;
mod credentials;
mod limiter;
pub(crate) mod pace;

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dfs_client::disk_cache::DiskCache;
use dfs_client::{Client, ClientOptions};
use dfs_common::wire::gateway::{Credential, GatewayRequest, Identity};
use dfs_common::{Error, ErrorCode, Result, TokenId, UserId};
use dfs_metrics::Count;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use self::choice::{Counts, SESSIONS_MAX, SESSIONS_OF_ONE_MAX};
pub(crate) use self::credentials::unix_seconds;
use self::credentials::{Borrower, Credentials, LOOKUP_TIME, Principal};
use self::limiter::Limiter;

const IDLE: Duration = Duration::from_mins(1);
const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// A refusal is held back this long, so that a flood costs little processor time.
const REFUSAL_DELAY: Duration = Duration::from_millis(100);
/// KiB of bodies in memory, for all callers and for one. Fast transfers have a lane besides.
const ROOM_KIB: usize = 1 << 20;
const ROOM_OF_ONE_KIB: usize = ROOM_KIB / 2;
const LANES_PER_PROCESSOR: usize = 12;
const TURNS_PER_PROCESSOR: usize = 4;
const LANES_MAX: usize = 96;

/// What a request is, as far as the choice of its session goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    Usual,
    /// Only a session of the caller's own can clone a file. The shared one copies its bytes.
    Copy,
}

/// A user who has called lately.
struct Account {
    limiter: Arc<Limiter>,
    /// For the bodies in the shared session.
    room: Arc<Semaphore>,
    /// Since the last sweep.
    requests: u32,
    used: Instant,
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
    /// `client` is that of the shared session; see [`Client::for_visitor`].
    pub(crate) is_sharing: bool,
    /// See [`Edge::host`].
    pub(crate) host: Client,
    rooms: [Arc<Semaphore>; 2],
    /// See [`pace`].
    pub(crate) lanes: Arc<Semaphore>,
    pub(crate) turns: Arc<Semaphore>,
    is_finalized: Arc<OnceCell<()>>,
}

/// Memory for a body.
#[derive(Debug)]
pub(crate) struct Room {
    _permits: Vec<OwnedSemaphorePermit>,
}

/// Whether the upgrade to protocol 37 is finalized, which brings the anonymous user.
async fn is_finalized(host: &Client, known: &OnceCell<()>) -> Result<bool> {
    let request = GatewayRequest::Identify(Credential::S3Key(Identity::anonymous().token));
    let ask = || async { host.ask_as_gateway(request, LOOKUP_TIME).await.map(drop) };
    match known.get_or_try_init(ask).await {
        Err(error) if error.code == ErrorCode::NotFound => Ok(false),
        known => known.map(|()| true),
    }
}

impl Visitor {
    /// Whether the cluster has grants.
    pub(crate) async fn has_grants(&self) -> Result<bool> {
        is_finalized(&self.host, &self.is_finalized).await
    }

    /// Opens and reads files, once the caller is known to have the right.
    pub(crate) const fn reader(&self) -> &Client {
        if self.is_sharing { &self.host } else { &self.client }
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
    credentials: Credentials,
    accounts: Mutex<HashMap<UserId, Account>>,
    shared: OnceCell<Client>,
    /// When the cluster was last found to have no shared sessions yet.
    unshared_at: Mutex<Option<Instant>>,
    is_finalized: Arc<OnceCell<()>>,
    sessions: Mutex<HashMap<TokenId, Slot>>,
    early_sessions: AtomicUsize,
    room: Arc<Semaphore>,
    turns: Arc<Semaphore>,
    lanes: Arc<Semaphore>,
}

impl Edge {
    /// `options` is called for every session, so that it can load a renewed certificate.
    pub async fn connect(options: impl Fn() -> Result<ClientOptions> + Send + Sync + 'static) -> Result<Arc<Self>> {
        let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let host = Client::connect(options()?).await?;
        let edge = Arc::new(Self {
            host: host.clone(),
            options: Box::new(options),
            configure: Mutex::default(),
            credentials: Credentials::new(host),
            accounts: Mutex::default(),
            shared: OnceCell::new(),
            unshared_at: Mutex::default(),
            is_finalized: Arc::default(),
            sessions: Mutex::default(),
            early_sessions: AtomicUsize::new(0),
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

    /// The host's session, and those that are opened from now on, read through this cache.
    pub fn use_cache(&self, cache: Arc<DiskCache>) {
        self.configure_all(Box::new(move |client| client.use_cache(Arc::clone(&cache))));
    }

    /// See [`Client::set_domains`].
    pub fn set_domains(&self, rack: Option<String>, site: Option<String>) {
        self.configure_all(Box::new(move |client| client.set_domains(rack.clone(), site.clone())));
    }

    /// While there are fewer sessions and few callers, a caller gets one without being busy. Its
    /// caches save two of three round trips.
    pub fn set_early_sessions(&self, count: usize) {
        self.early_sessions.store(count, Ordering::Relaxed);
    }

    fn configure_all(&self, configure: Configure) {
        configure(&self.host);
        self.configure.lock().push(configure);
    }

    /// The session of the host itself, which the group does not check.
    pub fn host(&self) -> &Client {
        &self.host
    }

    fn sweep(&self) {
        self.accounts.lock().retain(|_, account| {
            account.requests = 0;
            account.used.elapsed() < IDLE || Arc::strong_count(&account.room) > 1
        });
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
        for client in self.shared.get().into_iter().chain([&self.host]) {
            let _ = client.close().await;
        }
    }

    /// Checks a bearer token: one of the cluster, or an ID token of its identity provider.
    pub async fn authenticate(&self, token: &str) -> Result<Identity> {
        Ok(self.identify(&Credential::Bearer(token.to_owned())).await?.identity)
    }

    pub(crate) async fn identify(&self, credential: &Credential) -> Result<Principal> {
        let offer = |user, loan| self.account(user, |account| account.limiter.offer(loan));
        // Only a finalized cluster has a shared session.
        let borrower = self.shared.initialized().then_some(&offer as Borrower<'_>);
        self.credentials.identify(credential, borrower).await
    }

    fn account<T>(&self, user: UserId, then: impl FnOnce(&mut Account) -> T) -> T {
        let (mut all, now) = (self.accounts.lock(), Instant::now());
        let account = all.entry(user).or_insert_with(|| Account {
            limiter: Arc::new(Limiter::new()),
            room: Arc::new(Semaphore::new(ROOM_OF_ONE_KIB)),
            requests: 0,
            used: now,
        });
        account.used = now;
        then(account)
    }

    /// Counts one request against the user's rate, and waits for its turn.
    ///
    /// # Errors
    /// After how many seconds the caller may try again.
    pub async fn admit(&self, identity: &Identity) -> Result<(), u64> {
        let limiter = self.account(identity.id, |account| {
            account.requests = account.requests.saturating_add(1);
            Arc::clone(&account.limiter)
        });
        Count::GatewayAnonymous.add(identity.is_anonymous().into());
        if limiter.wait(&self.host, identity.id).await {
            return Ok(());
        }
        Count::GatewayThrottled.add(1);
        tokio::time::sleep(REFUSAL_DELAY).await;
        Err(1)
    }

    /// A caller whose proof has been checked, in the session that suits the request.
    pub(crate) async fn caller(&self, identity: &Identity, work: Work) -> Result<Arc<Visitor>> {
        let mut counts = Counts::default();
        let is_opening = {
            let mut all = self.sessions.lock();
            if let Some(slot) = all.get_mut(&identity.token)
                && let Some(visitor) = slot.visitor.get()
            {
                slot.used = Instant::now();
                return Ok(Arc::clone(visitor));
            }
            counts.sessions = all.len();
            counts.sessions_of_user = all.values().filter(|slot| slot.user == identity.id).count();
            all.contains_key(&identity.token)
        };
        counts.callers = self.accounts.lock().len();
        let room = self.account(identity.id, |account| {
            counts.requests_of_user = account.requests;
            Arc::clone(&account.room)
        });
        let is_earned = !is_opening && counts.earn_session(self.early_sessions.load(Ordering::Relaxed));
        if (identity.is_anonymous() || work == Work::Copy || is_earned)
            && let Ok(own) = self.visitor(identity).await
        {
            return Ok(own);
        }
        match self.shared_session().await? {
            Some(shared) => Ok(self.new_visitor(identity, shared.for_visitor(identity.token), Some(room))),
            None => self.visitor(identity).await,
        }
    }

    /// `None` until the upgrade to protocol 37 is finalized.
    async fn shared_session(&self) -> Result<Option<&Client>> {
        if self.shared.get().is_none() {
            if self.unshared_at.lock().is_some_and(|at| at.elapsed() < SWEEP_EVERY) {
                return Ok(None);
            }
            if !is_finalized(&self.host, &self.is_finalized).await? {
                *self.unshared_at.lock() = Some(Instant::now());
                return Ok(None);
            }
        }
        let connect = || {
            Box::pin(async {
                let mut options = (self.options)()?;
                options.label = format!("{} for all callers", options.label);
                Client::connect_for_visitors(options).await
            })
        };
        self.shared.get_or_try_init(connect).await.map(Some)
    }

    /// A caller whose proof has been checked, in a session of its own. `Overloaded`: all sessions
    /// are in use.
    pub async fn visitor(&self, identity: &Identity) -> Result<Arc<Visitor>> {
        let cell = self.slot(identity.id, identity.token)?;
        let connect = || {
            Box::pin(async {
                let mut options = (self.options)()?;
                options.label = format!("{} for {}", options.label, identity.name);
                let client = Client::connect_as(options, identity.token).await?;
                self.configure.lock().iter().for_each(|configure| configure(&client));
                Ok::<_, Error>(self.new_visitor(identity, client, None))
            })
        };
        cell.get_or_try_init(connect).await.cloned()
    }

    /// `shared_room` is that of the user's account, if the client is of the shared session.
    fn new_visitor(&self, identity: &Identity, client: Client, shared_room: Option<Arc<Semaphore>>) -> Arc<Visitor> {
        Arc::new(Visitor {
            identity: identity.clone(),
            client,
            is_sharing: shared_room.is_some(),
            host: self.host.clone(),
            rooms: [
                shared_room.unwrap_or_else(|| Arc::new(Semaphore::new(ROOM_OF_ONE_KIB))),
                Arc::clone(&self.room),
            ],
            turns: Arc::clone(&self.turns),
            lanes: Arc::clone(&self.lanes),
            is_finalized: Arc::clone(&self.is_finalized),
        })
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
