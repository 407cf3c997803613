//! The contents of the trash, as the tree that they formed. Pure.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use dfs_common::wire::trash::TrashEntry;
use dfs_common::{InodeId, TrashId, ValidName};

pub(crate) struct Trash {
    entries: BTreeMap<InodeId, TrashEntry>,
    /// What was removed from each directory.
    contents: BTreeMap<InodeId, Vec<InodeId>>,
}

impl Trash {
    pub(crate) fn new(entries: Vec<TrashEntry>) -> Self {
        let mut contents: BTreeMap<InodeId, Vec<InodeId>> = BTreeMap::new();
        for entry in &entries {
            contents.entry(entry.directory).or_default().push(entry.id.inode);
        }
        Self {
            entries: entries.into_iter().map(|entry| (entry.id.inode, entry)).collect(),
            contents,
        }
    }

    /// Without the entries whose place is unknown, and so may be outside a mount of a subdirectory.
    pub(crate) fn placed(&self) -> Self {
        Self::new(
            self.entries
                .values()
                .filter(|entry| self.path(entry).is_some())
                .cloned()
                .collect(),
        )
    }

    pub(crate) fn get(&self, inode: InodeId) -> Option<&TrashEntry> {
        self.entries.get(&inode)
    }

    /// Its path from the mount point, without a slash at the beginning. `None` if its directory is
    /// neither in the file system nor in the trash.
    pub(crate) fn path(&self, entry: &TrashEntry) -> Option<PathBuf> {
        let mut names = vec![entry.name.as_bytes()];
        let mut last = entry;
        while last.relative_path.is_none() {
            // A directory is removed after its entries, so there is no circle. The limit protects
            // against wrong answers.
            last = self.get(last.directory).filter(|_| names.len() <= self.entries.len())?;
            names.push(last.name.as_bytes());
        }
        let mut path = last.relative_path.clone().unwrap_or_default();
        for name in names.iter().rev() {
            path.push(b'/');
            path.extend(*name);
        }
        let path = PathBuf::from(OsString::from_vec(path));
        path.strip_prefix("/").ok().map(Path::to_path_buf)
    }

    /// What was removed below a directory, in the order of removal, without the contents of
    /// directories that are in the list.
    pub(crate) fn below(&self, directory: &Path) -> Vec<&TrashEntry> {
        let is_everything = directory == Path::new("");
        let is_below = |entry: &TrashEntry| {
            let path = self.path(entry);
            path.map_or(is_everything, |path| path.starts_with(directory))
        };
        let is_first = |entry: &&TrashEntry| match self.get(entry.directory) {
            Some(above) if is_everything || is_below(above) => false,
            _ => is_everything || is_below(entry),
        };
        let mut found: Vec<&TrashEntry> = self.entries.values().filter(is_first).collect();
        found.sort_by_key(|entry| (entry.removed_at, entry.id));
        found
    }

    /// The entry with this inode number or, without a number, the last one removed at this path.
    pub(crate) fn find(&self, path: &Path, inode: Option<InodeId>) -> Option<&TrashEntry> {
        if let Some(inode) = inode {
            return self.get(inode);
        }
        let is_there = |entry: &&TrashEntry| self.path(entry).is_some_and(|found| found == path);
        let found = self.entries.values().filter(is_there);
        found.max_by_key(|entry| (entry.removed_at, entry.id))
    }

    /// Like [`Self::below`], but only the last one at each path, and in the order of the paths.
    pub(crate) fn last_below(&self, directory: &Path) -> BTreeMap<PathBuf, &TrashEntry> {
        self.below(directory)
            .into_iter()
            .filter_map(|entry| Some((self.path(entry)?, entry)))
            .collect()
    }

    /// Everything that was removed from this directory.
    pub(crate) fn entries_of(&self, directory: InodeId) -> impl Iterator<Item = &TrashEntry> {
        let contents = self.contents.get(&directory).into_iter().flatten();
        contents.filter_map(|inode| self.get(*inode))
    }

    /// The same, but only the last one removed under each name.
    pub(crate) fn contents(&self, directory: InodeId) -> impl Iterator<Item = &TrashEntry> {
        let mut last: BTreeMap<&ValidName, &TrashEntry> = BTreeMap::new();
        for entry in self.entries_of(directory) {
            let known = last.entry(&entry.name).or_insert(entry);
            if (known.removed_at, known.id) < (entry.removed_at, entry.id) {
                *known = entry;
            }
        }
        last.into_values()
    }

    /// An entry and everything that was removed from it, directories before their entries.
    pub(crate) fn with_contents(&self, entry: &TrashEntry) -> Vec<TrashId> {
        let mut all = vec![entry.id];
        let mut at = 0;
        while let Some(id) = all.get(at) {
            let contents: Vec<TrashId> = self.entries_of(id.inode).map(|entry| entry.id).collect();
            all.extend(contents);
            at += 1;
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::Timestamp;
    use dfs_common::wire::namespace::FileKind;

    use super::*;

    fn entry(inode: u64, directory: u64, path: Option<&str>, name: &str) -> TrashEntry {
        TrashEntry {
            id: TrashId {
                until: Timestamp::from_nanos(1_000 + inode.cast_signed()),
                inode: InodeId(inode),
            },
            directory: InodeId(directory),
            directory_path: None,
            relative_path: path.map(|path| path.as_bytes().to_vec()),
            name: ValidName::new(name).unwrap(),
            kind: FileKind::Regular,
            length_bytes: 1,
            uid: 0,
            removed_at: Timestamp::from_nanos(inode.cast_signed()),
            removed_by_uid: 0,
        }
    }

    #[test]
    fn entries_are_found_where_they_were() {
        let trash = Trash::new(vec![
            entry(10, 20, None, "f"),
            entry(11, 20, None, "f"),
            entry(20, 30, None, "src"),
            entry(30, 1, Some("/home"), "project"),
            entry(40, 1, Some("/home"), "other"),
            entry(50, 99, None, "lost"),
        ]);
        let names = |path: &str| {
            let found = trash.below(Path::new(path)).into_iter();
            found.map(|entry| entry.id.inode.0).collect::<Vec<_>>()
        };
        assert_eq!(names(""), [30, 40, 50]);
        assert_eq!(names("home"), [30, 40]);
        assert_eq!(names("home/project"), [30]);
        assert_eq!(names("home/project/src"), [20]);
        assert_eq!(names("home/project/src/f"), [10, 11]);
        assert_eq!(names("home/pro"), [0_u64; 0]);
        let find = |path: &str, inode| trash.find(Path::new(path), inode).map(|entry| entry.id.inode.0);
        assert_eq!(find("home/project/src/f", None), Some(11));
        assert_eq!(find("anything", Some(InodeId(10))), Some(10));
        assert_eq!(find("home/project/x", None), None);
        let project = trash.get(InodeId(30)).unwrap();
        assert_eq!(trash.with_contents(project).len(), 4);
        assert_eq!(trash.contents(InodeId(20)).count(), 1);
    }
}
