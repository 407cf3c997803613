//! Checks the answer of `snapshot diff` against two whole trees of one volume.

use std::collections::{BTreeMap, BTreeSet};

use dfs_backup::Difference;
use dfs_common::wire::namespace::FileKind;

use crate::tree::{Entry, Tree};

/// A directory is not changed by its entries, and nothing by a list that it inherits.
fn is_modified(before: &Entry, after: &Entry) -> bool {
    let state = |it: &Entry| {
        let own = it.description.clone();
        let mtime = (!it.is_directory).then_some(own.mtime);
        (
            own.attributes,
            own.content,
            mtime,
            own.access.filter(|_| it.guard == Some(it.inode)),
        )
    };
    state(before) != state(after)
}

/// The changes must lead from each earlier path to a later one, and name exactly what was modified.
pub fn check(before: &Tree, after: &Tree, listed: &[(Vec<u8>, FileKind, Difference)]) -> Result<(), String> {
    let text = |path: &[u8]| format!("/{}", path.escape_ascii());
    let mut unexplained: Vec<_> = listed.iter().map(|(path, _, what)| (text(path), what)).collect();
    let mut take = |path: &str, fits: fn(&Difference) -> bool| {
        let at = unexplained
            .iter()
            .position(|(listed, what)| listed == path && fits(what))?;
        Some(unexplained.remove(at).1)
    };
    let mut origins = BTreeMap::from([(String::new(), String::new())]);
    for (path, entry) in after.iter().skip(1) {
        let (parent, name) = path.rsplit_once('/').unwrap();
        let origin = match take(path, |it| matches!(it, Difference::Created | Difference::Renamed(_))) {
            Some(Difference::Renamed(from)) => Some(text(from)),
            Some(_) => continue,
            None => origins.get(parent).map(|above| format!("{above}/{name}")),
        };
        let Some(old) = origin
            .as_ref()
            .and_then(|it| before.get(it))
            .filter(|old| old.inode == entry.inode)
        else {
            return Err(format!("diff does not say where {path} comes from: {listed:?}"));
        };
        if take(path, |it| *it == Difference::Modified).is_some() != is_modified(old, entry) {
            return Err(format!(
                "diff is wrong about {path}: {listed:?}\nbefore {old:?}\nafter  {entry:?}"
            ));
        }
        origins.extend(origin.map(|origin| (path.clone(), origin)));
    }
    let kept: BTreeSet<&String> = origins.values().collect();
    let mut removed = before.keys().filter(|path| !kept.contains(path));
    if let Some(path) = removed.find(|path| take(path, |it| *it == Difference::Removed).is_none()) {
        return Err(format!("diff does not say that {path} is gone: {listed:?}"));
    }
    unexplained
        .first()
        .map_or(Ok(()), |it| Err(format!("diff invents {it:?}")))
}
