//! The key servers, and the keys of volumes.

use dfs_command::{Outcome, output};
use dfs_common::wire::keys::{KeyServerStatus, Progress, WrapperKind};
use dfs_common::wire::listing::{PAGE_MAX, Page, Query};
use dfs_common::{KekVersion, MetaId, Result, VolumeId};
use schemars::JsonSchema;
use serde::Serialize;

use super::snapshot::{Snapshot, volume_paths};
use crate::admin::Admin;
use crate::messages::Empty;
use crate::paging::PageRequest;

#[derive(Debug, Serialize, JsonSchema)]
pub struct KeyServiceView {
    /// Whether a leader hands out keys.
    pub serves: bool,
    pub has_custodians: bool,
    pub servers: Vec<KeyHolderView>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct KeyHolderView {
    pub name: String,
    pub state: &'static str,
    pub wrapper: Option<WrapperKind>,
    pub generation: Option<u64>,
    pub has_master_key: bool,
    pub problem: Option<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub struct VolumeKeysView {
    pub id: u32,
    /// `None`: it was removed.
    pub path: Option<String>,
    pub current: KekVersion,
    pub current_since: String,
    pub versions: u32,
    pub retiring: std::collections::BTreeSet<KekVersion>,
    pub progress: Option<Progress>,
}

pub async fn status(admin: &Admin, _: &Empty) -> Outcome<KeyServiceView> {
    let client = admin.client().await?;
    let snapshot = Snapshot::take(&client).await?;
    let newest = snapshot.newest()?;
    Ok(KeyServiceView {
        serves: snapshot.answers().any(|(_, status)| status.report.serves),
        has_custodians: newest.report.has_custodians,
        servers: snapshot.0.iter().map(|(&id, status)| server_view(id, status)).collect(),
    })
}

fn server_view(id: MetaId, status: &Result<KeyServerStatus>) -> KeyHolderView {
    let known = status.as_ref().ok();
    KeyHolderView {
        name: format!("keys-{id}"),
        state: known.map_or("down", |status| if status.leads { "leader" } else { "follower" }),
        wrapper: known.map(|status| status.report.wrapper),
        generation: known.and_then(|status| Some(status.master?.id.generation)),
        has_master_key: known.is_some_and(|status| status.has_master),
        problem: match status {
            Err(error) => Some(error.detail.clone()),
            Ok(status) => {
                let lacks = || (!status.has_master).then(|| "it does not have the master key".to_owned());
                // Stopping another server now would leave the group without a leader.
                let is_joining = status.report.log_index.is_none();
                let joins = || is_joining.then(|| "it cannot vote until it has caught up".to_owned());
                status.report.wrapper_fault.clone().or_else(lacks).or_else(joins)
            }
        },
    }
}

pub(crate) async fn list(admin: &Admin, page: &PageRequest) -> Outcome<Vec<VolumeKeysView>> {
    let client = admin.client().await?;
    let fetch = async |query: &Query<(), VolumeId>| {
        let first = VolumeId(query.after.map_or(0, |after| after.0.saturating_add(1)));
        let limit = PAGE_MAX.min(query.limit as usize);
        let snapshot = Snapshot::of_volumes(&client, first, limit + 1).await?;
        let volumes = &snapshot.newest()?.volumes;
        let last = volumes.keys().take(limit).next_back().copied().unwrap_or(first);
        let paths = volume_paths(&client, first..=last).await?;
        let views = volumes.iter().take(limit).map(|(id, volume)| VolumeKeysView {
            id: id.0,
            path: paths.get(id).cloned(),
            current: volume.current,
            current_since: output::utc(volume.current_since),
            versions: volume.versions,
            retiring: volume.retiring.clone(),
            progress: volume.progress.clone().filter(|_| !volume.retiring.is_empty()),
        });
        Ok(Page {
            entries: views
                .filter(|it| query.finds(&[it.path.as_deref().unwrap_or_default()]))
                .collect(),
            next: (volumes.len() > limit).then_some(last),
        })
    };
    page.collect(admin, (), fetch).await
}

pub fn describe(progress: &Progress) -> String {
    let waits = progress.waits_for.as_ref().map(|what| format!("; waiting: {what}"));
    format!("{} files done{}", progress.files, waits.unwrap_or_default())
}
