//! The pass that writes the target.
//!
//! An entry is made under a temporary name, and renamed when it is complete. A directory gets its
//! attributes last, so that its entries inherit nothing from them and do not change its times.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, FileType, Mode, OFlags, RenameFlags, mknodat, renameat_with};

use super::attributes::{Attributes, modified};
use super::compare::{has_same_content, has_same_shape, open_file};
use super::content;
use super::directory::{Directory, identity};
use super::job::{Import, Scope};
use super::links::Links;
use super::tally::Problem;
use super::walk::{Entry, Visitor};

const TEMPORARY_PREFIX: &str = ".dfs-import-";

pub(super) struct TargetDirectory {
    directory: Directory,
    /// Whether this pass has made it, so that nothing of an earlier run is in it.
    is_new: bool,
}

impl TargetDirectory {
    pub(super) const fn existing(directory: Directory) -> Self {
        Self {
            directory,
            is_new: false,
        }
    }

    fn find(&self, name: &OsStr) -> Result<Option<Metadata>, Problem> {
        if self.is_new {
            return Ok(None);
        }
        match fs::symlink_metadata(self.directory.at(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            found => found.map(Some).map_err(Problem::writing),
        }
    }
}

/// Where an entry goes, and what is there.
struct Destination {
    path: PathBuf,
    /// The same in every run, so that the next one finds an unfinished file.
    temporary: PathBuf,
    found: Option<Metadata>,
}

impl Destination {
    fn of(entry: &Entry, parent: &TargetDirectory) -> Result<Self, Problem> {
        let hash = blake3::hash(entry.name.as_bytes()).to_hex();
        Ok(Self {
            path: parent.directory.at(&entry.name),
            temporary: parent.directory.at(format!("{TEMPORARY_PREFIX}{}", &hash[..32])),
            found: parent.find(&entry.name)?,
        })
    }

    /// Calls `make` with the temporary name, and again if an earlier run has left something there.
    fn make<T>(&self, make: impl Fn(&Path) -> io::Result<T>) -> Result<T, Problem> {
        match make(&self.temporary) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                fs::remove_file(&self.temporary).and_then(|()| make(&self.temporary))
            }
            made => made,
        }
        .map_err(Problem::writing)
    }

    fn publish(&self) -> Result<(), Problem> {
        let flags = if self.found.is_some() {
            RenameFlags::empty()
        } else {
            RenameFlags::NOREPLACE
        };
        renameat_with(CWD, &self.temporary, CWD, &self.path, flags).map_err(Problem::writing)
    }
}

pub(super) struct Copier<'a> {
    import: &'a Import,
    scope: Scope<'a>,
    /// The path of each file's first name.
    links: Links<PathBuf>,
}

impl<'a> Copier<'a> {
    pub(super) fn new(import: &'a Import, scope: Scope<'a>) -> Self {
        Self {
            import,
            scope,
            links: Links::new(),
        }
    }

    fn check_replaceable(&self, entry: &Entry, found: &Metadata) -> Result<(), Problem> {
        if found.is_dir() {
            return Err(Problem::new(
                "is a directory in the target, but not in the source; remove it there",
            ));
        }
        if self.import.overwrites || self.import.target.has_made(found, &entry.metadata) {
            return Ok(());
        }
        Err(Problem::new(
            "is different in the target, and is left as it is there; to replace it: --overwrite",
        ))
    }

    /// Copies the first name of a file. A problem with its attributes is reported here, because the
    /// file is there all the same, and can be linked to.
    fn copy(&self, entry: &Entry, to: &Destination) -> Result<(), Problem> {
        let tally = &self.import.tally;
        let attributes = || Attributes::read(entry, &self.import.selection);
        if let Some(found) = &to.found {
            let is_alike = has_same_shape(&entry.metadata, found);
            // The comparison reads it later.
            if is_alike && matches!(self.scope, Scope::All) && modified(found) == modified(&entry.metadata) {
                tally.advance(entry.length());
                return Ok(());
            }
            if is_alike && has_same_content(entry, &to.path, drop)? {
                tally.advance(entry.length());
                if attributes()?.difference(&to.path, found)?.is_some() {
                    self.check_replaceable(entry, found)?;
                    tally.attempt(&entry.path, || attributes()?.apply(&to.path));
                }
                return Ok(());
            }
            // Other bytes with the same length and time are damage, not somebody's work.
            if !(is_alike && modified(found) == modified(&entry.metadata) && self.import.target.is_repeated()) {
                self.check_replaceable(entry, found)?;
            }
        }
        let attributes = attributes()?;
        let made = self.make(entry, to).and_then(|()| {
            tally.attempt(&entry.path, || attributes.apply(&to.temporary));
            if tally.is_stopped() { Ok(()) } else { to.publish() }
        });
        // After a fatal problem, the next run continues the file.
        made.inspect_err(|problem| {
            if !problem.is_fatal() {
                let _ = fs::remove_file(&to.temporary);
            }
        })
    }

    fn make(&self, entry: &Entry, to: &Destination) -> Result<(), Problem> {
        match FileType::from_raw_mode(entry.metadata.mode()) {
            FileType::RegularFile => self.write(entry, to),
            FileType::Symlink => {
                let text = fs::read_link(&entry.source).map_err(Problem::reading)?;
                to.make(|path| symlink(&text, path))
            }
            kind => to.make(|path| {
                Ok(mknodat(
                    CWD,
                    path,
                    kind,
                    Mode::RUSR | Mode::WUSR,
                    entry.metadata.rdev(),
                )?)
            }),
        }
    }

