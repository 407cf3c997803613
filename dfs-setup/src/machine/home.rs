//! The files of a machine. They are laid out like the directory of `dfs init`, with only this
//! machine's servers under `nodes`. In `/etc/dfs`, that is a link to `/var/lib/dfs`.

use std::fs::{self, File};
use std::os::unix::fs::{lchown, symlink};
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_command::config::{self, SYSTEM_DIRECTORY};
use dfs_command::{Failure, Outcome, files};
use dfs_common::NodeName;
use dfs_common::config::NodeSection;
use itertools::Itertools;
use nix::unistd::User;

const SYSTEM_SERVERS: &str = "/var/lib/dfs";

/// What the package brings.
const UNITS: [&str; 2] = [
    "/lib/systemd/system/dfs@.service",
    "/usr/lib/systemd/system/dfs@.service",
];
const ACCOUNT: &str = "dfs";

#[derive(Debug)]
pub struct Home {
    pub directory: PathBuf,
    pub servers: PathBuf,
    /// The account of the servers. `None`: they are not those of the package, and run as this user.
    pub account: Option<User>,
    /// Keeps two commands from setting up the machine at once.
    _lock: File,
}

impl Home {
    /// Creates the directories if they are missing.
    pub fn create(named: Option<&Path>) -> Outcome<Self> {
        if named.is_none() && !rustix::process::geteuid().is_root() {
            return Err(Failure::usage(format!(
                "only root can use {SYSTEM_DIRECTORY}; run this with sudo, or name a directory"
            )));
        }
        let directory = std::path::absolute(named.unwrap_or(Path::new(SYSTEM_DIRECTORY)))?;
        let (nodes, is_system) = (directory.join("nodes"), directory == Path::new(SYSTEM_DIRECTORY));
        let servers = if is_system {
            SYSTEM_SERVERS.into()
        } else {
            nodes.clone()
        };
        dfs_daemon::server::disks::check_mounted(&servers)?;
        files::make_public_directories(&directory)?;
        files::make_public_directories(&servers)?;
        if !nodes.exists() {
            symlink(&servers, &nodes).with_context(|| format!("cannot create {}", nodes.display()))?;
        }
        let lock = File::open(&directory)?;
        let busy = |_| Failure::new(format!("another command is at work in {}", directory.display()));
        dfs_command::system::lock::take(&lock).map_err(busy)?;
        let is_packaged = is_system && UNITS.iter().any(|unit| Path::new(unit).exists());
        let account = is_packaged.then(|| {
            User::from_name(ACCOUNT)
                .ok()
                .flatten()
                .context("the package's account dfs is missing")
        });
        Ok(Self {
            directory,
            servers,
            account: account.transpose()?,
            _lock: lock,
        })
    }

    pub fn existing(named: Option<&Path>) -> Outcome<Self> {
        let directory = named.unwrap_or(Path::new(SYSTEM_DIRECTORY));
        if !directory.join("nodes").exists() {
            return Err(Failure::new(format!(
                "{} has no servers; see: dfs bootstrap --help, dfs join --help",
                directory.display()
            )));
        }
        Self::create(named)
    }

    pub fn of(&self, server: NodeName) -> PathBuf {
        self.servers.join(server.to_string())
    }

    /// Where a recovery prepares the directories of its servers.
    pub(crate) fn staging(&self) -> PathBuf {
        self.servers.join("recovery")
    }

    /// While this exists, a recovery is decided, and old and new servers may be mixed.
    pub(crate) fn staged_record(&self) -> PathBuf {
        self.staging().join("record.json")
    }

    pub(crate) fn file_of(&self, server: NodeName) -> PathBuf {
        self.of(server).join(files::NODE_FILE)
    }

    /// The servers whose directories are complete, each with the absolute path of its data.
    pub fn servers(&self) -> Outcome<Vec<(NodeName, NodeSection)>> {
        let entries = fs::read_dir(&self.servers).with_context(|| format!("cannot read {}", self.servers.display()))?;
        let names = entries.flatten().filter_map(|entry| config::server_in(&entry.path()));
        let complete = names.filter(|&name| self.file_of(name).exists());
        let read = |name| {
            let file = self.file_of(name);
            let mut node = match config::node_as_written(&file) {
                Some(node) => node,
                // This says what is wrong with the file.
                None => config::node_of(&config::read(&file)?)?.clone(),
            };
            node.data = self.of(name).join(node.data);
            Ok((name, node))
        };
        complete.sorted().map(read).collect()
    }

    /// Gives a directory and all in it to the servers' account, unless it has that already. So root
    /// never follows a path that a server could have changed.
    pub fn hand_over(&self, path: &Path) -> anyhow::Result<()> {
        use std::os::unix::fs::MetadataExt;
        let found = fs::symlink_metadata(path).with_context(|| path.display().to_string())?;
        let Some(account) = self.account.as_ref().filter(|it| it.uid.as_raw() != found.uid()) else {
            return Ok(());
        };
        if found.is_dir() {
            for entry in fs::read_dir(path)? {
                self.hand_over(&entry?.path())?;
            }
        }
        lchown(path, Some(account.uid.as_raw()), Some(account.gid.as_raw()))
            .with_context(|| format!("cannot give {} to the account {ACCOUNT}", path.display()))
    }
}
