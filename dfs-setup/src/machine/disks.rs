//! Finds the stores of this machine's nodes on disks that have come back at other mount points.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use dfs_command::{Outcome, config, files, output};

use super::home::Home;

/// A look at a network file system may hang.
const LOCAL: [&str; 9] = [
    "ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "bcachefs", "tmpfs",
];

/// Whether a path can go into a configuration and into a unit of systemd.
pub(crate) fn is_plain(path: &Path) -> bool {
    let is_special = |c: char| c.is_control() || ":\"\\".contains(c);
    path.to_str().is_some_and(|text| !text.contains(is_special))
}

pub(crate) fn follow_mount_points(home: &Home) -> Outcome<()> {
    let mut nodes = home.servers()?;
    nodes.retain(|(_, node)| node.data_must_exist);
    let mounted = dfs_fuse::mounts::mounted().unwrap_or_default().into_iter();
    let local = mounted.filter(|it| !it.is_read_only && LOCAL.contains(&it.file_system.as_str()));
    let known = nodes
        .iter()
        .filter_map(|(_, node)| Some(node.data.parent()?.to_owned()));
    let disks: BTreeSet<PathBuf> = local.map(|it| it.mount_point).chain(known).collect();
    for (name, node) in nodes.iter().filter(|(_, node)| !node.data.exists()) {
        let (file, account) = (home.file_of(*name), home.of(*name).metadata()?.uid());
        let own = Some((config::read(&file)?.config.cluster_id()?.to_string(), *name));
        let stores = disks.iter().map(|disk| disk.join(name.to_string())).filter_map(|path| {
            // Anybody could make such a directory in /tmp.
            let found = path
                .symlink_metadata()
                .ok()
                .filter(|it| it.is_dir() && it.uid() == account)?;
            (is_plain(&path) && dfs_disk::directory::owner(&path) == own)
                .then(|| ((found.dev(), found.ino()), path.display().to_string()))
        });
        match &stores.collect::<BTreeMap<_, _>>().into_values().collect::<Vec<_>>()[..] {
            [] => {}
            [store] => {
                let mut text: toml_edit::DocumentMut = files::read_text(&file)?.parse().map_err(anyhow::Error::new)?;
                text["node"]["data"] = toml_edit::value(store);
                files::replace(&file, &text.to_string())?;
                output::complain(&format!(
                    "the store of {name} has moved from {} to {store}",
                    node.data.display()
                ));
            }
            several => output::complain(&format!(
                "{} are all stores of {name}; set data in {} to the latest",
                several.join(" and "),
                file.display()
            )),
        }
    }
    Ok(())
}
