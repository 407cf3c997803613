//! `dfs backup restore --follow` and `promote`.

use std::sync::Arc;
use std::time::Duration;

use dfs_admin::backup::problems::{Problems, RestoreReport, with_progress};
use dfs_admin::backup::restore::{connect, find, path_of};
use dfs_admin::{Admin, Place, Target};
use dfs_backup::copy::Sample;
use dfs_backup::{Error, Follower, Tally};
use dfs_command::{ClusterArgs, Code, Failure, Outcome, config, moment, on_signal, output};
use dfs_common::wire::snapshots::{Promotion, SnapshotChange, Standby};
use dfs_common::{ErrorCode, InodeId};
use tokio::time::{Instant, sleep};

use super::rivals;
use crate::args::backup::BackupRestoreArgs;

const LOOK_EVERY: Duration = Duration::from_secs(3);
const AGAIN_AFTER: Duration = Duration::from_secs(15);
/// How long a promotion waits for the restore that is under way.
const PATIENCE: Duration = Duration::from_secs(30);
/// A backup with problems is compared in full again after this time, which doubles up to the
/// second. Health has time to show a difference before it is repaired.
const REPAIR_AFTER: [Duration; 2] = [Duration::from_mins(1), Duration::from_hours(6)];
/// The data that one check downloads and compares.
const SAMPLE_BYTES: u64 = 64 << 20;
/// No backup is restored during a check, so checks get at most one part in this many of the time.
const CHECK_SHARE: u32 = 20;

struct FollowerLoop<'a> {
    arguments: &'a BackupRestoreArgs,
    follower: Follower,
    /// A backup that had problems, and when it is tried again.
    failed: Option<(String, Instant)>,
    repair_after: Duration,
    next_check: Instant,
    /// It begins with the time, so that restarts do not always check the same data.
    checks: u64,
}

pub(super) async fn follow(admin: &Admin, arguments: &BackupRestoreArgs) -> Outcome {
    let place = Target::new(admin, &arguments.request.target, Place::planned)?;
    let (connection, cluster) = connect(&place).await?;
    let repository = super::opening::open(&arguments.repository).await?;

    let newest = find(&repository, &arguments.request.choice).await?.pop();
    let follower = Follower {
        cluster: Arc::clone(&cluster),
        target: (InodeId::ROOT, place.names_in(&connection).await?),
        of: newest.map(|it| it.path).or_else(|| path_of(&arguments.request.choice)),
        repository,
    };
    let mut following = FollowerLoop {
        arguments,
        follower,
        failed: None,
        repair_after: REPAIR_AFTER[0],
        next_check: Instant::now(),
        checks: moment::now().to_parts().0.unsigned_abs(),
    };
    following.run().await
}

