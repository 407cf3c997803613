//! Small files, written completely or not at all.

use std::fs::{self, Metadata};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use dfs_common::policy::SYNC_ATTRIBUTE;
use rustix::fs::lgetxattr;
use rustix::io::Errno;

use crate::failure::{Failure, Outcome};

pub use dfs_client::config_file::expand;

/// The configuration in the directory of a cluster. It is written last, so a directory that has it
/// is complete.
pub const CLUSTER_FILE: &str = "cluster.toml";

/// The configuration in the directory of a server. It is written last too.
pub const NODE_FILE: &str = "node.toml";

/// The file among a user's credentials that has the user's name.
pub const USER_FILE: &str = "user";

/// No configuration, token or result is longer.
pub const TEXT_MAX_BYTES: u64 = 1 << 20;

/// Replaces `path` atomically. It keeps its owner and mode.
pub fn replace(path: &Path, content: &str) -> anyhow::Result<()> {
    dfs_crypto::file::replace(path, content.as_bytes()).with_context(|| format!("cannot write {}", path.display()))
}

pub fn make_directory(path: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(path).with_context(|| format!("cannot create {}", path.display()))
}

/// Creates a directory and those above it, so that every user can pass through. The umask of this
/// program would allow nobody.
pub fn make_public_directories(path: &Path) -> anyhow::Result<()> {
    // The last ancestor of a relative path is empty.
    let is_missing = |above: &&Path| !above.exists() && *above != Path::new("");
    let missing: Vec<_> = path.ancestors().take_while(is_missing).collect();
    for directory in missing.iter().rev() {
        fs::create_dir(directory)
            .and_then(|()| fs::set_permissions(directory, fs::Permissions::from_mode(0o755)))
            // A mount reports it late, and the caller may name it to the cluster at once.
            .and_then(|()| fs::File::open(directory)?.sync_all())
            .with_context(|| format!("cannot create {}", directory.display()))?;
    }
    Ok(())
}

/// Creates a server's data directory, or takes over an existing one. No other user of the machine
/// may read it.
///
/// # Errors
/// Also if the directory belongs to another user, who could change its contents.
pub fn make_private_directory(path: &Path) -> anyhow::Result<()> {
    make_directory(path)?;
    let named = || format!("data directory {}", path.display());
    let found = fs::metadata(path).with_context(named)?;
    check_owner(path, &found)?;
    let mode = found.mode() & 0o7777;
    if mode & 0o077 != 0 {
        tracing::warn!("{} was open to others (mode {mode:o}); it is 700 now", named());
        fs::set_permissions(path, fs::Permissions::from_mode(0o700)).with_context(named)?;
    }
    Ok(())
}

/// Refuses a data directory of another user, who could change its contents.
pub fn check_owner(path: &Path, found: &Metadata) -> anyhow::Result<()> {
    let (owner, me) = (found.uid(), rustix::process::geteuid().as_raw());
    if owner == me {
        return Ok(());
    }
    Err(anyhow!(
        "data directory {} belongs to user {owner}, and this process runs as user {me}; change its owner, or choose another directory",
        path.display()
    ))
}

/// A directory of the user according to the XDG rules: `$VARIABLE/dfs/dev`, or else
/// `~/FALLBACK/dfs/dev`.
pub(crate) fn user_path(variable: &str, fallback: &str) -> PathBuf {
    let absolute = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let base = absolute(variable).or_else(|| absolute("HOME").map(|home| home.join(fallback)));
    base.unwrap_or_else(|| PathBuf::from("/var/lib"))
        .join("dfs")
        .join("dev")
}

/// Where the logs of this user's mounts are.
pub fn state_directory() -> PathBuf {
    user_path("XDG_STATE_HOME", ".local/state").with_file_name("")
}

/// Where `dfs login` keeps its files.
pub fn login_directory() -> PathBuf {
    user_path("XDG_CONFIG_HOME", ".config").with_file_name("")
}

/// The paths in a directory, as far as it can be read.
pub fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let readable = fs::read_dir(directory).into_iter().flatten().flatten();
    readable.map(|entry| entry.path())
}

/// Whether a directory is empty, apart from what a new file system contains.
pub fn is_empty(directory: &Path) -> std::io::Result<bool> {
    for entry in fs::read_dir(directory)? {
        if entry?.file_name() != "lost+found" {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The text in a file, without space around it. `-` is standard input.
pub fn read_text(path: &Path) -> anyhow::Result<String> {
    let text = if path == Path::new("-") {
        dfs_crypto::file::text_from(std::io::stdin(), TEXT_MAX_BYTES)
    } else {
        dfs_crypto::file::read_text(path, TEXT_MAX_BYTES)
    };
    let text = text.with_context(|| path.display().to_string())?;
    Ok(text.trim().to_owned())
}

/// The first line of standard input, without its end. `None`: there is none.
pub fn read_line() -> anyhow::Result<Option<String>> {
    use std::io::{BufRead, Read};
    let mut bytes = zeroize::Zeroizing::new(Vec::new());
    std::io::stdin()
        .lock()
        .take(TEXT_MAX_BYTES + 1)
        .read_until(b'\n', &mut bytes)?;
    let text = dfs_crypto::file::text_from(&bytes[..], TEXT_MAX_BYTES).context("standard input")?;
    Ok(text.lines().next().map(str::to_owned))
}

/// Creates a directory for keys, which only its owner can access.
pub fn make_private(path: &Path) -> anyhow::Result<()> {
    // Somebody may have opened one that is in use to the group of a service.
    if is_empty(path).is_ok_and(|empty| !empty) {
        return Ok(());
    }
    make_directory(path)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o700))
        .with_context(|| format!("cannot make {} private", path.display()))
}

pub fn make_durable(mount_point: &Path) -> Outcome<()> {
    match lgetxattr(mount_point, SYNC_ATTRIBUTE, &mut [0; 64][..]) {
        Ok(_) => Ok(()),
        Err(Errno::NODATA) => Err(Failure::new(format!(
            "{}: this mount runs an earlier version of dfs, which has no such command; mount it again with this version",
            mount_point.display()
        ))),
        Err(error) => Err(Failure::new(format!(
            "{}: not everything is durable: {error}; the mount's log names the files, and fsync fails on them",
            mount_point.display()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_file_is_whole() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("a.toml");
        replace(&path, "one").unwrap();
        replace(&path, "two").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "two");
        assert_eq!(fs::read_dir(scratch.path()).unwrap().count(), 1);
        assert!(replace(&scratch.path().join("no/where"), "x").is_err());
        assert!(!is_empty(scratch.path()).unwrap());
        fs::remove_file(&path).unwrap();
        fs::create_dir(scratch.path().join("lost+found")).unwrap();
        assert!(is_empty(scratch.path()).unwrap());
    }

    #[test]
    fn a_planted_symlink_is_not_followed() {
        let scratch = tempfile::tempdir().unwrap();
        let (path, victim) = (scratch.path().join("a.toml"), scratch.path().join("victim"));
        fs::write(&victim, "precious").unwrap();
        std::os::unix::fs::symlink(&victim, path.with_extension("new")).unwrap();
        replace(&path, "one").unwrap();
        assert_eq!(fs::read_to_string(&victim).unwrap(), "precious");
        assert_eq!(fs::read_to_string(&path).unwrap(), "one");
    }
}
