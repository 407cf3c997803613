//! A simulated hard disk that counts seeks and bytes. It stores no zeros, so it can be as large as
//! a real one. It has no faults and no cache: [`SimDisk`](super::SimDisk) is for crashes.
//!
//! A seek is counted for each access that does not continue the one before, for the inode of each
//! file that is opened, for each sync, and for each block of the directory that is listed.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::interface::{Disk, DiskFile, Pieces};

const SEEKS_A_SECOND: f64 = 150.0;
/// Between the outer and the inner tracks of a disk of 16 TB.
const BYTES_A_SECOND: f64 = 200e6;
/// Names of segments in a block of an ext4 directory, which is about two thirds full.
const NAMES_A_BLOCK: usize = 112;
const PAGE_BYTES: usize = 512;

/// What a [`HardDisk`] has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskWork {
    pub seeks: u64,
    pub read_bytes: u64,
    /// Written in place.
    pub written_bytes: u64,
    /// Written as whole files.
    pub replaced_bytes: u64,
}

impl DiskWork {
    /// How long it takes a real disk.
    pub fn time(&self) -> Duration {
        let bytes = self.read_bytes + self.written_bytes + self.replaced_bytes;
        Duration::from_secs_f64(self.seeks as f64 / SEEKS_A_SECOND + bytes as f64 / BYTES_A_SECOND)
    }
}

#[derive(Default)]
struct Contents {
    size_bytes: usize,
    /// The pages that are not all zeros, by their numbers.
    pages: BTreeMap<usize, Box<[u8; PAGE_BYTES]>>,
}

impl Contents {
    fn write(&mut self, mut at: usize, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let (number, from) = (at / PAGE_BYTES, at % PAGE_BYTES);
            let (part, rest) = bytes.split_at(bytes.len().min(PAGE_BYTES - from));
            if part != &[0; PAGE_BYTES][..part.len()] || self.pages.contains_key(&number) {
                let page = self.pages.entry(number).or_insert_with(|| Box::new([0; PAGE_BYTES]));
                page[from..from + part.len()].copy_from_slice(part);
            }
            (at, bytes) = (at + part.len(), rest);
        }
    }

    fn read(&self, at: usize, into: &mut [u8]) {
        let end = at + into.len();
        into.fill(0);
        for (number, page) in self.pages.range(at / PAGE_BYTES..end.div_ceil(PAGE_BYTES)) {
            let start = number * PAGE_BYTES;
            let (from, to) = (start.max(at), (start + PAGE_BYTES).min(end));
            into[from - at..to - at].copy_from_slice(&page[from - start..to - start]);
        }
    }
}

#[derive(Default)]
struct Inner {
    files: HashMap<Arc<str>, Contents>,
    /// Where the last access has ended.
    head: Option<(Arc<str>, usize)>,
    work: DiskWork,
}

impl Inner {
    fn seek_elsewhere(&mut self, seeks: u64) {
        self.work.seeks += seeks;
        self.head = None;
    }
}

/// Cheap to clone; clones are the same disk.
#[derive(Clone, Default)]
pub struct HardDisk(Arc<Mutex<Inner>>);

impl std::fmt::Debug for HardDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HardDisk").finish_non_exhaustive()
    }
}

impl HardDisk {
    /// Returns the work since the last call.
    pub fn take_work(&self) -> DiskWork {
        std::mem::take(&mut self.0.lock().work)
    }
}

impl Disk for HardDisk {
    fn create(&self, name: &str, size_bytes: u64) -> io::Result<Arc<dyn DiskFile>> {
        let contents = Contents {
            size_bytes: size_bytes as usize,
            pages: BTreeMap::new(),
        };
        self.0.lock().files.insert(name.into(), contents);
        self.sync_directory()?;
        self.open(name)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.open_later(name);
        file.size_bytes().map(|_| file)
    }

    fn open_later(&self, name: &str) -> Arc<dyn DiskFile> {
        Arc::new(File {
            disk: self.clone(),
            name: name.into(),
            is_open: AtomicBool::new(false),
        })
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut inner = self.0.lock();
        let names: Vec<_> = inner.files.keys().map(ToString::to_string).collect();
        inner.seek_elsewhere(names.len().div_ceil(NAMES_A_BLOCK) as u64);
        Ok(names)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.lock().files.remove(name).ok_or(io::ErrorKind::NotFound)?;
        self.sync_directory()
    }

    fn replace_from(&self, name: &str, pieces: Pieces<'_, '_>) -> io::Result<()> {
        let mut contents = Contents::default();
        for piece in pieces {
            let piece = piece?;
            contents.write(contents.size_bytes, &piece);
            contents.size_bytes += piece.len();
        }
        let mut inner = self.0.lock();
        inner.work.replaced_bytes += contents.size_bytes as u64;
        // The data, its sync, and that of the directory.
        inner.seek_elsewhere(3);
        inner.files.insert(name.into(), contents);
        Ok(())
    }

    fn leave(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.replace(name, &[bytes])
    }

    fn read_file(&self, name: &str) -> io::Result<Vec<u8>> {
        let file = self.open(name)?;
        file.read_vec(0, file.size_bytes()? as usize)
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.0.lock().seek_elsewhere(1);
        Ok(())
    }
}

struct File {
    disk: HardDisk,
    name: Arc<str>,
    is_open: AtomicBool,
}

impl File {
    /// Moves the head over these bytes, and calls `access`.
    fn at<T>(
        &self,
        offset: u64,
        length: usize,
        access: impl FnOnce(&mut Contents, &mut DiskWork) -> T,
    ) -> io::Result<T> {
        let inner = &mut *self.disk.0.lock();
        if !self.is_open.swap(true, Ordering::Relaxed) {
            inner.seek_elsewhere(1);
        }
        let contents = inner.files.get_mut(&self.name).ok_or(io::ErrorKind::NotFound)?;
        let (start, end) = (offset as usize, offset as usize + length);
        if end > contents.size_bytes {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if length > 0 {
            let before = inner.head.replace((Arc::clone(&self.name), end));
            inner.work.seeks += u64::from(before.is_none_or(|(name, at)| name != self.name || at != start));
        }
        Ok(access(contents, &mut inner.work))
    }
}

impl DiskFile for File {
    fn write_at(&self, offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        let bytes = parts.concat();
        self.at(offset, bytes.len(), |contents, work| {
            work.written_bytes += bytes.len() as u64;
            contents.write(offset as usize, &bytes);
        })
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.at(offset, into.len(), |contents, work| {
            work.read_bytes += into.len() as u64;
            contents.read(offset as usize, into);
        })
    }

    fn size_bytes(&self) -> io::Result<u64> {
        self.at(0, 0, |contents, _| contents.size_bytes as u64)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.sync_directory()
    }
}
