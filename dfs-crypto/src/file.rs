//! Small secret files. They are read up to a size limit, and replaced atomically.

use std::fs::{self, File, OpenOptions};
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use zeroize::Zeroizing;

use crate::error::{CryptoError, Result};

/// No credential is longer. The limit keeps a wrong path from filling the memory.
const MAX_SIZE_BYTES: u64 = 64 << 10;

pub(crate) fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>> {
    let fail = |source| CryptoError::File {
        path: path.to_path_buf(),
        source,
    };
    // A vector that grows would leave copies of the secret in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_SIZE_BYTES as usize));
    File::open(path)
        .map_err(fail)?
        .take(MAX_SIZE_BYTES)
        .read_to_end(&mut bytes)
        .map_err(fail)?;
    Ok(bytes)
}

/// Keeps other processes from changing the files in a directory, until the result is dropped.
pub(crate) fn lock(directory: &Path) -> Result<File> {
    let locked = File::open(directory).and_then(|file| file.lock().map(|()| file));
    locked.map_err(|source| CryptoError::File {
        path: directory.to_path_buf(),
        source,
    })
}

/// Writes a temporary file, syncs it, renames it, and syncs the directory. Only the owner can read
/// the file.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> Result<()> {
    let fail = |source| CryptoError::File {
        path: path.to_path_buf(),
        source,
    };
    let temporary = path.with_extension("tmp");
    let _ = fs::remove_file(&temporary);
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&temporary)
        .map_err(fail)?;
    file.write_all(bytes).and_then(|()| file.sync_all()).map_err(fail)?;
    fs::rename(&temporary, path).map_err(fail)?;
    let directory = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or_else(|| Path::new("."));
    File::open(directory)
        .and_then(|directory| directory.sync_all())
        .map_err(fail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_of_any_length_is_read_into_one_allocation() {
        let scratch = tempfile::tempdir().unwrap();
        let (path, most) = (scratch.path().join("secret"), MAX_SIZE_BYTES as usize);
        for length in [65, most, most + 1] {
            fs::write(&path, vec![7; length]).unwrap();
            let bytes = read(&path).unwrap();
            assert_eq!((bytes.len(), bytes.capacity()), (length.min(most), most));
        }
    }
}
