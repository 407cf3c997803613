//! Resolves every path argument to what its mount shows there.
//!
//! A mount may begin at any directory: that of its token, or of a bind mount. So a command never
//! walks from the root of the cluster. It asks the mount for the inode at its mount point, its
//! cluster and its token, and may then do no more than that mount allows.

use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;
use std::{fs, io, thread};

use dfs_client::{AdminClient, Client};
use dfs_command::client_options::options_with;
use dfs_command::{ClusterArgs, ClusterFile, Failure, Outcome, config};
use dfs_common::policy::MOUNT_ATTRIBUTE;
use dfs_common::{ClusterId, ErrorCode, InodeId, Permissions};
use dfs_fuse::mounts::{self, FILE_SYSTEM_TYPE, MountEntry};

/// Longer than any token.
const ATTRIBUTE_MAX_BYTES: usize = 64 << 10;

/// A path on a mount of dfs.
#[derive(Clone, Debug)]
pub struct Place {
    /// Absolute, and without symlinks or `..` before its last name.
    pub path: PathBuf,
    pub mount: MountEntry,
}

/// What a command does at a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    Read,
    Change,
    Destroy,
    /// Gives others these permissions.
    Grant(Permissions),
}

/// A connection whose paths begin at a mount point.
#[derive(Debug)]
pub struct Cluster {
    pub client: AdminClient,
    pub loaded: ClusterFile,
    /// The inode at the mount point.
    pub top: InodeId,
    /// The mount's token, if the credentials of this connection are those of its holder.
    pub token: Option<String>,
}

/// What a mount says about a path.
struct MountReport {
    cluster: ClusterId,
    inode: InodeId,
    token: Option<String>,
}

/// Tools read ahead by themselves, and must stay small.
const BUFFER_BYTES: usize = 16 << 20;

/// Begins a path in the cluster on the command line.
pub const CLUSTER_PREFIX: &str = "dfs:";

pub(crate) fn failed(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| {
        if path.starts_with(CLUSTER_PREFIX) {
            Failure::new(format!("{}: this verb needs a path on a mount", path.display()))
        } else {
            Failure {
                cause: is_gone(&error).then_some(ErrorCode::NotFound),
                ..Failure::new(format!("{}: {error}", path.display()))
            }
        }
    }
}

/// Whether somebody has moved or removed what a listing has just shown.
pub fn is_gone(error: &io::Error) -> bool {
    use io::ErrorKind::{NotADirectory, NotFound, StaleNetworkFileHandle};
    matches!(error.kind(), NotFound | NotADirectory | StaleNetworkFileHandle)
}

fn shown(path: &Path) -> Outcome<MountReport> {
    let mut value = vec![0; ATTRIBUTE_MAX_BYTES];
    let length = rustix::fs::lgetxattr(path, MOUNT_ATTRIBUTE, &mut value[..]).map_err(|error| match error {
        rustix::io::Errno::OPNOTSUPP => Failure::new(format!(
            "{}: its mount runs an earlier version of dfs; mount it again",
            path.display()
        )),
        error => failed(path)(error.into()),
    })?;
    let text = String::from_utf8_lossy(&value[..length]);
    let mut words = text.split_whitespace();
    let mut read = || {
        Some(MountReport {
            cluster: words.next()?.parse().ok()?,
            inode: InodeId(words.next()?.parse().ok()?),
            token: words.next().map(str::to_owned),
        })
    };
    read().ok_or_else(|| Failure::new(format!("{} is not on a mount of dfs", path.display())))
}

impl Place {
    /// Something that exists. A symlink is followed only if a slash comes after it.
    pub fn of(path: &Path) -> Outcome<Self> {
        fs::symlink_metadata(path).map_err(failed(path))?;
        Self::planned(path)
    }

    /// Something that exists, at the end of all symlinks.
    pub fn of_directory(path: &Path) -> Outcome<Self> {
        Self::at(path.canonicalize().map_err(failed(path))?, path)
    }

    /// Like [`Self::of`], for something that may not exist, or no longer.
    pub fn planned(path: &Path) -> Outcome<Self> {
        if path.starts_with(CLUSTER_PREFIX) {
            return Err(failed(path)(io::ErrorKind::NotFound.into()));
        }
        let absolute = std::path::absolute(path).map_err(failed(path))?;
        let bytes = path.as_os_str().as_bytes();
        let keeps_last = absolute.file_name().is_some() && !bytes.ends_with(b"/") && !bytes.ends_with(b"/.");
        let mut known = absolute.ancestors().skip(keeps_last.into());
        let known = known.find_map(|above| Some((above.canonicalize().ok()?, absolute.strip_prefix(above).ok()?)));
        let (mut resolved, rest) = known.unwrap_or((PathBuf::new(), &absolute));
        if rest.components().any(|part| part == Component::ParentDir) {
            return Err(Failure::usage(format!(
                "{}: `..` follows a directory that is missing",
                path.display()
            )));
        }
        resolved.extend(rest);
        Self::at(resolved, path)
    }

    /// Looks at nothing on a mount of dfs, which may hang, and where every access can cost another
    /// mount a lease. So it follows only the symlinks that lead to the mount.
    pub fn unseen(path: &Path) -> Outcome<Self> {
        let entries = mounts::mounted().map_err(failed(path))?;
        let mut plain = PathBuf::new();
        for component in std::path::absolute(path).map_err(failed(path))?.components() {
            if component == Component::ParentDir {
                plain.pop();
                continue;
            }
            plain.push(component);
            let is_local = deepest(&entries, &plain).is_none_or(|entry| entry.file_system != FILE_SYSTEM_TYPE);
            if is_local && plain.is_symlink() {
                plain = plain.canonicalize().map_err(failed(path))?;
            }
        }
        Self::at(plain, path)
    }

