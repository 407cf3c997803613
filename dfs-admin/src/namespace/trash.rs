//! Lists, restores and empties the trash.

mod opening;
pub mod restore;
mod tree;

use std::path::Path;

use dfs_command::{Outcome, output};
use dfs_common::TrashId;
use dfs_common::wire::namespace::FileKind;
use dfs_common::wire::trash::TrashEntry;
use schemars::JsonSchema;
use serde::Serialize;
use tree::Trash;

use self::opening::open;
use crate::admin::Admin;
use crate::messages::{PathRequest, Receipt};
use crate::paths::place::Use;

#[derive(Debug, Serialize, JsonSchema)]
pub struct TrashView {
    pub id: u64,
    pub path: String,
    /// UTC.
    pub removed: String,
    pub removed_by_uid: u32,
    /// When it is removed for good. UTC.
    pub until: String,
    /// Files and directories below it in the trash.
    pub entries: usize,
    pub length_bytes: u64,
}

pub(crate) async fn list(admin: &Admin, request: &PathRequest) -> Outcome<Vec<TrashView>> {
    let (place, _, trash) = open(admin, &request.path, Use::Read).await?;
    let entries = trash.below(place.relative()).into_iter();
    Ok(entries.map(|entry| view(&trash, place.base(), entry)).collect())
}

pub(crate) async fn empty(admin: &Admin, PathRequest { path }: &PathRequest) -> Outcome<Receipt> {
    let (place, cluster, trash) = open(admin, path, Use::Destroy).await?;
    let chosen = trash.below(place.relative()).into_iter();
    let chosen: Vec<TrashId> = chosen.flat_map(|entry| trash.with_contents(entry)).collect();
    cluster.client.empty_trash(&chosen).await?;
    Ok(Receipt::new(format!(
        "{} files and directories that were removed below {} are gone for good",
        chosen.len(),
        path.display()
    )))
}

fn view(trash: &Trash, base: &Path, entry: &TrashEntry) -> TrashView {
    let contents = trash.with_contents(entry);
    let files = contents.iter().filter_map(|id| trash.get(id.inode));
    let files = files.filter(|entry| entry.kind == FileKind::Regular);
    let path = trash.path(entry).map(|path| base.join(path));
    TrashView {
        id: entry.id.inode.get(),
        path: path.map_or_else(
            || format!("?/{}", String::from_utf8_lossy(entry.name.as_bytes())),
            |path| path.display().to_string(),
        ),
        removed: output::utc(entry.removed_at),
        removed_by_uid: entry.removed_by_uid,
        until: output::utc(entry.id.until),
        entries: contents.len() - 1,
        length_bytes: files.map(|entry| entry.length_bytes).sum(),
    }
}
