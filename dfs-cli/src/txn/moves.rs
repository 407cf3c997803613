//! Finds out which files a command has moved. The overlay shows a move as a removal and a new file.
//! Committed like that, the file would lose its access list, its policy and its other names.
//!
//! Where the overlay records no origin, a moved file is recognised by its content and its time to
//! the nanosecond. If something with an access list or hard links may have moved unrecognised, the
//! transaction is refused.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use dfs_common::access::ACCESS_ATTRIBUTE;

use super::marks::{is_copied_up, is_opaque, is_removal, origin_inode, xattr};

const COMPARED_BYTES: u64 = 1 << 20;

type Entries = BTreeMap<PathBuf, Metadata>;

/// Where a file of the upper directory was before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    pub(super) path: PathBuf,
    pub(super) is_rewritten: bool,
}

pub(super) type Origins = BTreeMap<PathBuf, Origin>;

struct Layers<'a> {
    upper: &'a Path,
    lower: &'a Path,
    /// What the upper directory has, except directories that were there before.
    new: Entries,
    /// What it hides of the lower one.
    hidden: Entries,
}

pub(super) fn find(upper: &Path, lower: &Path) -> io::Result<Origins> {
    let mut layers = Layers {
        upper,
        lower,
        new: Entries::new(),
        hidden: Entries::new(),
    };
    layers.scan()?;
    let mut origins = layers.take_recorded()?;
    origins.extend(layers.take_unchanged()?);
    layers.check_lists()?;
    layers.check_links()?;
    Ok(origins)
}

pub(super) fn list(top: &Path, directory: &Path) -> io::Result<Entries> {
    let entry = |it: fs::DirEntry| Ok((directory.join(it.file_name()), it.metadata()?));
    fs::read_dir(top.join(directory))?
        .map(|it| it.and_then(entry))
        .collect()
}

fn add_tree(top: &Path, first: (PathBuf, Metadata), all: &mut Entries) -> io::Result<()> {
    let mut left = vec![first];
    while let Some((path, entry)) = left.pop() {
        if entry.is_dir() {
            left.extend(list(top, &path)?);
        }
        all.insert(path, entry);
    }
    Ok(())
}

/// What a move leaves as it is.
fn fingerprint(it: &Metadata) -> (bool, u64, i64, i64) {
    (it.is_file(), it.len(), it.mtime(), it.mtime_nsec())
}

fn is_same_content(one: &Path, other: &Path) -> io::Result<bool> {
    if one.is_symlink() {
        return Ok(fs::read_link(one)? == fs::read_link(other)?);
    }
    let (one, other) = (File::open(one)?, File::open(other)?);
    let next = |file: &File| {
        let mut part = Vec::new();
        file.take(COMPARED_BYTES).read_to_end(&mut part).map(|_| part)
    };
    loop {
        match (next(&one)?, next(&other)?) {
            (part, other) if part != other => return Ok(false),
            (part, _) if part.is_empty() => return Ok(true),
            _ => {}
        }
    }
}

/// How many of their last names two paths share.
fn likeness(one: &Path, other: &Path) -> usize {
    one.iter()
        .rev()
        .zip(other.iter().rev())
        .take_while(|(a, b)| a == b)
        .count()
}

fn would_lose(from: &Path, to: &Path, what: &str) -> io::Error {
    let (from, to) = (from.display(), to.display());
    let why = format!(
        "{from} may have moved to {to}, where it would lose its {what}; nothing is changed. Move or remove it outside \
         the transaction"
    );
    io::Error::new(io::ErrorKind::Unsupported, why)
}