    fn write(&self, entry: &Entry, to: &Destination) -> Result<(), Problem> {
        let source = open_file(&entry.source).map_err(Problem::reading)?;
        let create = |path: &Path| File::options().write(true).create_new(true).open(path);
        let (target, kept) = match create(&to.temporary) {
            Ok(target) => (target, 0),
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(Problem::writing(error)),
            Err(_) => match reopen(&to.temporary) {
                Some((target, length)) => {
                    let length = length.min(entry.length());
                    let kept =
                        content::common_length(&source, &target, length, |bytes| self.import.tally.advance(bytes))?;
                    target.set_len(kept).map_err(Problem::writing)?;
                    (target, kept)
                }
                None => (to.make(create)?, 0),
            },
        };
        content::copy(
            (&source, &entry.metadata),
            &target,
            kept,
            self.import.holes,
            &self.import.tally,
        )?;
        // A mount may report a failed write only here.
        nix::unistd::close(target).map_err(Problem::writing)
    }

    /// Gives the copy of the name `first` another name.
    fn link(&self, entry: &Entry, to: &Destination, first: &Path) -> Result<(), Problem> {
        let above = self.import.target.directory.descend(first.parent().unwrap_or(first));
        let above = above.map_err(Problem::reading_back)?;
        let first = above.at(first.file_name().unwrap_or_default());
        self.import.tally.advance(entry.length());
        let Some(found) = &to.found else {
            return fs::hard_link(&first, &to.path).map_err(Problem::writing);
        };
        if identity(found) == identity(&fs::symlink_metadata(&first).map_err(Problem::reading_back)?) {
            return Ok(());
        }
        // An earlier run may have met the names in another order.
        if !(has_same_shape(&entry.metadata, found) && has_same_content(entry, &to.path, drop)?) {
            self.check_replaceable(entry, found)?;
        }
        to.make(|path| fs::hard_link(&first, path))?;
        to.publish()
    }
}

/// Opens the unfinished file of an earlier run, and returns its length. One that has its attributes
/// already, or that somebody else has put there, is of no use.
fn reopen(path: &Path) -> Option<(File, u64)> {
    let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty()).ok()?);
    let found = file.metadata().ok()?;
    let is_private = found.mode() & 0o7777 == 0o600 && found.nlink() == 1;
    (found.is_file() && is_private).then_some((file, found.len()))
}

impl Visitor for Copier<'_> {
    type Twin = TargetDirectory;

    fn enter(&self, entry: &Entry, parent: &TargetDirectory) -> Result<TargetDirectory, Problem> {
        if self.import.target.is_target(&entry.metadata) {
            return Err(Problem::new("is the target itself"));
        }
        let path = parent.directory.at(&entry.name);
        let found = parent.find(&entry.name)?;
        let is_new = !found.as_ref().is_some_and(Metadata::is_dir);
        match &found {
            // Only root can write to a directory whose mode forbids it. `leave` restores the mode.
            Some(found) if found.is_dir() && found.mode() & 0o700 != 0o700 => {
                let _ = fs::set_permissions(&path, fs::Permissions::from_mode(found.mode() | 0o700));
            }
            Some(found) if is_new => {
                self.check_replaceable(entry, found)?;
                fs::remove_file(&path).map_err(Problem::writing)?;
            }
            _ => {}
        }
        if is_new {
            fs::create_dir(&path).map_err(Problem::writing)?;
        }
        let directory = Directory::open(&path).map_err(Problem::writing)?;
        Ok(TargetDirectory { directory, is_new })
    }

    fn visit(&self, entry: &Entry, parent: &TargetDirectory) -> Result<(), Problem> {
        if !self.scope.includes(entry) {
            self.import.tally.advance(entry.length());
            return Ok(());
        }
        let to = Destination::of(entry, parent)?;
        self.links.with(entry, |first| {
            if let Some(first) = first {
                return self.link(entry, &to, first);
            }
            self.copy(entry, &to)?;
            *first = Some(entry.path.clone());
            Ok(())
        })
    }

    fn leave(&self, entry: &Entry, twin: &TargetDirectory) -> Result<(), Problem> {
        if !twin.is_new {
            remove_unfinished(entry, &twin.directory).map_err(Problem::writing)?;
        }
        let (path, attributes) = (
            twin.directory.own_path(),
            Attributes::read(entry, &self.import.selection)?,
        );
        let found = twin.directory.file().metadata().map_err(Problem::reading_back)?;
        if twin.is_new || attributes.difference(&path, &found)?.is_some() {
            attributes.apply(&path)?;
        }
        Ok(())
    }
}

/// Removes what an earlier run has left of files that the source no longer has.
fn remove_unfinished(source: &Entry, target: &Directory) -> io::Result<()> {
    for found in target.listing()? {
        let (name, _) = found?;
        let hash = name.as_bytes().strip_prefix(TEMPORARY_PREFIX.as_bytes());
        let is_temporary = hash.is_some_and(|hash| hash.len() == 32 && hash.iter().all(u8::is_ascii_hexdigit));
        if is_temporary && fs::symlink_metadata(source.source.join(&name)).is_err() {
            fs::remove_file(target.at(&name))?;
        }
    }
    Ok(())
}
