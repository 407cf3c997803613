//! Removes trees. That is a job of the cluster, which needs no caller to go on. For a user, and
//! before an upgrade is finalized, this process removes the names one by one.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use dfs_client::AdminClient;
use dfs_command::failure::{Failure, Outcome};
use dfs_command::output;
use dfs_common::wire::namespace::{Attributes, FileKind};
use dfs_common::wire::removal::{Removal, RemovalAction, RemovalState};
use dfs_common::{ErrorCode, InodeId, RetryClass, UserId, VolumeId};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::{Empty, PathRequest, Receipt};
use crate::paths::place::{CLUSTER_PREFIX, Cluster, Place, Use};
use crate::paths::target::Target;
use crate::report::{self, Progress};

const LOOK_EVERY: Duration = Duration::from_millis(100);

/// How long a caller waits for a cluster that does not answer.
const PATIENCE: Duration = Duration::from_mins(1);

const GOES_ON: &str = "the cluster goes on by itself; see: dfs removal list, dfs removal cancel";

#[derive(Debug, Args)]
pub struct RemovalStart {
    /// A directory, which may be that of a volume
    pub path: PathBuf,
    /// Return when it is gone
    #[arg(long)]
    pub wait: bool,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct RemovalView {
    pub inode: u64,
    pub path: String,
    pub began: String,
    /// running, done, cancelled or failed.
    pub state: &'static str,
    pub removed_entries: u64,
    /// What a volume had at the start. `None` for other trees.
    pub expected_entries: Option<u64>,
    pub error: Option<String>,
}

async fn has_jobs(client: &AdminClient) -> Outcome<bool> {
    Ok(client.upgrade_status().await?.protocol >= 37)
}
pub(crate) async fn start(admin: &Admin, request: &RemovalStart) -> Outcome<Receipt> {
    // Only what the last name itself is may go, never what it leads to.
    if matches!(
        request.path.to_string_lossy().trim_end_matches('/').rsplit('/').next(),
        Some("." | "..")
    ) {
        return Err(Failure::usage("name the directory itself, not . or .."));
    }
    let name = request
        .path
        .file_name()
        .filter(|_| !request.path.starts_with(CLUSTER_PREFIX));
    let named = name.map_or(request.path.clone(), |name| request.path.with_file_name(name));
    let target = Target::new(admin, &named, Place::of)?;
    let (cluster, path) = (target.connect(Use::Destroy).await?, target.path.display());
    target.check_removable()?;
    // It refuses symlinks on the way in the cluster.
    let root = target.inode().await?;
    let (found, client) = (target.attributes(&cluster).await?, &cluster.client);
    if found.inode != root || found.kind != FileKind::Directory {
        return Err(Failure::usage(format!("{path} is not a directory")));
    } else if root.original() != root {
        return Err(Failure::new(format!(
            "{path} is in a snapshot; see: dfs snapshot remove --help"
        )));
    }
    let is_user = UserId::of(cluster.loaded.strongest_credentials()?.name()).is_some();
    if !is_user {
        check_volumes(&target, &cluster, &found).await?;
    } else if let Some(parent) = target.parent()
        && parent.attributes(&cluster).await?.volume == VolumeId::DEFAULT
    {
        // A user cannot ask for volumes and snapshots.
        let refusal = Failure::new("a user can remove only trees inside a volume this way; use rm -r");
        return Err(refusal.because(ErrorCode::NotPermitted));
    }
    // On a mount, the kernel checks what anybody but root may remove.
    let is_confined = is_user || (target.mount.is_some() && !rustix::process::geteuid().is_root());
    if is_confined || !has_jobs(client).await? {
        return target.remove_tree().await.map(|()| Receipt::default());
    }

    client
        .change_removal(root, RemovalAction::Start)
        .await
        .map_err(target.refused())?;
    if !request.wait {
        return Ok(Receipt::new(format!("{path} is being removed; {GOES_ON}")));
    }
    wait(client, root).await.map(|()| Receipt::default())
}

/// Refuses now what would stop a removal halfway.
async fn check_volumes(target: &Target<'_>, cluster: &Cluster, root: &Attributes) -> Outcome<()> {
    let (client, path) = (&cluster.client, target.path.display());
    let why = if root.volume == VolumeId::DEFAULT
        && let below = format!("{}/", target.path_in(cluster).await?)
        && let Some(volume) = client
            .search_volumes(&below)
            .await?
            .iter()
            .find(|it| it.path.starts_with(&below))
    {
        format!("{} is a volume; remove it first", volume.path)
    } else if client.snapshots().await?.iter().any(|it| it.root == root.inode) {
        format!("{path} has snapshots; remove them first")
    } else {
        return Ok(());
    };
    Err(Failure::new(format!("{why}. Nothing is removed")).because(ErrorCode::NotEmpty))
}

async fn wait(client: &AdminClient, root: InodeId) -> Outcome<()> {
    let (progress, mut heard) = (Progress::new("removing"), Instant::now());
    let mut hint_at = Some(heard + 20 * LOOK_EVERY);
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let all = match client.removals().await {
            Err(error) if error.retry_class() != RetryClass::Fatal && heard.elapsed() < PATIENCE => continue,
            all => all.map_err(|it| it.context(GOES_ON))?,
        };
        heard = Instant::now();
        let it = all.into_iter().find(|it| it.root == root);
        let it = it.ok_or_else(|| Failure::new("the removal has ended, and the cluster no longer knows how"))?;
        progress.show(
            it.removed,
            if it.expected == 0 {
                0
            } else {
                it.expected.max(it.removed)
            },
        );
        match it.state {
            RemovalState::Done => return Ok(()),
            RemovalState::Cancelled => return Err(Failure::new(format!("the removal of {} is cancelled", it.path))),
            RemovalState::Failed(error) => return Err(error.context(it.path).into()),
            RemovalState::Running if hint_at.take_if(|at| *at < heard).is_some() => report::note(GOES_ON),
            RemovalState::Running => {}
        }
    }
}
pub(crate) async fn cancel(admin: &Admin, request: &PathRequest) -> Outcome<Receipt> {
    let target = Target::new(admin, &request.path, Place::planned)?;
    let cluster = target.connect(Use::Change).await?;
    if !has_jobs(&cluster.client).await? {
        return Err(Failure::unknown(
            "the cluster runs removals only after: dfs upgrade finalize",
        ));
    }
    // A directory above it may have been renamed since.
    let (path, all) = (target.path_in(&cluster).await.ok(), cluster.client.removals().await?);
    let root = match all
        .iter()
        .rfind(|it| it.is_running() && Some(&it.path) == path.as_ref())
    {
        Some(listed) => listed.root,
        None => target.attributes(&cluster).await?.inode,
    };
    cluster
        .client
        .change_removal(root, RemovalAction::Cancel)
        .await
        .map_err(target.refused())?;
    Ok(Receipt::new(format!("what is left of {} stays", target.path.display())))
}
pub(crate) async fn list(admin: &Admin, _: &Empty) -> Outcome<Vec<RemovalView>> {
    let client = admin.client().await?;
    if !has_jobs(&client).await? {
        return Ok(Vec::new());
    }
    Ok(client.removals().await?.into_iter().map(view).collect())
}

fn view(it: Removal) -> RemovalView {
    let (state, error) = match it.state {
        RemovalState::Running => ("running", None),
        RemovalState::Done => ("done", None),
        RemovalState::Cancelled => ("cancelled", None),
        RemovalState::Failed(error) => ("failed", Some(error.to_string())),
    };
    RemovalView {
        inode: it.root.get(),
        path: it.path,
        began: output::utc(it.began),
        state,
        removed_entries: it.removed,
        expected_entries: (it.expected > 0).then_some(it.expected),
        error,
    }
}
