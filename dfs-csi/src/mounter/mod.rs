//! Runs a mount process for each volume that the pods of this machine use.
//!
//! Of the mounters on a machine, the one with the lock of their directory *leads*: it starts the
//! mounts that the driver asks for, and takes over all others. A mounter that is asked to stop
//! gives up the lock, and serves its mounts until the next has taken them.

mod credentials;
mod process;

use std::collections::BTreeMap;
use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dfs_client::AdminClient;
use dfs_command::{ClusterFile, Code as ExitCode, Outcome};
use dfs_daemon::mounting::rendezvous::{Rendezvous, with_deadline};
use dfs_daemon::mounting::{Settings, parcel};
use dfs_fuse::mounts::{self, FILE_SYSTEM_TYPE};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::layout::{Layout, Name, NodeDirectory};
use crate::status::{Answer, Code, no_volume};

const CLUSTER_DEADLINE: Duration = Duration::from_secs(5);
const REQUEST_DEADLINE: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(100);
const RETRY_EVERY: Duration = Duration::from_secs(1);

/// The leader looks this often for mounts that are not its own.
const ADOPT_EVERY: Duration = Duration::from_secs(5);

/// Processes that start at a time. Programs wait while their mount is passed on, and that takes
/// longer on a busy machine.
const STARTS_MAX: usize = 8;

/// What the driver asks. The answer is an [`Answer`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Returns when a process serves the volume with this id.
    Mount(String),
}

#[derive(Debug)]
pub struct MounterOptions {
    pub directory: NodeDirectory,
    pub layout: Layout,
    /// The values of `dfs mount -o`.
    pub mount_options: Vec<String>,
    /// Further arguments of each `dfs mount`, such as those for its log.
    pub arguments: Vec<String>,
    pub metrics: Option<SocketAddr>,
    /// It is made when the mounter before this one may be stopped.
    pub ready_file: Option<PathBuf>,
}

/// How the last start of a volume's process has ended. `None` while one is under way.
type Started = watch::Receiver<Option<Answer<()>>>;

#[derive(Debug)]
pub struct Mounter {
    options: MounterOptions,
    /// Each volume has its cache in a directory of this one.
    cache: Option<PathBuf>,
    loaded: ClusterFile,
    client: AdminClient,
    stop: CancellationToken,
    starts: Semaphore,
    mounts: Mutex<BTreeMap<Name, Started>>,
}

impl Mounter {
    /// Returns after `stop`, once it has no mount any more.
    pub async fn run(mut options: MounterOptions, loaded: ClusterFile, stop: CancellationToken) -> Outcome {
        let cache = Settings::parse(&options.mount_options)?.near.cache;
        options.directory = options.directory.prepare(&options.directory.0)?;
        let client = AdminClient::connect(loaded.config.clone(), loaded.credentials()?, CLUSTER_DEADLINE).await?;
        client.keep_renewed(&loaded.config.credentials);
        let this = Arc::new(Self {
            options,
            cache,
            loaded,
            client,
            stop: stop.clone(),
            starts: Semaphore::new(STARTS_MAX),
            mounts: Mutex::default(),
        });
        let work = async {
            this.wait_for_cluster().await;
            this.export_metrics()?;
            tokio::try_join!(this.announce_readiness(), this.lead())
        };
        stop.run_until_cancelled(work).await.transpose()?;
        let left = this.mounts.lock().len();
        if left > 0 {
            tracing::info!(
                mounts = left,
                "serving until another mounter has taken the mounts, or no pod has them"
            );
        }
        while !this.mounts.lock().is_empty() {
            sleep(LOOK_EVERY).await;
        }
        Ok(ExitCode::Ok)
    }

    /// A mounter that the cluster refuses must not replace one that works.
    async fn wait_for_cluster(&self) {
        while let Err(error) = self.client.upgrade_status().await {
            tracing::info!(%error, "waiting for the cluster");
            sleep(RETRY_EVERY).await;
        }
    }

