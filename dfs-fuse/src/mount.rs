//! Makes a mount, and begins to serve it.
//!
//! Root mounts with the system call alone, as file system type `fuse.dfs`, and needs no FUSE
//! package. Other users need the setuid helper `fusermount3` (package fuse3), which fuser calls.
//! The mount point is checked before anything changes, because the kernel's errors name neither the
//! problem nor the next step.

use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::thread;

use dfs_client::Client;
use dfs_common::InodeId;
use fuser::{Config, MountOption, Session, SessionACL};
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::access_times::AccessTimes;
use crate::callers::{self, PidNamespace};
use crate::capabilities::{self, AccessLists};
use crate::filesystem::Adapter;
use crate::handover::{Handover, LiveMount, NotReplaced, Origin, Replace};
use crate::kernel::{Device, Kernel};
use crate::mount_error::MountError;
use crate::mounts::{self, FILE_SYSTEM_TYPE};
use crate::recovery::{self, Recovery};
use crate::resumed;
use crate::unmount::Connection;

/// Window of sequential read-ahead. The kernel starts every FUSE mount with 128 KiB, which keeps
/// one small request in flight; this window keeps several requests of 1 MiB in flight.
const READ_AHEAD_KIB: u32 = 4096;

/// Where and how to mount.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a mount option of its own")]
pub struct MountOptions {
    /// As returned by [`resolve_mount_point`].
    pub mount_point: PathBuf,
    /// The directory that a new mount shows. `None`: the root of the client.
    pub root: Option<InodeId>,
    /// The source that `mount` and `df` show: the path of the cluster file.
    pub source: String,
    pub read_only: bool,
    /// Whether local users other than the mounting one have access.
    pub allow_other: bool,
    /// Who checks what local users may do.
    pub checks: Checks,
    pub devices: bool,
    pub suid: bool,
    pub exec: bool,
    /// Only a host that may write changes access times.
    pub access_times: AccessTimes,
    /// Whether every write is synced, as with `O_SYNC`.
    pub sync: bool,
    /// Whether the kernel obeys access control lists. It asks for the list of each file that it
    /// shows or checks, which `ls -l` notices.
    pub acl: bool,
    /// Options for SELinux, such as `context="..."`.
    pub contexts: Vec<String>,
}

impl MountOptions {
    /// A kernel without SELinux refuses these, and an fstab may be for machines of both kinds.
    fn contexts(&self) -> &[String] {
        if Path::new("/sys/fs/selinux/enforce").exists() {
            &self.contexts
        } else {
            &[]
        }
    }

    /// Those that a remount can change.
    fn flags(&self) -> MountFlags {
        let all = [
            (self.read_only, MountFlags::RDONLY),
            (!self.devices, MountFlags::NODEV),
            (!self.suid, MountFlags::NOSUID),
            (!self.exec, MountFlags::NOEXEC),
            (self.sync, MountFlags::SYNCHRONOUS),
        ];
        all.into_iter()
            .filter(|(is_set, _)| *is_set)
            .map(|(_, flag)| flag)
            .collect()
    }

    fn times(&self) -> AccessTimes {
        if self.read_only || self.checks != Checks::Kernel {
            return AccessTimes::Kept;
        }
        self.access_times
    }
}

/// Who checks what local users may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checks {
    /// The kernel compares them with owners, bits and lists. This is a host's mount.
    Kernel,
    /// The cluster. It treats all local users as the cluster user to whom the mount belongs.
    Cluster,
    /// The cluster holds a mapped host to its map, and the kernel tells the users in it apart.
    Both,
}

/// A mount that is being served.
#[derive(Debug)]
pub struct Mounted {
    mount_point: PathBuf,
    ended: tokio::sync::Mutex<oneshot::Receiver<io::Result<()>>>,
    served: LiveMount,
}

impl Mounted {
    /// Returns when the mount is gone, whoever unmounted it. By then the kernel has sent its last
    /// request.
    ///
    /// # Errors
    /// If serving failed.
    pub async fn ended(&self) -> io::Result<()> {
        (&mut *self.ended.lock().await).await.unwrap_or(Ok(()))
    }

