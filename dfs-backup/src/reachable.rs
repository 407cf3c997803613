//! Finds the blobs that backups refer to.

use std::collections::BTreeMap;

use futures_util::future::join_all;

use crate::error::{Error, Result};
use crate::format::{BlobRef, Body, Manifest, Node, PackId, Page, Pieces};
use crate::repository::Repository;
use crate::tally::Path;

/// Pages that are read at the same time.
const READS: usize = 16;

/// A set of blobs.
#[derive(Debug, Default)]
pub(crate) struct Blobs(pub(crate) BTreeMap<PackId, Vec<bool>>);

impl Blobs {
    /// Returns whether it is new.
    pub(crate) fn insert(&mut self, blob: BlobRef) -> bool {
        let (marks, at) = (self.0.entry(blob.pack).or_default(), usize::from(blob.number as u16));
        marks.resize(marks.len().max(at + 1), false);
        !std::mem::replace(&mut marks[at], true)
    }

    pub(crate) fn contains(&self, blob: BlobRef) -> bool {
        self.0.get(&blob.pack).and_then(|marks| marks.get(blob.number as usize)) == Some(&true)
    }

    pub(crate) fn of_pack(&self, pack: PackId) -> impl Iterator<Item = BlobRef> {
        let marks = (0..).zip(self.0.get(&pack).into_iter().flatten());
        marks.filter_map(move |(number, &is_in)| is_in.then_some(BlobRef { pack, number }))
    }
}

/// What a blob belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Holder<'a> {
    File(&'a Path),
    Directory(&'a Path),
    Other(&'static str),
}

/// Adds the blobs of a backup to `seen`, and calls `visit` for each reference. It does not look
/// into blobs that were seen before. Returns the errors of those that it could not look into.
pub(crate) async fn mark(
    repository: &Repository,
    manifest: &Manifest,
    seen: &mut Blobs,
    mut visit: impl FnMut(Holder<'_>, BlobRef) + Send,
) -> Result<Vec<Error>> {
    let others = manifest.audit.iter().map(|part| ("the audit trail", part.blob));
    let users = manifest.earlier_principals.iter().chain([&manifest.principals]);
    for (what, blob) in others.chain(users.map(|&blob| ("the users", blob))) {
        seen.insert(blob);
        visit(Holder::Other(what), blob);
    }
    let mut damage = Vec::new();
    let mut nodes: Vec<(Path, Node)> = vec![(Path::default(), manifest.root.clone())];
    let mut pages: Vec<(Path, Page)> = Vec::new();
    loop {
        for (path, node) in std::mem::take(&mut nodes) {
            for page in node.pages() {
                visit(Holder::Directory(&path), page.blob);
                pages.extend(seen.insert(page.blob).then(|| (path.clone(), *page)));
            }
            let Body::File { pieces, .. } = &node.body else {
                continue;
            };
            let lists = if let Pieces::Stored(lists) = pieces {
                &lists[..]
            } else {
                &[]
            };
            let found = repository
                .pieces(pieces)
                .await
                .map_err(|error| damage.push(error))
                .unwrap_or_default();
            for blob in lists.iter().copied().chain(found.iter().map(|piece| piece.blob)) {
                seen.insert(blob);
                visit(Holder::File(&path), blob);
            }
        }
        let next = pages.split_off(pages.len().saturating_sub(READS));
        for ((path, _), read) in next
            .iter()
            .zip(join_all(next.iter().map(|(_, page)| repository.page(page))).await)
        {
            let entries = read.map_err(|error| damage.push(error)).unwrap_or_default();
            nodes.extend(entries.into_iter().map(|entry| (path.join(&entry.name), entry.node)));
        }
        if let Some(at) = damage.iter().position(|error| !matches!(error, Error::Damaged { .. })) {
            return Err(damage.swap_remove(at));
        }
        if next.is_empty() {
            return Ok(damage);
        }
    }
}
