//! The pass that reads both trees, and finds every entry whose copy is not like it.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use rustix::fs::OFlags;

use super::attributes::Attributes;
use super::content;
use super::directory::{Directory, identity, open_to_read};
use super::job::{Import, Scope};
use super::links::Links;
use super::tally::{PROBLEMS_MAX, Problem};
use super::walk::{Entry, Visitor};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnDifference {
    /// For another round.
    Collect,
    Report,
}

pub(super) struct Comparison<'a> {
    import: &'a Import,
    scope: Scope<'a>,
    on_difference: OnDifference,
    collected: Mutex<BTreeSet<PathBuf>>,
    /// The identity of the copy of each file's first name.
    links: Links<(u64, u64)>,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(import: &'a Import, scope: Scope<'a>, on_difference: OnDifference) -> Self {
        Self {
            import,
            scope,
            on_difference,
            collected: Mutex::default(),
            links: Links::new(),
        }
    }

    pub(super) fn into_differences(self) -> BTreeSet<PathBuf> {
        self.collected.into_inner()
    }

    fn check(&self, entry: &Entry, target: &Path) -> Result<(), Problem> {
        if self.import.tally.has_problem(&entry.path) {
            return Ok(());
        }
        let Some(what) = self.difference(entry, target)? else {
            return Ok(());
        };
        let mut collected = self.collected.lock();
        if self.on_difference == OnDifference::Collect && collected.len() < PROBLEMS_MAX {
            collected.insert(entry.path.clone());
            return Ok(());
        }
        Err(Problem::new(format!("differs from its copy ({what})")))
    }

    fn difference(&self, entry: &Entry, target: &Path) -> Result<Option<String>, Problem> {
        let found = match fs::symlink_metadata(target) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Some("missing".to_owned())),
            found => found.map_err(Problem::reading_back)?,
        };
        let advance = |bytes| self.import.tally.advance(bytes);
        let first = self.links.with(entry, |first| first.replace(identity(&found)));
        if let Some(first) = first {
            advance(entry.length());
            return Ok((first != identity(&found)).then(|| "hard links".to_owned()));
        }
        if !has_same_shape(&entry.metadata, &found) {
            return Ok(Some("type, length or number of names".to_owned()));
        }
        if !has_same_content(entry, target, advance)? {
            return Ok(Some("content".to_owned()));
        }
        Attributes::read(entry, &self.import.selection)?.difference(target, &found)
    }
}

impl Visitor for Comparison<'_> {
    type Twin = Directory;

    fn enter(&self, entry: &Entry, parent: &Directory) -> Result<Directory, Problem> {
        Directory::open(&parent.at(&entry.name)).map_err(Problem::reading_back)
    }

    fn visit(&self, entry: &Entry, parent: &Directory) -> Result<(), Problem> {
        if !self.scope.includes(entry) {
            self.import.tally.advance(entry.length());
            return Ok(());
        }
        self.check(entry, &parent.at(&entry.name))
    }

    fn leave(&self, entry: &Entry, twin: &Directory) -> Result<(), Problem> {
        self.check(entry, &twin.own_path())
    }
}

/// Whether the two have the same type and length, and the copy has no name too many. It may have
/// fewer, since the original can have names outside the tree.
pub(super) fn has_same_shape(original: &Metadata, copy: &Metadata) -> bool {
    original.file_type() == copy.file_type()
        && (!original.is_file() || original.len() == copy.len())
        && (original.is_dir() || copy.nlink() <= original.nlink())
        && original.rdev() == copy.rdev()
}

/// For two entries of the same shape. `advance` is told of the progress.
pub(super) fn has_same_content(entry: &Entry, target: &Path, advance: impl Fn(u64)) -> Result<bool, Problem> {
    if entry.metadata.is_symlink() {
        let text = fs::read_link(&entry.source).map_err(Problem::reading)?;
        return Ok(text.as_os_str() == fs::read_link(target).map_err(Problem::reading_back)?.as_os_str());
    }
    if entry.length() == 0 {
        return Ok(true);
    }
    let source = open_file(&entry.source).map_err(Problem::reading)?;
    let copy = open_file(target).map_err(Problem::reading_back)?;
    Ok(content::common_length(&source, &copy, entry.length(), advance)? == entry.length())
}

/// Does not wait if somebody has replaced the file by a FIFO.
pub(super) fn open_file(path: &Path) -> io::Result<File> {
    open_to_read(path, OFlags::NONBLOCK)
}
