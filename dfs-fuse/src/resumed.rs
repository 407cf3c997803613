//! Serves a FUSE connection that an earlier program has set up.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::net::UnixDatagram;

use fuser::{Config, Errno, Filesystem, InitFlags, Session};
use serde::{Deserialize, Serialize};

const FUSE_INIT: u32 = 26;

/// A `fuse_in_header` and a `fuse_init_in`.
const HEADER_BYTES: usize = 40;
const INIT_BYTES: usize = HEADER_BYTES + 64;

/// What the kernel and the first program of a mount have agreed on.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Negotiated {
    pub(crate) version: (u32, u32),
    pub(crate) offered: u64,
    pub(crate) wanted: u64,
}

/// fuser insists on a `FUSE_INIT`, which the kernel sends only once. So it gets a copy through a
/// socket, whose descriptor then becomes the device.
pub(crate) fn session<F: Filesystem>(
    filesystem: F,
    device: &OwnedFd,
    (negotiated, wanted): (Negotiated, u64),
    config: Config,
) -> io::Result<Session<F>> {
    // Features that only this program wants are not switched on.
    let flags = negotiated.offered & !(wanted & !negotiated.wanted);
    let (kernel, socket) = UnixDatagram::pair()?;
    kernel.send(&init_request(negotiated.version, flags))?;
    let session = Session::from_fd(filesystem, socket.into(), config.acl, config)?;
    redirect(&session, device)?;
    Ok(session)
}

/// The `FUSE_INIT` of a kernel that offers these features.
pub(crate) fn init_request((major, minor): (u32, u32), flags: u64) -> Vec<u8> {
    // fuser hides this flag, and without it ignores the upper 32.
    let flags = flags | InitFlags::FUSE_INIT_EXT.bits();
    let mut init = [INIT_BYTES as u32, FUSE_INIT].map(u32::to_ne_bytes).concat();
    init.resize(HEADER_BYTES, 0);
    let words = [major, minor, u32::MAX, flags as u32, (flags >> 32) as u32];
    init.extend(words.map(u32::to_ne_bytes).concat());
    init.resize(INIT_BYTES, 0);
    init
}

#[expect(unsafe_code, reason = "safe Rust redirects only descriptors that it owns")]
fn redirect(descriptor: &impl AsFd, to: &OwnedFd) -> io::Result<()> {
    // SAFETY: both descriptors are open, and stay so. No other thread uses the first one yet.
    let done = unsafe { libc::dup3(to.as_raw_fd(), descriptor.as_fd().as_raw_fd(), libc::O_CLOEXEC) };
    if done < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(())
    }
}

/// Answers a request that the earlier program has read, with a bare `fuse_out_header`.
pub(crate) fn answer(mut device: &File, unique: u64, outcome: Result<(), Errno>) {
    let error = outcome.map_or_else(|errno| -errno.code(), |()| 0);
    let header = [&16_u32.to_ne_bytes()[..], &error.to_ne_bytes(), &unique.to_ne_bytes()];
    // It fails if the mount has ended.
    let _ = device.write_all(&header.concat());
}
