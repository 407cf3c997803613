//! `dfs backup restore --follow` and `promote`. The cluster records which backup its files equal,
//! so the follower keeps no state of its own.

use std::sync::Arc;
use std::time::Duration;

use dfs_backup::format::Manifest;
use dfs_backup::{Cluster, Error, Existing, Principalship, Repository};
use dfs_common::wire::snapshots::{Promotion, SnapshotChange, Standby};
use dfs_common::{ErrorCode, InodeId};
use tokio::time::{Instant, sleep};

use super::report::Restored;
use super::restore::{Job, find};
use crate::args::{BackupRestoreArgs, ClusterArgs};
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::place::Place;
use crate::server::serve::on_signal;
use crate::{config, files, output};

const LOOK_EVERY: Duration = Duration::from_secs(3);
const AGAIN_AFTER: Duration = Duration::from_secs(15);
/// How long a promotion waits for the restore that is under way.
const PATIENCE: Duration = Duration::from_secs(30);

struct Follower<'a> {
    arguments: &'a BackupRestoreArgs,
    repository: Arc<Repository>,
    target: (Arc<Cluster>, InodeId),
    /// The path that is followed, once it is known, and the newest id that was looked at.
    path: Option<String>,
    seen: String,
}

pub(super) async fn follow(arguments: &BackupRestoreArgs) -> Outcome {
    let place = Place::planned(&arguments.target)?;
    let (cluster, repository) = super::restore::open_with(&place, arguments).await?;
    let path = find(&repository, &arguments.choice).await?.map(|newest| newest.path);
    files::make_public_directories(&place.path)?;
    let target = (cluster, Place::of_directory(&place.path)?.inode()?);
    let mut follower = Follower {
        arguments,
        repository,
        target,
        path,
        seen: String::new(),
    };
    let outcome = follower.run(place.relative().components().count() as u64).await;
    follower.target.0.close().await;
    outcome
}