    /// Brings the mount to rest, and calls `replace` with its state and its device. That must
    /// replace this process, or else return why it cannot.
    pub fn hand_over<'a>(&'a self, replace: Replace<'a>) -> Pin<Box<dyn Future<Output = NotReplaced> + 'a>> {
        Box::pin(self.served.hand_over(&self.mount_point, replace))
    }

    /// What a keeper needs: the state for the next process, and a descriptor of its own.
    ///
    /// # Errors
    /// If the mount has ended, or /dev/fuse cannot be opened.
    pub fn for_keeper(&self) -> io::Result<(Recovery, OwnedFd)> {
        let device = self.served.device.upgrade().ok_or(io::ErrorKind::NotConnected)?;
        let recovery = Recovery {
            mount_point: self.mount_point.clone(),
            session: self.served.client.session(),
            negotiated: self.served.negotiated,
            origin: self.served.origin,
        };
        Ok((recovery, recovery::clone_device(&*device)?))
    }

    #[must_use]
    pub fn mount_point(&self) -> &Path {
        &self.mount_point
    }
}

/// Makes the path absolute and resolves symlinks, even for a dead mount, on which every call fails.
///
/// # Errors
/// [`MountError::Missing`], or [`MountError::Unusable`] if the directory above it cannot be
/// resolved.
pub fn resolve_mount_point(path: &Path) -> Result<PathBuf, MountError> {
    let unusable = |source| MountError::Unusable {
        path: path.to_path_buf(),
        source,
    };
    let absolute = std::path::absolute(path).map_err(unusable)?;
    match fs::canonicalize(&absolute) {
        Ok(resolved) => Ok(resolved),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(MountError::Missing(absolute)),
        Err(error) => {
            let (Some(parent), Some(name)) = (absolute.parent(), absolute.file_name()) else {
                return Err(unusable(error));
            };
            Ok(fs::canonicalize(parent).map_err(unusable)?.join(name))
        }
    }
}

/// Checks a mount point and /dev/fuse without changing anything. Returns the resolved path.
///
/// # Errors
/// One for each possible problem.
pub fn check_mount_point(path: &Path) -> Result<PathBuf, MountError> {
    let resolved = resolve_mount_point(path)?;
    // An automounter has its own mount there, and asks for this one on top of it.
    let mounted = mounts::mounted_on(&resolved).map_err(MountError::MountTable)?;
    if let Some(entry) = mounted.filter(|entry| entry.file_system != "autofs") {
        let dead = fs::metadata(&resolved).is_err_and(|error| error.raw_os_error() == Some(libc::ENOTCONN));
        return Err(if dead {
            MountError::Dead(resolved)
        } else {
            MountError::Busy {
                path: resolved,
                file_system: entry.file_system,
            }
        });
    }
    let unusable = |source| MountError::Unusable {
        path: resolved.clone(),
        source,
    };
    let metadata = fs::metadata(&resolved).map_err(unusable)?;
    if !metadata.is_dir() {
        return Err(MountError::NotDirectory(resolved));
    }
    if fs::read_dir(&resolved).map_err(unusable)?.next().is_some() {
        return Err(MountError::NotEmpty(resolved));
    }
    open_device()?;
    Ok(resolved)
}

fn open_device() -> Result<File, MountError> {
    File::options()
        .read(true)
        .write(true)
        .open("/dev/fuse")
        .map_err(|error| match error.raw_os_error() {
            Some(libc::ENOENT | libc::ENODEV | libc::ENXIO) => MountError::NoDevice,
            _ => MountError::Device(error),
        })
}

/// Mounts, and serves the mount in the background until it is unmounted.
///
/// # Errors
/// [`MountError::NoDevice`], [`MountError::Device`], [`MountError::NotPermitted`], or
/// [`MountError::Mount`] with the kernel's error.
pub fn mount(client: &Client, runtime: &Handle, options: &MountOptions) -> Result<Mounted, MountError> {
    serve(client, runtime, options, None)
}