impl Layers<'_> {
    fn scan(&mut self) -> io::Result<()> {
        let mut merged = vec![PathBuf::new()];
        while let Some(directory) = merged.pop() {
            for (path, new) in list(self.upper, &directory)? {
                match fs::symlink_metadata(self.lower.join(&path)) {
                    Ok(old) if old.is_dir() && new.is_dir() && !is_opaque(&self.upper.join(&path)) => {
                        merged.push(path);
                        continue;
                    }
                    Ok(old) => add_tree(self.lower, (path.clone(), old), &mut self.hidden)?,
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) => return Err(error),
                }
                add_tree(self.upper, (path, new), &mut self.new)?;
            }
        }
        self.new.retain(|_, entry| !is_removal(entry));
        Ok(())
    }

    /// Files whose content is as it was, in the same place or in another.
    fn take_unchanged(&mut self) -> io::Result<Origins> {
        let has_content = |(_, it): &(&PathBuf, &Metadata)| it.is_file() || it.is_symlink();
        let mut alike: BTreeMap<_, BTreeSet<&PathBuf>> = BTreeMap::new();
        for (path, old) in self.hidden.iter().filter(has_content) {
            alike.entry(fingerprint(old)).or_default().insert(path);
        }
        // Those that may have stayed choose first.
        let mut files: Vec<_> = self.new.iter().filter(has_content).collect();
        files.sort_by_key(|(path, _)| !self.hidden.contains_key(*path));
        let mut origins = Origins::new();
        for (path, new) in files {
            let candidates = alike.entry(fingerprint(new)).or_default();
            let mut order: Vec<_> = candidates.iter().copied().collect();
            order.sort_by_key(|&old| (old == path, likeness(old, path)));
            for old in order.into_iter().rev() {
                if is_same_content(&self.upper.join(path), &self.lower.join(old))? {
                    candidates.remove(old);
                    let origin = Origin {
                        path: old.clone(),
                        is_rewritten: false,
                    };
                    origins.insert(path.clone(), origin);
                    break;
                }
            }
        }
        Ok(self.take(origins))
    }

    fn is_edited_in_place(&self, path: &Path) -> bool {
        self.hidden.contains_key(path) && self.new.contains_key(path) && is_copied_up(&self.upper.join(path))
    }

    /// The file that has moved and its origin, if only one can have. Some kernels record no origins
    /// on FUSE, and none does for a user.
    fn only_move(&self) -> Option<(&PathBuf, &PathBuf)> {
        let mut old = self.hidden.iter().filter(|(_, it)| it.is_file() && it.nlink() == 1);
        let is_copy = |(to, it): &(&PathBuf, &Metadata)| it.is_file() && is_copied_up(&self.upper.join(to));
        let mut new = self.new.iter().filter(is_copy);
        let ((to, _), (from, _)) = (new.next()?, old.next()?);
        (to != from && new.next().is_none() && old.next().is_none()).then_some((to, from))
    }

    /// Files whose origin is certain.
    fn take_recorded(&mut self) -> io::Result<Origins> {
        let paths: BTreeMap<_, _> = self.hidden.iter().map(|(path, old)| (old.ino(), path)).collect();
        let (mut origins, only) = (Origins::new(), self.only_move());
        for (to, new) in self.new.iter().filter(|(_, new)| new.is_file()) {
            let recorded = origin_inode(&self.upper.join(to)).and_then(|inode| paths.get(&inode).copied());
            if let Some(path) = recorded.or(only.filter(|it| it.0 == to).map(|it| it.1)) {
                let is_rewritten = fingerprint(new) != fingerprint(&self.hidden[path])
                    || !is_same_content(&self.upper.join(to), &self.lower.join(path))?;
                let path = path.clone();
                origins.insert(to.clone(), Origin { path, is_rewritten });
            }
        }
        Ok(self.take(origins))
    }

    fn take(&mut self, origins: Origins) -> Origins {
        for (path, origin) in &origins {
            self.new.remove(path);
            self.hidden.remove(&origin.path);
        }
        origins
    }

    fn access_list(&self, path: &Path) -> Option<Vec<u8>> {
        xattr(&self.lower.join(path), ACCESS_ATTRIBUTE.as_bytes())
    }

    /// That of what it replaces, or else of the nearest directory that stays.
    fn future_access_list(&self, path: &Path, new: &Metadata) -> Option<Vec<u8>> {
        if self
            .hidden
            .get(path)
            .is_some_and(|old| old.file_type() == new.file_type())
        {
            return self.access_list(path);
        }
        let is_directory = |at: &&Path| fs::symlink_metadata(self.lower.join(at)).is_ok_and(|it| it.is_dir());
        self.access_list(path.ancestors().skip(1).find(is_directory)?)
    }

    /// A write leaves the access time as it is, and `touch` the content.
    fn check_links(&self) -> io::Result<()> {
        for (from, old) in self.hidden.iter().filter(|(_, old)| old.is_file() && old.nlink() > 1) {
            for (to, new) in self.new.iter().filter(|(to, new)| new.is_file() && *to != from) {
                let is_alike = new.len() == old.len() && new.len() > 0;
                if new.accessed()? == old.accessed()?
                    || (is_alike && is_same_content(&self.upper.join(to), &self.lower.join(from))?)
                {
                    return Err(would_lose(from, to, "hard links"));
                }
            }
        }
        Ok(())
    }

    fn check_lists(&self) -> io::Result<()> {
        let is_in = |entries: &Entries, path: &Path| path.parent().is_some_and(|above| entries.contains_key(above));
        // Another file may have taken the place of the one that has moved.
        let has_moved = |path: &PathBuf| !self.hidden.contains_key(path) && is_copied_up(&self.upper.join(path));
        let has_any_moved = self.new.keys().any(has_moved);
        let gone = self
            .hidden
            .iter()
            .filter(|(path, _)| has_any_moved || !self.is_edited_in_place(path));
        let gone: Vec<_> = gone
            .filter_map(|(path, old)| Some((path, old, self.access_list(path)?)))
            .collect();
        for (to, new) in self.new.iter().filter(|_| !gone.is_empty()) {
            let (future, is_copy) = (self.future_access_list(to, new), is_copied_up(&self.upper.join(to)));
            for (from, old, list) in &gone {
                // An overlay cannot rename a directory, so `mv` copies it.
                let is_unmarked =
                    old.is_dir() || old.nlink() > 1 || (is_in(&self.hidden, from) && is_in(&self.new, to));
                if old.file_type() == new.file_type() && (is_copy || is_unmarked) && future.as_ref() != Some(list) {
                    return Err(would_lose(from, to, "access list"));
                }
            }
        }
        Ok(())
    }
}
