//! `dfs snapshot` and `dfs inventory` (docs/guides/snapshots.md).

mod listing;
mod located;
mod restore;
mod waiting;

use std::path::Path;
use std::time::Duration;

use dfs_backup::make_snapshots;
use dfs_common::snapshot::{MadeBy, SNAPSHOTS_DIRECTORY};
use dfs_common::wire::snapshots::{NewSnapshots, SnapshotChange};
use dfs_common::{Retention, SnapshotName, Timestamp};

pub(crate) use self::listing::inventory;
use self::located::Located;
pub(crate) use self::located::{connect_both, names_of};
pub(crate) use self::waiting::patience;
use crate::args::{ClusterArgs, NamedArgs, PatienceArgs, ShowArgs, SnapshotVerb};
use crate::failure::{Code, Failure, Outcome};
use crate::moment::{self, Moment};
use crate::namespace::place::Use;
use crate::output;
use crate::system::runtime::block_on;

pub(crate) fn run(verb: &SnapshotVerb) -> Outcome {
    match verb {
        SnapshotVerb::Create {
            path,
            name,
            hold_until,
            patience,
            show,
        } => {
            let held_until = hold_until.map(future).transpose()?;
            block_on(create(path, (name.clone(), held_until), *patience, show))
        }
        SnapshotVerb::List { path, show } => block_on(listing::list(path.as_deref(), show)),
        SnapshotVerb::Diff { path, from, to, show } => block_on(listing::diff(path, (from, to.as_ref()), show)),
        SnapshotVerb::Restore {
            named,
            to: Some(to),
            show,
            ..
        } => block_on(restore::copy(named, to, show)),
        SnapshotVerb::Restore {
            named,
            to: None,
            no_snapshot,
            patience,
            show,
        } => block_on(restore::in_place(named, (!no_snapshot).then_some(*patience), show)),
        SnapshotVerb::Remove { named, cluster } => block_on(remove(named, cluster)),
        SnapshotVerb::Hold { named, until, cluster } => block_on(hold(named, future(*until)?, cluster)),
        SnapshotVerb::Schedule {
            path, keep, cluster, ..
        } => block_on(schedule(path, keep.clone(), cluster)),
    }
}

fn future(moment: Moment) -> Outcome<Timestamp> {
    let (now, time) = (moment::now(), moment.after(moment::now()));
    (time > now)
        .then_some(time)
        .ok_or_else(|| Failure::usage(format!("{} is not in the future", output::utc(time))))
}

async fn create(
    path: &Path,
    (name, held_until): (Option<SnapshotName>, Option<Timestamp>),
    waiting: PatienceArgs,
    show: &ShowArgs,
) -> Outcome {
    let at = Located::existing(path, &show.cluster, Use::Read).await?;
    let name = match name {
        Some(name) => name,
        None => at.free_name("manual").await?,
    };
    let new = NewSnapshots {
        volumes: vec![at.volume],
        name,
        made_by: MadeBy::Administrator,
        held_until,
    };
    let made = make_snapshots(&at.cluster.client, new, patience(waiting))
        .await
        .map_err(Failure::plain)?;
    // The farewells leave at once. QUIC would linger for several times what a snapshot takes.
    let _ = tokio::time::timeout(Duration::from_millis(5), at.cluster.client.close()).await;
    let made = made
        .first()
        .ok_or_else(|| Failure::new("the cluster has made no snapshot"))?;
    output::print(show.output, &listing::View::new(made, None, None), || {
        let shown = at.anchor_path.join(SNAPSHOTS_DIRECTORY).join(made.name.as_str());
        let place = if at.anchor == made.root {
            format!(": {}", shown.display())
        } else {
            String::new()
        };
        output::line(&format!(
            "snapshot {} of volume {} is made{place}",
            made.name, made.volume
        ));
    })
}

async fn change(at: &Located, change: SnapshotChange, done: &str) -> Outcome {
    at.cluster
        .client
        .change_snapshots(change)
        .await
        .map_err(Failure::plain)?;
    at.cluster.client.close().await;
    output::line(done);
    Ok(Code::Ok)
}

async fn remove(named: &NamedArgs, cluster: &ClusterArgs) -> Outcome {
    let at = Located::existing(&named.path, cluster, Use::Destroy).await?;
    let snapshot = at.named(named).await?;
    change(
        &at,
        SnapshotChange::Remove(snapshot.id),
        &format!("snapshot {} is removed", snapshot.name),
    )
    .await
}

async fn hold(named: &NamedArgs, until: Timestamp, cluster: &ClusterArgs) -> Outcome {
    let at = Located::existing(&named.path, cluster, Use::Read).await?;
    let snapshot = at.named(named).await?;
    let done = format!("snapshot {} is held until {}", snapshot.name, output::utc(until));
    change(&at, SnapshotChange::Hold(snapshot.id, until), &done).await
}

async fn schedule(path: &Path, keep: Option<Retention>, cluster: &ClusterArgs) -> Outcome {
    if keep.as_ref().is_some_and(|keep| !keep.is_due(None, moment::now())) {
        return Err(Failure::usage("a schedule needs a period, such as hourly=24"));
    }
    let at = Located::existing(path, cluster, Use::Destroy).await?;
    let done = match &keep {
        Some(keep) => format!("volume {} keeps snapshots: {keep}", at.volume),
        None => format!("volume {} has no schedule; its snapshots stay", at.volume),
    };
    change(&at, SnapshotChange::Schedule(at.volume, keep), &done).await
}
