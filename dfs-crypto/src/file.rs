//! Files that people keep: they are read up to a size limit, and replaced atomically.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;
use std::time::Duration;

use dfs_common::units::readable_size;
use rustix::fs::{XattrFlags, fsetxattr, getxattr};
use zeroize::Zeroizing;

use crate::error::{CryptoError, Result};

/// No key, certificate, token or PIN is longer.
pub const SECRET_MAX_BYTES: u64 = 64 << 10;

/// Each replacement has a file of its own, so that none can publish half of another.
const TEMPORARY: &str = ".dfs-new-";
const ABANDONED: Duration = Duration::from_hours(1);

const ACCESS_ACL: &str = "system.posix_acl_access";

/// Reads a text as editors save it: UTF-8 or UTF-16 with a byte order mark, or else UTF-8. Its
/// lines end in `\n` afterwards.
///
/// # Errors
/// Also if it is longer than `max_bytes`.
pub fn text_from(source: impl Read, max_bytes: u64) -> io::Result<Zeroizing<String>> {
    // A vector that grows would leave copies of a secret in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(max_bytes.min(SECRET_MAX_BYTES) as usize + 1));
    source.take(max_bytes + 1).read_to_end(&mut bytes)?;
    check_size(bytes.len() as u64, max_bytes)?;
    let wide = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        let units = rest.as_chunks().0.iter().map(|&pair| unit(pair));
        char::decode_utf16(units)
            .collect::<std::result::Result<String, _>>()
            .ok()
    };
    let text = match &bytes[..] {
        [0xff, 0xfe, rest @ ..] => wide(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => wide(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => str::from_utf8(rest).ok().map(str::to_owned),
    };
    let text =
        Zeroizing::new(text.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "it is not text in UTF-8"))?);
    Ok(if text.contains("\r\n") {
        Zeroizing::new(text.replace("\r\n", "\n"))
    } else {
        text
    })
}

/// [`text_from`] a file. One that is too long is refused unread.
pub fn read_text(path: &Path, max_bytes: u64) -> io::Result<Zeroizing<String>> {
    text_from(open(path, max_bytes)?, max_bytes)
}

/// # Errors
/// Also if the file is longer than `max_bytes`. A pipe has no length, so the caller must still
/// limit what it reads.
pub fn open(path: &Path, max_bytes: u64) -> io::Result<File> {
    let file = File::open(path)?;
    check_size(file.metadata()?.len(), max_bytes)?;
    Ok(file)
}

fn check_size(bytes: u64, max_bytes: u64) -> io::Result<()> {
    if bytes <= max_bytes {
        return Ok(());
    }
    let why = format!(
        "it is larger than {}, the limit for such a file",
        readable_size(max_bytes)
    );
    Err(io::Error::new(io::ErrorKind::FileTooLarge, why))
}

/// Writes a temporary file, syncs it, renames it, and syncs the directory. It gets the owner, mode
/// and ACL of the file that it replaces. A new one is readable only by its owner.
///
/// # Errors
/// Also if this user cannot give it that owner. The old file stays then.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = directory.unwrap_or(Path::new("."));
    remove_leftovers(directory);
    let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
    let temporary = directory.join(format!("{TEMPORARY}{random:016x}"));
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&temporary)?;
    let written = copy_access(path, &file)
        .and_then(|()| file.write_all(bytes))
        .and_then(|()| file.sync_all())
        .and_then(|()| fs::rename(&temporary, path));
    written.inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    File::open(directory)?.sync_all()
}

/// What a killed process has left may contain a key.
fn remove_leftovers(directory: &Path) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
        if entry.file_name().to_string_lossy().starts_with(TEMPORARY) && age() > Some(ABANDONED) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Gives `to` the owner, mode and ACL of the file at `from`, if there is one.
pub fn copy_access(from: &Path, to: &File) -> io::Result<()> {
    let Some(old) = fs::metadata(from).ok().filter(fs::Metadata::is_file) else {
        return Ok(());
    };
    let new = to.metadata()?;
    if (old.uid(), old.gid()) != (new.uid(), new.gid()) {
        let given = fchown(to, Some(old.uid()), Some(old.gid()));
        // A group without permissions of its own loses nothing.
        let has_group_rights = (old.mode() >> 3) & 7 != old.mode() & 7;
        if let Err(error) = given
            && (old.uid() != new.uid() || has_group_rights)
        {
            let why = format!(
                "it belongs to {}:{}, and only that user or root can replace it",
                old.uid(),
                old.gid()
            );
            return Err(io::Error::new(error.kind(), why));
        }
    }
    to.set_permissions(old.permissions())?;
    let mut acl = vec![0; 1 << 16];
    match getxattr(from, ACCESS_ACL, &mut acl[..]) {
        Ok(length) => Ok(fsetxattr(to, ACCESS_ACL, &acl[..length], XattrFlags::empty())?),
        Err(_) => Ok(()),
    }
}

pub(crate) fn at(path: &Path) -> impl FnOnce(io::Error) -> CryptoError {
    |source| CryptoError::File {
        path: path.to_path_buf(),
        source,
    }
}

pub(crate) fn read_secret(path: &Path) -> Result<Zeroizing<String>> {
    read_text(path, SECRET_MAX_BYTES).map_err(at(path))
}

pub(crate) fn save_secret(path: &Path, bytes: &[u8]) -> Result<()> {
    replace(path, bytes).map_err(at(path))
}

/// Keeps other processes from changing the files in a directory, until the result is dropped.
pub(crate) fn lock(directory: &Path) -> Result<File> {
    let locked = File::open(directory).and_then(|file| file.lock().map(|()| file));
    locked.map_err(at(directory))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn texts_are_read_as_editors_save_them() {
        let wide: Vec<u8> = "\u{feff}ä\r\nb\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in ["ä\nb\n".as_bytes(), "\u{feff}ä\r\nb\r\n".as_bytes(), &wide] {
            assert_eq!(*text_from(saved, 20).unwrap(), "ä\nb\n");
        }
        assert_eq!(
            text_from(&b"\xe4"[..], 20).unwrap_err().kind(),
            io::ErrorKind::InvalidData
        );
        assert_eq!(
            text_from(io::repeat(b'a'), 20).unwrap_err().kind(),
            io::ErrorKind::FileTooLarge
        );
    }

    #[test]
    fn a_replaced_file_keeps_its_mode_and_a_new_one_is_private() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cert.pem");
        let mode = || fs::metadata(&path).unwrap().mode() & 0o777;
        replace(&path, b"1").unwrap();
        assert_eq!(mode(), 0o600);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        replace(&path, b"2").unwrap();
        assert_eq!((mode(), fs::read(&path).unwrap()), (0o640, b"2".to_vec()));
    }

    #[test]
    fn replacements_at_the_same_time_all_succeed_whole() {
        let directory = tempfile::tempdir().unwrap();
        let path = &directory.path().join("file");
        std::thread::scope(|scope| {
            for byte in 0..4 {
                scope.spawn(move || {
                    for _ in 0..20 {
                        replace(path, &[byte; 100]).unwrap();
                        assert_eq!(fs::read(path).unwrap().len(), 100);
                    }
                });
            }
        });
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}
