//! The default wrapper: a file for each key. They are outside the data directory, so that a backup
//! of that directory does not contain them.

use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use dfs_common::Cause;
use dfs_crypto::{Kek, MasterKey};

#[derive(Clone, Debug)]
pub(crate) struct Directory(pub(super) PathBuf);

impl Directory {
    pub(super) fn wrap(&self, label: &str, master: &MasterKey) -> Result<Vec<u8>, Cause> {
        let path = self.0.join(label);
        if !path.try_exists()? {
            fs::create_dir_all(&self.0)?;
            File::open(self.0.join(".."))?.sync_all()?;
            Kek::generate()?.save(&path)?;
        }
        Ok(Kek::load(&path)?.seal_master(master)?)
    }

    pub(super) fn open(&self, label: &str, wrapped: &[u8]) -> Result<MasterKey, Cause> {
        Ok(Kek::load(&self.0.join(label))?.open_master(wrapped)?)
    }

    pub(super) fn labels(&self) -> Result<Vec<String>, Cause> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        entries
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect()
    }

    pub(super) fn destroy(&self, label: &str) -> Result<(), Cause> {
        Ok(erase(&self.0.join(label))?)
    }
}

/// Overwrites the start of a file before it removes it, which helps on file systems that write in
/// place.
pub(crate) fn erase(path: &Path) -> std::io::Result<()> {
    let mut file = match OpenOptions::new().write(true).open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        file => file?,
    };
    file.write_all(&[0; 128])?;
    file.sync_all()?;
    fs::remove_file(path)?;
    File::open(path.parent().unwrap_or(path))?.sync_all()
}
