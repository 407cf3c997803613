//! Keeps a server from writing to the root disk in the place of one that is not mounted.

use std::path::{Path, PathBuf};

use dfs_command::{Failure, Outcome, files};
use dfs_common::config::NodeSection;

/// Makes the data directory of a server, unless its disk is missing.
pub(crate) fn prepare(node: &NodeSection) -> Outcome<()> {
    if node.data_must_exist && node.data.try_exists().is_ok_and(|exists| !exists) {
        return Err(Failure::new(format!(
            "{} is missing, so the disk of {} is not mounted, and nothing is written in its place; mount it, and \
             run: dfs machine start. For a new disk, create that directory on it",
            node.data.display(),
            node.name
        )));
    }
    if files::is_empty(&node.data).unwrap_or(true) {
        check_mounted(&node.data)?;
    }
    Ok(files::make_private_directory(&node.data)?)
}

/// Refuses a path on a file system that fstab lists and that is not mounted.
pub fn check_mounted(path: &Path) -> Outcome<()> {
    let table = dfs_crypto::file::read_text(Path::new("/etc/fstab"), files::TEXT_MAX_BYTES).unwrap_or_default();
    let is_missing = |point: &PathBuf| {
        let point = point.canonicalize().unwrap_or_else(|_| point.clone());
        dfs_fuse::mounts::mounted_on(&point).is_ok_and(|entry| entry.is_none())
    };
    match mount_points_above(&table, path).find(is_missing) {
        Some(point) => Err(Failure::new(format!(
            "{} is in /etc/fstab but not mounted, and nothing is written in its place; mount it",
            point.display()
        ))),
        None => Ok(()),
    }
}

fn mount_points_above<'a>(fstab: &'a str, path: &'a Path) -> impl Iterator<Item = PathBuf> + 'a {
    let entries = fstab.lines().filter(|line| !line.trim_start().starts_with('#'));
    let points = entries.filter_map(|line| Some(PathBuf::from(line.split_whitespace().nth(1)?.replace("\\040", " "))));
    points.filter(move |point| point.parent().is_some() && path.starts_with(point))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fstab_names_the_disk_of_a_path() {
        let fstab =
            "UUID=1 / ext4 rw\n# /dev/b /srv ext4\n/dev/c\t/srv/disk\\0401/ xfs nofail\n/dev/d /srv/disk xfs\n\n";
        let found: Vec<_> = mount_points_above(fstab, Path::new("/srv/disk 1/storage-1")).collect();
        assert_eq!(found, [Path::new("/srv/disk 1")]);
    }
}
