//! The FUSE features that this mount negotiates with the kernel when it starts.

use fuser::{InitFlags, KernelConfig};

/// The kernel's largest request (`fs.fuse.max_pages_limit` is 256 pages by default).
const MAX_WRITE_BYTES: u32 = 1 << 20;

/// Read-ahead and asynchronous direct requests that the kernel keeps in flight before it makes
/// callers wait.
const MAX_BACKGROUND: u16 = 256;

/// The features that every mount asks for, each with what programs notice on a kernel without it.
/// The writeback cache is not among them: the client buffers writes itself, and only it can keep
/// mounts coherent.
const WANTED: [(InitFlags, &str); 16] = [
    (InitFlags::FUSE_ASYNC_READ, "reads are slower"),
    (InitFlags::FUSE_BIG_WRITES, "writes are slower"),
    (InitFlags::FUSE_MAX_PAGES, "appends are atomic only up to 128 KiB"),
    (InitFlags::FUSE_ATOMIC_O_TRUNC, "O_TRUNC is a step of its own"),
    (
        InitFlags::FUSE_AUTO_INVAL_DATA,
        "reads after a pause of this mount can return old content",
    ),
    (InitFlags::FUSE_DO_READDIRPLUS, "listings are slower"),
    (InitFlags::FUSE_READDIRPLUS_AUTO, "listings are slower"),
    (InitFlags::FUSE_PARALLEL_DIROPS, "lookups in one directory take turns"),
    (InitFlags::FUSE_ASYNC_DIO, "direct I/O is slower"),
    (
        InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP,
        "a shared mmap of a descriptor opened with O_RDWR|O_APPEND fails with ENODEV; open the file once more without O_APPEND",
    ),
    (
        InitFlags::FUSE_HANDLE_KILLPRIV_V2,
        "a write can leave setuid bits that another mount has just set",
    ),
    (InitFlags::FUSE_POSIX_LOCKS, "fcntl locks bind only this mount"),
    (InitFlags::FUSE_FLOCK_LOCKS, "flock binds only this mount"),
    (
        InitFlags::FUSE_HAS_EXPIRE_ONLY,
        "stat is slower while other mounts are connected",
    ),
    (InitFlags::FUSE_CACHE_SYMLINKS, "following a symlink is slower"),
    (InitFlags::FUSE_EXPORT_SUPPORT, "the mount cannot be exported by NFS"),
];

/// Features without a flag, by the minor version of the protocol that brought them.
const BY_VERSION: [(u32, &str, &str); 3] = [
    (35, "FOPEN_NOFLUSH", "closing a file that was only read is slower"),
    (37, "FUSE_TMPFILE", "O_TMPFILE fails with EOPNOTSUPP"),
    (39, "FUSE_STATX", "statx shows no time of creation"),
];

/// What this mount does with access control lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AccessLists {
    /// The kernel obeys them.
    Obeyed,
    /// Only the cluster does. A kernel that obeys them would check the permission bits as well,
    /// against local users.
    Passed,
    /// Files have none.
    Absent,
}

fn wanted(lists: AccessLists) -> Vec<(InitFlags, &'static str)> {
    let mut wanted = WANTED.to_vec();
    if lists != AccessLists::Absent {
        // The umask is left to the metadata group: a directory's default list replaces it.
        wanted.push((InitFlags::FUSE_DONT_MASK, "the umask overrides default ACLs"));
    }
    if lists == AccessLists::Obeyed {
        wanted.push((InitFlags::FUSE_POSIX_ACL, "POSIX ACLs are not enforced"));
    }
    wanted
}

pub(crate) fn wanted_bits(lists: AccessLists) -> u64 {
    wanted(lists).iter().fold(0, |all, (flag, _)| all | flag.bits())
}

/// A line for each feature that a kernel with these flags and this minor version lacks.
fn missing(lists: AccessLists, offered: InitFlags, minor: u32) -> Vec<String> {
    let flags = wanted(lists).into_iter().filter(|(flag, _)| !offered.contains(*flag));
    let flags = flags.map(|(flag, effect)| (flag.iter_names().next().map_or("a feature", |(name, _)| name), effect));
    let others = BY_VERSION.into_iter().filter(|(since, ..)| minor < *since);
    let all = flags.chain(others.map(|(_, name, effect)| (name, effect)));
    all.map(|(name, effect)| format!("this kernel lacks {name}, so {effect}"))
        .collect()
}

pub(crate) fn negotiate(config: &mut KernelConfig, lists: AccessLists) {
    for line in missing(lists, config.capabilities(), config.kernel_abi().1) {
        tracing::warn!("{line}");
    }
    // fuser asks for some features by itself. One of them changes the layout of `setxattr`, and a
    // connection outlives its program: the release before and after this one must agree on it.
    config.remove_capabilities(InitFlags::all());
    for (flag, _) in wanted(lists) {
        let _ = config.add_capabilities(flag);
    }
    let _ = config.set_max_write(MAX_WRITE_BYTES);
    // The kernel accepts at most its default here. `mount` raises the window afterwards, through
    // the device's setting in /sys.
    if let Err(most) = config.set_max_readahead(MAX_WRITE_BYTES) {
        let _ = config.set_max_readahead(most);
    }
    let _ = config.set_max_background(MAX_BACKGROUND);
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixDatagram;

    use fuser::{Config, Filesystem, Request, Session};

    use super::*;
    use crate::resumed;

    struct Negotiator;

    impl Filesystem for Negotiator {
        fn init(&mut self, _request: &Request, config: &mut KernelConfig) -> std::io::Result<()> {
            negotiate(config, AccessLists::Obeyed);
            Ok(())
        }
    }

    /// A program that takes over a mount learns its features from [`wanted_bits`] alone.
    #[test]
    fn no_feature_is_switched_on_but_the_wanted_ones() {
        let (kernel, device) = UnixDatagram::pair().unwrap();
        kernel.send(&resumed::init_request((7, 47), u64::MAX)).unwrap();
        let config = Config::default();
        let _session = Session::from_fd(Negotiator, device.into(), config.acl, config).unwrap();
        let mut reply = [0; 80];
        kernel.recv(&mut reply).unwrap();
        // `flags` and `flags2` of a `fuse_init_out`, after its header.
        let word = |at: usize| u64::from(u32::from_ne_bytes(reply[at..at + 4].try_into().unwrap()));
        let wanted = wanted_bits(AccessLists::Obeyed) | InitFlags::FUSE_INIT_EXT.bits();
        assert_eq!(word(28) | word(48) << 32, wanted);
    }

    #[test]
    fn what_linux_6_1_lacks_is_named() {
        let offered = InitFlags::all() - InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP - InitFlags::FUSE_HAS_EXPIRE_ONLY;
        let lines = missing(AccessLists::Obeyed, offered, 37);
        assert!(lines[0].contains("FUSE_DIRECT_IO_ALLOW_MMAP") && lines[0].contains("ENODEV"));
        assert!(
            lines.len() == 3 && lines[1].contains("EXPIRE_ONLY") && lines[2].contains("FUSE_STATX"),
            "{lines:?}"
        );
        assert_eq!(missing(AccessLists::Obeyed, InitFlags::all(), 39), [""; 0]);
    }
}
