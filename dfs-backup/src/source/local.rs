//! A directory of this machine, for an import.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;

use async_trait::async_trait;
use dfs_common::ValidName;
use dfs_common::access::ACCESS_ATTRIBUTE;
use rustix::fs::OFlags;

use crate::copy::{Content, Inode, Listing, Original};
use crate::error::{Error, Result};
pub use crate::local::Holes;
use crate::local::{self, LocalContent, NameReader, XattrFilter};

/// A mount answers for these, but does not list them.
const UNLISTED: [&str; 5] = [
    "user.dfs.read_level",
    "user.dfs.write_level",
    "user.dfs.conflict",
    "user.dfs.trash",
    ACCESS_ATTRIBUTE,
];

#[derive(Debug)]
pub struct LocalSource {
    pub holes: Holes,
    pub excluded: XattrFilter,
    /// It is on a mount of dfs, and has policies and access lists.
    pub is_on_mount: bool,
    /// The device and inode of the target, through each mount of its cluster.
    pub target: Vec<(u64, u64)>,
}

impl LocalSource {
    pub fn open(self, path: &std::path::Path) -> io::Result<Arc<dyn Original>> {
        Ok(Arc::new(Entry {
            source: Arc::new(self),
            directory: Arc::new(File::open(path)?),
            name: None,
        }))
    }
}

struct Entry {
    source: Arc<LocalSource>,
    directory: Arc<File>,
    /// `None`: the directory itself.
    name: Option<ValidName>,
}

fn unreadable(error: impl Into<io::Error>) -> Error {
    Error::Source(error.into())
}

impl Entry {
    fn name(&self) -> &[u8] {
        self.name.as_ref().map_or(b".", ValidName::as_bytes)
    }
}

#[async_trait]
impl Original for Entry {
    async fn describe(&self) -> Result<Inode> {
        let held = local::open(&self.directory, self.name(), OFlags::PATH).map_err(unreadable)?;
        let metadata = held.metadata().map_err(unreadable)?;
        if self.source.target.contains(&(metadata.dev(), metadata.ino())) {
            return Err(Error::Unrestorable("is the target itself".to_owned()));
        }
        let mut inode =
            local::describe(&metadata, &local::path_in(&self.directory, self.name())).map_err(unreadable)?;
        if inode.mtime.to_parts().0 != metadata.mtime() {
            let problem = "its modification time is not within the years 1678 to 2261; change it with touch";
            return Err(Error::Unrestorable(problem.to_owned()));
        }
        let path = local::path_of(&held);
        let mut names = local::xattr_names(&path).map_err(unreadable)?;
        if self.source.is_on_mount && (inode.is_file() || inode.is_directory()) {
            names.extend(UNLISTED.map(Vec::from));
        }
        let names = names.into_iter().filter(|name| !self.source.excluded.has(name));
        inode.xattrs = local::xattrs(&path, names).map_err(unreadable)?;
        Ok(inode)
    }

    async fn content(&self) -> Result<Box<dyn Content>> {
        let file = local::open_to_read(&self.directory, self.name(), OFlags::RDONLY).map_err(unreadable)?;
        Ok(Box::new(LocalContent::new(file, self.source.holes, Error::Source)?))
    }

    async fn list(&self) -> Result<Box<dyn Listing>> {
        let directory = local::open(&self.directory, self.name(), OFlags::PATH | OFlags::DIRECTORY);
        let directory = directory.map_err(unreadable)?;
        Ok(Box::new(Entries {
            source: Arc::clone(&self.source),
            reader: Some(NameReader::open(&directory).map_err(unreadable)?.into()),
            directory: Arc::new(directory),
        }))
    }
}

struct Entries {
    source: Arc<LocalSource>,
    directory: Arc<File>,
    /// `None` after the end or an error.
    reader: Option<parking_lot::Mutex<NameReader>>,
}

#[async_trait]
impl Listing for Entries {
    async fn names(&mut self, each: &mut (dyn for<'a> FnMut(&'a ValidName) + Send)) -> Result<()> {
        let mut reader = NameReader::open(&self.directory).map_err(unreadable)?;
        while let page = reader.page().map_err(unreadable)?
            && !page.is_empty()
        {
            page.iter().for_each(&mut *each);
        }
        Ok(())
    }

    async fn next(&mut self) -> Result<Option<Vec<(ValidName, Arc<dyn Original>)>>> {
        let Some(mut reader) = self.reader.take() else {
            return Ok(None);
        };
        let names = reader.get_mut().page().map_err(unreadable)?;
        self.reader = (!names.is_empty()).then_some(reader);
        let entry = |name: ValidName| {
            let entry = Entry {
                source: Arc::clone(&self.source),
                directory: Arc::clone(&self.directory),
                name: Some(name.clone()),
            };
            (name, Arc::new(entry) as _)
        };
        Ok(Some(names.into_iter().map(entry).collect()))
    }
}