    fn export_metrics(&self) -> Outcome<()> {
        let (Some(address), directory) = (self.options.metrics, self.options.directory.clone()) else {
            return Ok(());
        };
        Ok(dfs_metrics::export_others(address, "volume", move || {
            let page = |name: Name| {
                let page = Rendezvous::open(&directory.volume(&name)).and_then(|it| it.metrics());
                Some((name.to_string(), page.ok()?))
            };
            directory.names().into_iter().filter_map(page).collect()
        })?)
    }

    /// The mounter of release aee6836f cannot pass its mount on. So it must stay while pods have
    /// that mount, or while a driver of that release may still give it to one.
    async fn announce_readiness(&self) -> Outcome<()> {
        let (directory, mut has_told) = (&self.options.directory, false);
        loop {
            let all = mounts::mounted()?;
            let shared = all.iter().rfind(|it| it.mount_point == directory.shared_mount());
            let is_needed = shared.is_some_and(|shared| {
                let is_bound = |it: &mounts::MountEntry| it.device == shared.device && it.root != shared.root;
                shared.file_system == FILE_SYSTEM_TYPE && (all.iter().any(is_bound) || !directory.volumes().exists())
            });
            if !is_needed {
                break;
            } else if !std::mem::replace(&mut has_told, true) {
                tracing::info!("not ready while pods have the mount of the earlier mounter; restart them");
            }
            sleep(RETRY_EVERY).await;
        }
        self.options.ready_file.as_ref().map(File::create).transpose()?;
        Ok(())
    }

    /// Waits for the lock, and keeps it until this is dropped.
    async fn lead(self: &Arc<Self>) -> Outcome<()> {
        let lock = Rendezvous::open(&self.options.directory.0)?;
        while !lock.try_lock()? {
            sleep(LOOK_EVERY).await;
        }
        let listener = lock.listen(NodeDirectory::MOUNTER_SOCKET)?;
        listener.set_nonblocking(true)?;
        let (listener, mut adoptions) = (UnixListener::from_std(listener)?, tokio::time::interval(ADOPT_EVERY));
        tracing::info!("serving mounts");
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((stream, _)) => drop(tokio::spawn(Arc::clone(self).answer(stream))),
                    Err(_) => sleep(LOOK_EVERY).await,
                },
                _ = adoptions.tick() => {
                    let all = mounts::mounted().unwrap_or_default();
                    for name in all.iter().filter_map(|it| self.options.directory.mounted_on(&it.mount_point)) {
                        self.supervise(&name);
                    }
                }
            }
        }
    }

    async fn answer(self: Arc<Self>, stream: UnixStream) -> std::io::Result<()> {
        let stream = with_deadline(stream.into_std()?, REQUEST_DEADLINE)?;
        let (request, stream) = spawn_blocking(move || (parcel::receive(&stream), stream)).await?;
        let (Request::Mount(id), _) = request?;
        let answer = match Name::parse(&id) {
            None => Err(no_volume(&id)),
            Some(name) => match self.supervise(&name).wait_for(Option::is_some).await {
                Ok(started) => started.clone().unwrap_or(Ok(())),
                Err(_) => Err(Code::Unavailable.because("the mounter is stopping")),
            },
        };
        parcel::send(&stream, &answer, &[])
    }

    /// Has a task run the volume's processes, unless one does.
    fn supervise(self: &Arc<Self>, name: &Name) -> Started {
        let mut mounts = self.mounts.lock();
        let start = || {
            let ((sender, started), this, name) = (watch::channel(None), Arc::clone(self), name.clone());
            tokio::spawn(async move {
                let _entry = Entry(&this, &name);
                this.keep_mounted(&name, &sender).await;
            });
            started
        };
        mounts.entry(name.clone()).or_insert_with(start).clone()
    }
}

/// Removes a volume from the mounter's list when its task ends, also by a panic.
struct Entry<'a>(&'a Mounter, &'a Name);

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        self.0.mounts.lock().remove(self.1);
    }
}