impl Follower<'_> {
    async fn begin(&self, depth: u64) -> Outcome<()> {
        let ((cluster, target), url) = (&self.target, self.repository.location().to_string());
        let mut standby = Standby {
            url,
            target: *target,
            restored: None,
            restoring: None,
            max_age_seconds: self.arguments.max_age,
        };
        match cluster.admin.protection().await?.standby {
            Some(known) if known.target != *target => {
                return Err(Failure::usage(format!(
                    "this standby follows {} into another directory",
                    known.url
                )));
            }
            Some(known) => (standby.restored, standby.restoring) = (known.restored, known.restoring),
            None if cluster.admin.status().await?.inodes > 1 + depth => {
                return Err(Failure::usage(
                    "the whole cluster would become read-only, so it must have no files; use a new one",
                ));
            }
            None => {}
        }
        cluster
            .admin
            .change_snapshots(SnapshotChange::BeginStandby(standby))
            .await
            .map_err(Failure::plain)
    }

    async fn run(&mut self, depth: u64) -> Outcome {
        self.begin(depth).await?;
        let stop = on_signal()?;
        while !stop.is_cancelled() {
            let outcome = match self.target.0.admin.protection().await.map(|it| it.standby) {
                Ok(Some(standby)) => self.catch_up(standby).await,
                Ok(None) => {
                    output::line("the cluster was promoted, and follows no backups any more");
                    break;
                }
                Err(error) if error.code.is_lockout() => return Err(error.into()),
                Err(error) => Err(error.into()),
            };
            let pause = outcome
                .inspect_err(|failure| output::complain(&failure.line()))
                .map_or(AGAIN_AFTER, |()| LOOK_EVERY);
            stop.run_until_cancelled(sleep(pause)).await;
        }
        Ok(Code::Ok)
    }

    /// `None`: it was pruned, or is damaged.
    async fn manifest(&self, id: Option<&str>) -> Outcome<Option<Manifest>> {
        let Some(id) = id else { return Ok(None) };
        match self.repository.manifest(id).await {
            Err(Error::Damaged { .. }) => Ok(None),
            found => Ok(Some(found?)),
        }
    }

    async fn newest(&mut self, after: &str) -> Outcome<Option<Manifest>> {
        let after = after.max(&self.seen).to_owned();
        let wanted = self.path.clone().or_else(|| {
            self.arguments
                .choice
                .of
                .as_ref()
                .map(|of| format!("/{}", of.trim_matches('/')))
        });
        for id in self
            .repository
            .backup_ids()
            .await?
            .iter()
            .rev()
            .take_while(|id| **id > after)
        {
            if let Some(found) = self
                .manifest(Some(id))
                .await?
                .filter(|it| wanted.as_ref().is_none_or(|path| it.path == *path))
            {
                self.path = Some(found.path.clone());
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    async fn update(&self, standby: &Standby) -> Outcome<()> {
        self.target
            .0
            .admin
            .change_snapshots(SnapshotChange::UpdateStandby(standby.clone()))
            .await
            .map_err(Failure::plain)
    }

    /// A restore that was interrupted is finished first, because the files equal no backup till
    /// then.
    async fn catch_up(&mut self, mut standby: Standby) -> Outcome<()> {
        let restored = standby.restored.as_ref().map(|(id, _)| id.clone());
        let unfinished = self.manifest(standby.restoring.as_deref()).await?;
        let is_known = unfinished.is_some() || standby.restoring.is_none();
        let next = match unfinished {
            None => self.newest(restored.as_deref().unwrap_or_default()).await?,
            found => found,
        };
        let Some(next) = next else { return Ok(()) };
        let before = self.manifest(restored.as_deref().filter(|_| is_known)).await?;
        (standby.restoring, standby.restored) = (Some(next.id.clone()), standby.restored.filter(|_| is_known));
        self.update(&standby).await?;
        let job = Job {
            repository: &self.repository,
            manifest: &next,
            // The standby may have the only copies of files that a backup could not read.
            existing: if next.skipped == 0 {
                Existing::Mirror
            } else {
                Existing::Replace
            },
            paths: &[],
            before: before.as_ref().filter(|before| before.skipped == 0 || next.skipped > 0),
            tally: Arc::default(),
        };
        job.write_to(&self.target, Some(Principalship::Mirror)).await?;
        let outcome = Restored::new(format!("backup {}", next.id), &job.tally).print(self.arguments.show.output);
        // After a problem, the next backup is restored as a whole.
        (standby.restoring, standby.restored) = (None, outcome.is_ok().then(|| (next.id.clone(), next.time)));
        self.update(&standby).await?;
        self.seen = next.id;
        outcome.map(drop)
    }
}

pub(super) async fn promote(promotion: Promotion, arguments: &ClusterArgs) -> Outcome {
    let (admin, until) = (
        config::find(arguments)?.connect_admin().await?,
        Instant::now() + PATIENCE,
    );
    let restored = loop {
        let standby = admin.protection().await?.standby;
        let is_restoring = standby.as_ref().is_some_and(|it| it.restoring.is_some());
        match admin.change_snapshots(SnapshotChange::Promote(promotion)).await {
            Err(error) if error.code == ErrorCode::Busy && is_restoring && Instant::now() < until => {
                sleep(LOOK_EVERY / 10).await;
            }
            outcome => {
                break outcome
                    .map(|()| standby.and_then(|it| it.restored).filter(|_| !is_restoring))
                    .map_err(Failure::plain)?;
            }
        }
    };
    // Mounts learn of it with the next renewal of their leases.
    sleep(Duration::from_millis(dfs_common::wire::lease::LEASE_MS)).await;
    admin.close().await;
    output::line(&match restored {
        Some((id, time)) => format!(
            "the cluster is writable, with the files of {} (backup {id})",
            output::utc(time)
        ),
        None => "the cluster is writable; its last restore may be incomplete".to_owned(),
    });
    Ok(Code::Ok)
}
