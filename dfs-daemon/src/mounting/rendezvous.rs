//! The directory in which the processes of one mount meet, so that the mount outlives each of them
//! (docs/internals/kubernetes.md).
//!
//! The *server* answers the kernel, and listens on `mount.sock`. A [keeper](super::keeper) listens
//! on `keeper.sock`. A new process takes the mount from the server, or else from the keeper.
//!
//! Invariant: only the owner of the directory's lock serves. A server passes its locked descriptor
//! on with the mount, so the lock is never free in between.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dfs_common::NodeName;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::parcel;

pub(super) const SERVER: &str = "mount.sock";
pub(super) const KEEPER: &str = "keeper.sock";

/// For a step that needs nothing but the other process.
pub(super) const STEP_DEADLINE: Duration = Duration::from_secs(2);

/// A server may take 35 s to write what it has buffered.
const STOP_DEADLINE: Duration = Duration::from_secs(45);

/// Each is answered with a [`Reply`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Only the same certificate can go on with the session.
    TakeOver {
        certificate: NodeName,
    },
    /// The stream stays open for as long as the server lives.
    Keep,
    Metrics,
    /// The stream stays open until the server has ended.
    Stop,
}

pub(super) type Reply<T> = Result<T, String>;

#[derive(Debug)]
pub struct Rendezvous(File);

impl Rendezvous {
    pub fn open(directory: &Path) -> io::Result<Self> {
        File::open(directory).map(Self)
    }

    /// With the lock of the process that has sent the descriptor.
    pub(super) fn inherit(directory: OwnedFd) -> Self {
        Self(directory.into())
    }

    pub(super) fn descriptor(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }

    /// `false`: another process has the lock. It lasts until this is dropped.
    pub fn try_lock(&self) -> io::Result<bool> {
        match self.0.try_lock() {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// The path of a socket may have 107 bytes, whatever that of the directory has.
    fn socket(&self, name: &str) -> PathBuf {
        format!("/proc/self/fd/{}/{name}", self.0.as_raw_fd()).into()
    }

    /// Replaces the socket of an earlier process.
    pub fn listen(&self, name: &str) -> io::Result<UnixListener> {
        match fs::remove_file(self.socket(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => UnixListener::bind(self.socket(name)),
        }
    }

    /// Each read and write on the stream has this deadline.
    pub fn connect(&self, name: &str, deadline: Duration) -> io::Result<UnixStream> {
        with_deadline(UnixStream::connect(self.socket(name))?, deadline)
    }

    pub(super) fn ask<T: DeserializeOwned>(
        &self,
        (name, request): (&str, Request),
        deadline: Duration,
    ) -> io::Result<(T, Vec<OwnedFd>, UnixStream)> {
        let stream = self.connect(name, deadline)?;
        parcel::send(&stream, &request, &[])?;
        let (reply, descriptors) = parcel::receive::<Reply<T>>(&stream)?;
        Ok((reply.map_err(io::Error::other)?, descriptors, stream))
    }

    pub fn is_served(&self) -> bool {
        self.connect(SERVER, STEP_DEADLINE).is_ok()
    }

    /// The server's page for Prometheus.
    pub fn metrics(&self) -> io::Result<String> {
        Ok(self.ask((SERVER, Request::Metrics), STEP_DEADLINE / 8)?.0)
    }

    /// Has the server unmount, write what it has buffered, and end.
    pub fn stop(&self) -> io::Result<()> {
        let ((), _, mut stream) = self.ask((SERVER, Request::Stop), STOP_DEADLINE)?;
        stream.read_to_end(&mut Vec::new()).map(drop)
    }
}

/// Makes the stream block, for at most this long at a time.
pub fn with_deadline(stream: UnixStream, deadline: Duration) -> io::Result<UnixStream> {
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(deadline))?;
    stream.set_write_timeout(Some(deadline))?;
    Ok(stream)
}