impl FollowerLoop<'_> {
    async fn run(&mut self) -> Outcome {
        let cluster = Arc::clone(&self.follower.cluster);
        let mut session = rivals::wait_until_alone(&cluster).await?;
        self.follower
            .begin(self.arguments.max_age)
            .await
            .map_err(|error| match error {
                Error::Usage(refusal) => Failure::usage(refusal),
                Error::Cluster(error) => Failure::plain(error),
                error => error.into(),
            })?;
        let stop = on_signal()?;
        while !stop.is_cancelled() {
            let outcome = match self.follower.standby().await {
                Ok(Some(_)) if cluster.client.session() != session => {
                    session = rivals::wait_until_alone(&cluster).await?;
                    continue;
                }
                Ok(Some(standby)) => rivals::in_session(&cluster, session, self.step(standby)).await,
                Ok(None) => {
                    output::line("the cluster was promoted, and follows no backups any more");
                    break;
                }
                Err(Error::Cluster(error)) if error.code.is_lockout() => return Err(error.into()),
                Err(error) => Err(error.into()),
            };
            let pause = outcome
                .inspect_err(|failure| output::complain(&failure.line()))
                .map_or(AGAIN_AFTER, |()| LOOK_EVERY);
            stop.run_until_cancelled(sleep(pause)).await;
        }
        Ok(Code::Ok)
    }

    /// A check that is due comes first, or frequent backups would never leave it room.
    async fn step(&mut self, standby: Standby) -> Outcome<()> {
        if standby.restored.is_some() && standby.restoring.is_none() && Instant::now() >= self.next_check {
            self.check(standby).await?;
        }
        let Some(standby) = self.follower.standby().await? else {
            return Ok(());
        };
        let failed = self.failed.as_ref().filter(|(_, again)| Instant::now() < *again);
        let Some(due) = self.follower.due(&standby, failed.map_or("", |(id, _)| id)).await? else {
            return Ok(());
        };
        let (id, total, tally) = (due.manifest.id.clone(), due.manifest.root.totals(), Arc::default());
        let restore = async { Ok(self.follower.restore(standby, due, &tally).await?) };
        with_progress("restoring", &tally, Some(total), restore).await?;
        let printed = super::restore::conclude(
            &RestoreReport::new(format!("backup {id}"), &tally),
            self.arguments.show.output,
        );
        match printed {
            Ok(_) => (self.failed, self.repair_after) = (None, REPAIR_AFTER[0]),
            Err(failure) => self.note_failure(id, &failure),
        }
        Ok(())
    }

    fn note_failure(&mut self, id: String, failure: &Failure) {
        output::complain(&failure.line());
        self.failed = Some((id, Instant::now() + self.repair_after));
        self.repair_after = REPAIR_AFTER[1].min(2 * self.repair_after);
    }

    async fn check(&mut self, standby: Standby) -> Outcome<()> {
        let (began, tally) = (Instant::now(), Arc::<Tally>::default());
        let sample = |bytes: u64| Sample {
            part: self.checks,
            parts: bytes.div_ceil(SAMPLE_BYTES).max(1),
        };
        let check = async { Ok(self.follower.check(standby, sample, &tally).await?) };
        let checked = with_progress("checking", &tally, None, check).await;
        let every = Duration::from_secs(self.arguments.check_every.into());
        self.next_check = Instant::now() + every.max(CHECK_SHARE * began.elapsed());
        self.checks += 1;
        if let Some(manifest) = checked? {
            let summary = if tally.has_differences() {
                "the standby differs from its backup, and will be repaired"
            } else {
                "the standby could not be checked in full"
            };
            if let Err(failure) = Problems::of(&tally).verdict(summary) {
                self.note_failure(manifest.id, &failure);
            }
        }
        Ok(())
    }
}

pub(super) async fn promote(promotion: Promotion, arguments: &ClusterArgs) -> Outcome {
    let admin = config::find(arguments)?.connect_admin().await?;
    let until = Instant::now() + PATIENCE;
    let standby = loop {
        let standby = admin.protection().await?.standby;
        let is_restoring = standby
            .as_ref()
            .is_some_and(|it| it.restoring.is_some() && !it.is_incomplete());
        match admin.change_snapshots(SnapshotChange::Promote(promotion)).await {
            Err(error) if error.code == ErrorCode::Busy && is_restoring && Instant::now() < until => {
                sleep(LOOK_EVERY / 10).await;
            }
            outcome => break outcome.map(|()| standby).map_err(Failure::plain)?,
        }
    };
    // Mounts learn of it with the next renewal of their leases.
    sleep(Duration::from_millis(dfs_common::wire::lease::LEASE_MS)).await;
    admin.close().await;
    output::line(
        &match standby.filter(|it| it.restoring.is_none()).and_then(|it| it.restored) {
            Some((id, time)) => format!(
                "the cluster is writable, with the files of {} (backup {id})",
                output::utc(time)
            ),
            None => "the cluster is writable; its last restore may be incomplete".to_owned(),
        },
    );
    Ok(Code::Ok)
}
