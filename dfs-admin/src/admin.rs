//! One caller's connections to a cluster. They are made when an operation first needs them.

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dfs_backup::Location;
use dfs_client::{AdminClient, Client};
use dfs_command::{ClusterArgs, ClusterFile, Failure, Outcome, config};
use dfs_common::InodeId;
use futures_util::future::LocalBoxFuture;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::paths::place::{Cluster, Place, Use};

/// The farewells leave at once. QUIC would linger for several times what most operations take.
const FAREWELL: Duration = Duration::from_millis(5);

#[derive(Debug, Default)]
pub struct Admin {
    /// `None`: it serves a caller elsewhere, whose paths are all in the cluster.
    arguments: Option<ClusterArgs>,
    /// Where such a caller may keep backups.
    repositories: Vec<Location>,
    /// The pids and labels of the mounts here that are asked for their traces.
    local_mounts: Vec<(u32, String)>,
    loaded: OnceLock<ClusterFile>,
    client: OnceCell<AdminClient>,
    session: OnceCell<Client>,
    of_mounts: Mutex<Vec<AdminClient>>,
}

impl Admin {
    /// For a command on this machine. A path on a mount selects the cluster of that mount.
    pub fn for_command(arguments: &ClusterArgs) -> Self {
        Self {
            arguments: Some(arguments.clone()),
            ..Self::default()
        }
    }

    /// For a caller who may not touch this machine, apart from these repositories and those below.
    pub fn for_service(loaded: ClusterFile, repositories: Vec<Location>) -> Self {
        Self {
            loaded: loaded.into(),
            repositories,
            ..Self::default()
        }
    }

    #[must_use]
    pub fn with_local_mounts(self, local_mounts: Vec<(u32, String)>) -> Self {
        Self { local_mounts, ..self }
    }

    pub fn local_mounts(&self) -> &[(u32, String)] {
        &self.local_mounts
    }

    pub(crate) const fn is_command(&self) -> bool {
        self.arguments.is_some()
    }

    fn arguments(&self) -> &ClusterArgs {
        self.arguments.as_ref().unwrap_or(&ClusterArgs { cluster: None })
    }

    fn load(&self, find: fn(&ClusterArgs) -> Outcome<ClusterFile>) -> Outcome<&ClusterFile> {
        match self.loaded.get() {
            Some(loaded) => Ok(loaded),
            None => find(self.arguments()).map(|found| self.loaded.get_or_init(|| found)),
        }
    }

    pub fn loaded(&self) -> Outcome<&ClusterFile> {
        self.load(config::find)
    }

    pub async fn client(&self) -> Outcome<AdminClient> {
        let loaded = self.loaded()?;
        self.client.get_or_try_init(|| loaded.connect_admin()).await.cloned()
    }

    /// The same, but a machine that has only disks asks as one of its storage nodes.
    pub(crate) async fn status_client(&self) -> Outcome<AdminClient> {
        self.load(config::find_for_status)?;
        self.client().await
    }

    /// Its paths begin at the mount point of `place`, or else at the root.
    pub async fn connect(&self, place: Option<Place>, wanted: Use) -> Outcome<Cluster> {
        let Some(place) = place else {
            return Ok(Cluster {
                client: self.client().await?,
                loaded: self.loaded()?.clone(),
                top: InodeId::ROOT,
                token: None,
            });
        };
        let cluster = place.connect(self.arguments(), wanted).await?;
        self.of_mounts.lock().push(cluster.client.clone());
        Ok(cluster)
    }

    /// A session for files, with the credentials of that connection. `what` ends its label.
    pub async fn session(&self, cluster: &Cluster, what: &str) -> Outcome<Arc<dfs_backup::Cluster>> {
        let client = self
            .session
            .get_or_try_init(|| cluster.open_session(what))
            .await?
            .clone();
        Ok(Arc::new(dfs_backup::Cluster {
            client,
            admin: cluster.client.clone(),
        }))
    }

    /// The session for paths in the cluster.
    pub async fn files(&self) -> Outcome<&Client> {
        let open = || Box::pin(async { self.connect(None, Use::Change).await?.open_session("dfs admin").await });
        self.session.get_or_try_init(open).await
    }

    /// Has the cluster refuse a served caller who is no administrator, for operations in which
    /// another error, or some work, would come before its refusal.
    pub(crate) async fn check_role(&self) -> Outcome<()> {
        if !self.is_command() {
            self.client().await?.revoked().await?;
        }
        Ok(())
    }

    /// Repositories are reached with this machine's disks and keys, which the cluster cannot guard.
    pub(crate) async fn check_repository(&self, url: &Location) -> Outcome<()> {
        if self.is_command() {
            return Ok(());
        }
        self.check_role().await?;
        let text = url.to_string();
        let is_plain = !text.contains(['%', '\\']) && text.split('/').all(|name| name != "..");
        if is_plain
            && self
                .repositories
                .iter()
                .any(|above| Path::new(&text).starts_with(above.to_string()))
        {
            return Ok(());
        }
        Err(Failure::usage(format!(
            "this server may not use {url}; start it with --repositories and that place, or one above it"
        )))
    }

    /// Runs `work`, and closes everything.
    pub async fn run<T>(&self, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
        let outcome = work.await;
        self.close().await;
        outcome
    }

    fn close(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {
            // Operations sync what they change, so a failure here loses nothing.
            if let Some(session) = self.session.get() {
                let _ = session.close().await;
            }
            let others = std::mem::take(&mut *self.of_mounts.lock());
            for client in others.iter().chain(self.client.get()) {
                let _ = tokio::time::timeout(FAREWELL, client.close()).await;
            }
        })
    }
}
