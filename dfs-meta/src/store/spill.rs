//! Sealed pages of rows in a temporary file.
//!
//! The file loses its name at once, so its space returns however the process ends.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use dfs_common::DiskCall;
use dfs_consensus::room::Room;
use dfs_consensus::{MachineError, Seal, very_patiently};
use dfs_namespace::store::{Batch, Key, Spill, StoreError, Value};

use super::writes::{self, Writes};

/// The log shares the disk, and its syncs must not wait behind more than this.
const UNSYNCED_MAX_BYTES: u64 = 4 << 20;

/// Binds a page to its number. No row has a key that begins like this.
fn associated(number: usize) -> Vec<u8> {
    [&b"\xffspill"[..], &(number as u64).to_le_bytes()].concat()
}

fn create_unnamed(path: &Path) -> std::io::Result<File> {
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(true);
    let file = very_patiently(DiskCall::Name, || options.open(path))?;
    std::fs::remove_file(path)?;
    Ok(file)
}

#[derive(derive_more::Debug)]
pub(super) struct SpillFile<'a> {
    path: PathBuf,
    #[debug(skip)]
    sealer: &'a dyn Seal,
    /// `None` before the first page. Most exports have none.
    file: Option<File>,
    /// Offset and length of each page.
    pages: Vec<(u64, usize)>,
}

impl<'a> SpillFile<'a> {
    pub(super) fn new(directory: &Path, sealer: &'a dyn Seal) -> Self {
        Self {
            path: directory.join("spill"),
            sealer,
            file: None,
            pages: Vec::new(),
        }
    }

    fn write(&mut self, page: &Batch) -> Result<(), MachineError> {
        let mut rows = Writes::with_capacity(page.bytes());
        for (key, value) in page.iter() {
            rows.push(key, value);
        }
        let sealed = self.sealer.seal(&associated(self.pages.len()), rows.as_bytes())?;
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(create_unnamed(&self.path)?),
        };
        let offset = self.pages.last().map_or(0, |&(offset, length)| offset + length as u64);
        very_patiently(DiskCall::Write, || file.write_all_at(&sealed, offset))?;
        if offset % UNSYNCED_MAX_BYTES + sealed.len() as u64 >= UNSYNCED_MAX_BYTES {
            file.sync_data()?;
        }
        self.pages.push((offset, sealed.len()));
        Ok(())
    }

    fn read(&self, number: usize) -> Result<Batch, MachineError> {
        let found = self.file.as_ref().zip(self.pages.get(number));
        let (file, &(offset, length)) = found.ok_or("a page was never written")?;
        let mut sealed = vec![0; length];
        file.read_exact_at(&mut sealed, offset)?;
        let plain = self.sealer.open(&associated(number), &sealed)?;
        let rows = writes::decode(&plain);
        Ok(rows
            .map(|(key, value)| (Key::new(key), value.map(|value| Value::from(value.to_vec()))))
            .collect())
    }
}

impl Spill for SpillFile<'_> {
    fn push(&mut self, page: Batch) -> Result<(), StoreError> {
        self.write(&page).map_err(StoreError::Spill)
    }

    fn take(&mut self, number: usize) -> Result<Batch, StoreError> {
        self.read(number).map_err(StoreError::Spill)
    }
}

/// Refuses pages before they take the last room of the disk, since sled cannot survive a failed
/// write.
#[derive(derive_more::Debug)]
pub(super) struct WithinRoom<'a>(pub(super) Box<dyn Spill + 'a>, #[debug(skip)] pub(super) &'a Room);

impl Spill for WithinRoom<'_> {
    fn push(&mut self, page: Batch) -> Result<(), StoreError> {
        let room = self.1.check(page.bytes() as u64);
        room.map_err(|error| StoreError::Spill(error.into()))?;
        self.0.push(page)
    }

    fn take(&mut self, number: usize) -> Result<Batch, StoreError> {
        self.0.take(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::state_tests::TestSealer;

    #[test]
    fn pages_come_back_in_any_order_from_a_file_without_name_or_plaintext() {
        let directory = tempfile::tempdir().unwrap();
        let page = |number: usize| {
            let mut page = Batch::default();
            page.put(format!("secret key {number}"), b"secret value".repeat(number));
            page.delete("absent");
            page
        };
        let mut spill = SpillFile::new(directory.path(), &TestSealer);
        for number in 0..4 {
            spill.push(page(number)).unwrap();
        }
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 0);
        for number in [2, 0, 3] {
            assert_eq!(spill.take(number).unwrap(), page(number));
        }

        let file = spill.file.as_ref().unwrap();
        let mut bytes = vec![0; file.metadata().unwrap().len() as usize];
        file.read_exact_at(&mut bytes, 0).unwrap();
        assert!(!bytes.windows(6).any(|window| window == b"secret"));
        let at = spill.pages[1].0;
        file.write_all_at(&[!bytes[at as usize]], at).unwrap();
        assert!(matches!(spill.take(1), Err(StoreError::Spill(_))));
    }
}