    fn at(path: PathBuf, named: &Path) -> Outcome<Self> {
        match deepest(&mounts::mounted().map_err(failed(named))?, &path) {
            Some(mount) if mount.file_system == FILE_SYSTEM_TYPE => Ok(Self {
                mount: mount.clone(),
                path,
            }),
            _ => Err(Failure::new(format!("{} is not on a mount of dfs", named.display()))),
        }
    }

    /// The path from the mount point.
    pub(crate) fn relative(&self) -> &Path {
        self.path.strip_prefix(&self.mount.mount_point).unwrap_or(&self.path)
    }

    /// The same, for a [`Cluster`]'s client.
    pub fn bytes(&self) -> &[u8] {
        self.relative().as_os_str().as_bytes()
    }

    pub fn inode(&self) -> Outcome<InodeId> {
        Ok(shown(&self.path)?.inode)
    }

    pub fn cluster(&self) -> Outcome<ClusterId> {
        Ok(shown(&self.mount.mount_point)?.cluster)
    }

    /// Arguments that name the mount's cluster, found without asking the mount.
    pub fn cluster_arguments(&self, given: &ClusterArgs) -> Outcome<ClusterArgs> {
        let id_of = |loaded: Outcome<ClusterFile>| loaded.ok()?.config.cluster_id().ok();
        let own = id_of(config::read(Path::new(&self.mount.source)));
        match &given.cluster {
            _ if own.is_none() || own == id_of(config::find(given)) => Ok(given.clone()),
            Some(file) => config::find(given).and(Err(self.of_another_cluster(file))),
            None => Ok(ClusterArgs {
                cluster: Some(self.mount.source.clone().into()),
            }),
        }
    }

    fn of_another_cluster(&self, file: &Path) -> Failure {
        let (named, file) = (self.path.display(), file.display());
        Failure::usage(format!("{named} is on a mount of another cluster than that of {file}"))
    }

    /// Whether its mount answers in this time.
    pub fn answers_within(&self, time: Duration) -> bool {
        let (mount_point, (answered, answer)) = (self.mount.mount_point.clone(), mpsc::sync_channel(1));
        thread::spawn(move || answered.send(shown(&mount_point).is_ok()));
        answer.recv_timeout(time) == Ok(true)
    }

    /// Connects to the mount's cluster: with the file that the arguments name, or else with the one
    /// that the mount shows as its source.
    ///
    /// # Errors
    /// Also if the mount does not allow that use.
    pub async fn connect(&self, arguments: &ClusterArgs, wanted: Use) -> Outcome<Cluster> {
        let (mount, named) = (shown(&self.mount.mount_point)?, self.path.display());
        let needed = match wanted {
            Use::Read => Permissions::NONE,
            Use::Change => Permissions::WRITE,
            Use::Destroy => Permissions::DELETE,
            Use::Grant(permissions) => permissions,
        };
        if self.mount.is_read_only && !Permissions::READ.contains(needed) {
            return Err(Failure::new(format!(
                "{named} is on a read-only mount; nothing is changed"
            )));
        }
        let claims = mount
            .token
            .as_deref()
            .map(dfs_crypto::token::inspect)
            .transpose()
            .map_err(dfs_common::Error::from)?;
        if let Some(claims) = &claims
            && !claims.permissions.join(",").parse::<Permissions>()?.contains(needed)
        {
            return Err(Failure::new(format!(
                "{named} is on a mount whose token lacks the permission {needed}; nothing is changed"
            )));
        }
        let source = Path::new(&self.mount.source);
        let loaded = if arguments.cluster.is_none() && source.exists() {
            config::read(source)?
        } else {
            config::find(arguments)?
        };
        if loaded.config.cluster_id()? != mount.cluster {
            return Err(self.of_another_cluster(&loaded.path));
        }
        let is_holder = |holder: &str| {
            loaded
                .strongest_credentials()
                .is_ok_and(|it| it.name().to_string() == holder)
        };
        let token = mount
            .token
            .filter(|_| claims.is_some_and(|claims| is_holder(&claims.cnf.kid)));
        let client = loaded.connect_admin().await?.below(mount.inode, token.clone());
        Ok(Cluster {
            client,
            loaded,
            top: mount.inode,
            token,
        })
    }
}

/// The mount that shows this path: the last one that was mounted on the way to it.
fn deepest<'a>(entries: &'a [MountEntry], path: &Path) -> Option<&'a MountEntry> {
    let on_the_way = entries.iter().filter(|entry| path.starts_with(&entry.mount_point));
    on_the_way.max_by_key(|entry| entry.mount_point.as_os_str().len())
}

impl Cluster {
    /// Opens a session beside the connection, with the same credentials.
    pub(crate) async fn open_session(&self, what: &str) -> Outcome<Client> {
        let mut options = options_with(&self.loaded, self.loaded.strongest_credentials()?, what)?;
        options.token.clone_from(&self.token);
        (options.keeps_both, options.dirty_bytes, options.kept_bytes) = (false, BUFFER_BYTES, BUFFER_BYTES);
        options.file_dirty_bytes = options.file_dirty_bytes.min(BUFFER_BYTES / 2);
        Ok(Client::connect(options).await?)
    }
}