/// What is left of the process that has served a mount before.
#[derive(Clone, Copy, Debug)]
pub enum Earlier<'a> {
    /// The client must have reopened its files.
    Handover(&'a Handover),
    /// The device is that of a keeper.
    Recovery(&'a Recovery),
}

impl Earlier<'_> {
    const fn origin(self) -> Option<Origin> {
        match self {
            Self::Handover(handover) => handover.origin,
            Self::Recovery(recovery) => Some(recovery.origin),
        }
    }

    fn session(
        self,
        adapter: Adapter,
        device: &OwnedFd,
        lists: AccessLists,
        config: Config,
    ) -> io::Result<Session<Adapter>> {
        let wanted = capabilities::wanted_bits(lists);
        match self {
            Self::Handover(handover) => {
                adapter.handlers.restore(handover);
                resumed::session(adapter, device, (handover.negotiated, wanted), config)
            }
            Self::Recovery(state) => {
                adapter.handlers.recover(state);
                // What this process reads must fail when it dies, although the keeper lives.
                let device = recovery::clone_device(device)?;
                resumed::session(adapter, &device, (state.negotiated, wanted), config)
            }
        }
    }
}

/// Serves the mount of an earlier program. Nothing may touch the mount point before this returns.
pub fn resume(
    client: &Client,
    runtime: &Handle,
    options: &MountOptions,
    earlier: (Earlier<'_>, &OwnedFd),
) -> Result<Mounted, MountError> {
    serve(client, runtime, options, Some(earlier))
}

const fn access_lists(options: &MountOptions) -> AccessLists {
    match options.checks {
        _ if !options.acl => AccessLists::Absent,
        Checks::Cluster => AccessLists::Passed,
        Checks::Kernel | Checks::Both => AccessLists::Obeyed,
    }
}

fn serve(
    client: &Client,
    runtime: &Handle,
    options: &MountOptions,
    earlier: Option<(Earlier<'_>, &OwnedFd)>,
) -> Result<Mounted, MountError> {
    let path = options.mount_point.clone();
    let failed = |source| MountError::Mount {
        path: path.clone(),
        source,
    };
    let origin = earlier.and_then(|(earlier, _)| earlier.origin()).unwrap_or(Origin {
        root: options.root.unwrap_or_else(|| client.root()),
        pids: PidNamespace::own(),
    });
    callers::begin(origin.pids);
    let (lists, kernel) = (access_lists(options), Arc::new(Kernel::new(origin.root)));
    let adapter = Adapter::new(
        client.clone(),
        runtime.clone(),
        Arc::clone(&kernel),
        lists,
        options.times(),
    );
    let (handlers, threads) = (Arc::clone(&adapter.handlers), runtime.metrics().num_workers());
    let config = session_config(options, threads);
    let is_root = rustix::process::geteuid().is_root();
    // Without a server the mount point would only give errors. A session of another user than root
    // unmounts by itself.
    let unmounted = |error| {
        if is_root {
            let _ = rustix::mount::unmount(&path, UnmountFlags::DETACH);
        }
        failed(error)
    };
    let session = if let Some((earlier, device)) = earlier {
        earlier.session(adapter, device, lists, config).map_err(failed)?
    } else if is_root {
        let device = mount_as_root(options)?;
        Session::from_fd(adapter, device, config.acl, config).map_err(unmounted)?
    } else {
        Session::new(adapter, &path, &config).map_err(|error| match error.kind() {
            _ if error.to_string().contains("user_allow_other") => MountError::OthersNotAllowed,
            io::ErrorKind::PermissionDenied | io::ErrorKind::NotFound => MountError::NotPermitted(path.clone()),
            _ => failed(error),
        })?
    };
    // The kernel fails requests once the last descriptor of the device is closed, so this one must
    // not outlive the session.
    let device = Arc::new(File::from(session.as_fd().try_clone_to_owned().map_err(unmounted)?));
    kernel.connect(describe_device(&path, &device));
    let served = LiveMount {
        client: client.clone(),
        handlers: Arc::clone(&handlers),
        device: Arc::downgrade(&device),
        threads,
        origin,
        negotiated: kernel.negotiated.get().copied().unwrap_or_default(),
    };
    client.connect_kernel(kernel);
    if let Some((Earlier::Handover(handover), _)) = earlier {
        handlers.go_on(handover, &device);
    }
    let (ended, waiting) = oneshot::channel();
    thread::Builder::new()
        .name("fuse-session".into())
        .spawn(move || {
            let outcome = session.run();
            drop(device);
            let _ = ended.send(outcome);
        })
        .map_err(unmounted)?;
    widen_read_ahead(&options.mount_point);
    Ok(Mounted {
        mount_point: options.mount_point.clone(),
        ended: waiting.into(),
        served,
    })
}

fn describe_device(mount_point: &Path, device: &Arc<File>) -> Device {
    let connection = Connection::of(mount_point).ok();
    let may_wait = rustix::process::geteuid().is_root() || connection.as_ref().is_some_and(Connection::can_abort);
    if !may_wait {
        tracing::warn!(
            "/sys/fs/fuse/connections is not mounted, so mappings on this mount see changes of other mounts only after \
             a read, stat or open; mount it as root: mount -t fusectl none /sys/fs/fuse/connections"
        );
    }
    Device {
        file: Arc::downgrade(device),
        number: connection.and_then(|connection| connection.number()),
        may_wait,
    }
}

/// Changes whether a mount is read-only and synchronous, and whether devices, set-user-ID bits and
/// programs work on it.
///
/// # Errors
/// [`MountError::NotMounted`], [`MountError::Written`], or the kernel's error.
pub fn remount(options: &MountOptions) -> Result<(), MountError> {
    let path = options.mount_point.clone();
    let mounted = mounts::mounted_on(&path).map_err(MountError::MountTable)?;
    if mounted.is_none_or(|entry| entry.file_system != FILE_SYSTEM_TYPE) {
        return Err(MountError::NotMounted(path));
    }
    rustix::mount::mount_remount(&path, options.flags(), "").map_err(|error| match error {
        Errno::BUSY => MountError::Written(path),
        other => MountError::Mount {
            path,
            source: other.into(),
        },
    })
}

/// The `threads` read the kernel's requests and answer those that need no other machine. Each has a
/// buffer of 16 MiB from fuser, but touches only as much of it as the largest request needs.
fn session_config(options: &MountOptions, threads: usize) -> Config {
    let mut config = Config::default();
    config.n_threads = Some(threads);
    // A request can be answered only through the descriptor that has read it, and the next program
    // gets one descriptor.
    config.clone_fd = false;
    config.acl = if options.allow_other {
        SessionACL::All
    } else {
        SessionACL::Owner
    };
    let either = |wanted, yes, no| if wanted { yes } else { no };
    config.mount_options = vec![
        MountOption::FSName(options.source.clone()),
        MountOption::Subtype("dfs".into()),
        either(options.read_only, MountOption::RO, MountOption::RW),
        either(options.devices, MountOption::Dev, MountOption::NoDev),
        either(options.suid, MountOption::Suid, MountOption::NoSuid),
        either(options.exec, MountOption::Exec, MountOption::NoExec),
        either(
            options.times() == AccessTimes::Kept,
            MountOption::NoAtime,
            MountOption::Atime,
        ),
        either(options.sync, MountOption::Sync, MountOption::Async),
    ];
    if options.checks != Checks::Cluster {
        config.mount_options.push(MountOption::DefaultPermissions);
    }
    config
        .mount_options
        .extend(options.contexts().iter().cloned().map(MountOption::CUSTOM));
    config
}

fn mount_as_root(options: &MountOptions) -> Result<OwnedFd, MountError> {
    let path = &options.mount_point;
    let failed = |source| MountError::Mount {
        path: path.clone(),
        source,
    };
    let device = OwnedFd::from(open_device()?);
    let mode = fs::metadata(path).map_err(failed)?.mode();
    let data = kernel_options(device.as_raw_fd(), mode, options);
    let data = CString::new(data).map_err(|error| failed(error.into()))?;
    let mut flags = options.flags();
    flags.set(MountFlags::NOATIME, options.times() == AccessTimes::Kept);
    rustix::mount::mount(options.source.as_str(), path, FILE_SYSTEM_TYPE, flags, data.as_c_str()).map_err(|error| {
        match error {
            Errno::PERM | Errno::ACCESS => MountError::NotPermitted(path.clone()),
            Errno::NODEV => MountError::NoDevice,
            other => failed(other.into()),
        }
    })?;
    Ok(device)
}

fn kernel_options(device: i32, mount_point_mode: u32, options: &MountOptions) -> String {
    let user = rustix::process::getuid().as_raw();
    let group = rustix::process::getgid().as_raw();
    let mut data = format!(
        "fd={device},rootmode={:o},user_id={user},group_id={group}",
        mount_point_mode & libc::S_IFMT
    );
    if options.checks != Checks::Cluster {
        data.push_str(",default_permissions");
    }
    if options.allow_other {
        data.push_str(",allow_other");
    }
    for context in options.contexts() {
        data.extend([",", context]);
    }
    data
}

/// Best effort: without it reads are slower, not wrong.
fn widen_read_ahead(mount_point: &Path) {
    let Ok(Some(entry)) = mounts::mounted_on(mount_point) else {
        return;
    };
    let setting = format!("/sys/class/bdi/{}/read_ahead_kb", entry.device);
    if let Err(error) = fs::write(&setting, READ_AHEAD_KIB.to_string()) {
        tracing::debug!("read-ahead stays at the kernel's default: {setting}: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::unmount::{IfInUse, unmount};

    #[test]
    fn each_bad_mount_point_has_its_line() {
        let scratch = tempfile::tempdir().unwrap();
        let missing = scratch.path().join("missing");
        assert!(matches!(check_mount_point(&missing), Err(MountError::Missing(_))));
        let file = scratch.path().join("file");
        fs::write(&file, "").unwrap();
        assert!(matches!(check_mount_point(&file), Err(MountError::NotDirectory(_))));
        assert!(matches!(
            check_mount_point(scratch.path()),
            Err(MountError::NotEmpty(_))
        ));
        assert!(matches!(
            check_mount_point(Path::new("/proc")),
            Err(MountError::Busy { .. })
        ));
        let busy = check_mount_point(Path::new("/proc")).unwrap_err().to_string();
        assert!(busy.contains("/proc") && busy.contains("busy"), "{busy}");
        assert!(matches!(
            unmount(&file, IfInUse::Detach),
            Err(MountError::NotMounted(_))
        ));
    }

    #[test]
    fn mount_points_are_resolved() {
        let scratch = tempfile::tempdir().unwrap();
        let real = scratch.path().join("real");
        fs::create_dir(&real).unwrap();
        let link = scratch.path().join("link");
        std::os::unix::fs::symlink(&real, &link).unwrap();
        assert_eq!(resolve_mount_point(&link).unwrap(), fs::canonicalize(&real).unwrap());
    }

    #[test]
    fn the_kernel_is_told_type_and_owner() {
        let options = |allow_other, checks| MountOptions {
            mount_point: PathBuf::new(),
            root: None,
            source: String::new(),
            read_only: false,
            allow_other,
            checks,
            devices: false,
            suid: false,
            exec: true,
            access_times: AccessTimes::Kept,
            sync: false,
            acl: true,
            contexts: Vec::new(),
        };
        let given = kernel_options(7, 0o040_755, &options(true, Checks::Kernel));
        assert!(given.starts_with("fd=7,rootmode=40000,user_id="), "{given}");
        assert!(given.ends_with(",default_permissions,allow_other"), "{given}");
        let given = kernel_options(7, 0o040_755, &options(false, Checks::Cluster));
        assert!(
            !given.contains("allow_other") && !given.contains("permissions"),
            "{given}"
        );
    }
}
