//! Keeps the FUSE connection of a mount open while no process serves it, and gives it to the next.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::Value;

use super::parcel;
use super::rendezvous::{KEEPER, Rendezvous, Reply, Request, SERVER, STEP_DEADLINE, with_deadline};

/// Programs wait for this long, and then get errors. Kubernetes waits up to five minutes before it
/// restarts a container.
const PATIENCE: Duration = Duration::from_mins(6);

const LOOK_EVERY: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 100_000_000,
};

struct KeptMount {
    /// It is not interpreted, since the servers may be of a later release.
    state: Value,
    device: OwnedFd,
}

/// Returns when the mount has ended, or has had no server for too long.
///
/// # Errors
/// If it has no server at the beginning.
pub fn keep(rendezvous: &Rendezvous) -> io::Result<()> {
    let listener = rendezvous.listen(KEEPER)?;
    let (mut kept, mut server) = fetch(rendezvous)?;
    loop {
        while wait(&listener, Some(&server))? {
            give(&listener, &kept);
        }
        let lost = Instant::now();
        (kept, server) = loop {
            if has_ended(&kept.device)? {
                return Ok(());
            } else if lost.elapsed() > PATIENCE {
                return Err(io::Error::other("no process has come to serve it"));
            } else if wait(&listener, None)? {
                give(&listener, &kept);
            } else if let Ok(next) = fetch(rendezvous) {
                break next;
            }
        };
    }
}

fn fetch(rendezvous: &Rendezvous) -> io::Result<(KeptMount, UnixStream)> {
    let (state, mut descriptors, server) = rendezvous.ask((SERVER, Request::Keep), STEP_DEADLINE)?;
    let device = descriptors.pop().ok_or(io::ErrorKind::InvalidData)?;
    Ok((KeptMount { state, device }, server))
}

/// Whether a process asks for the mount. `false`: the server has ended, or without one, a moment
/// has passed.
fn wait(listener: &UnixListener, server: Option<&UnixStream>) -> io::Result<bool> {
    let mut watched = vec![PollFd::new(listener, PollFlags::IN)];
    watched.extend(server.map(|server| PollFd::new(server, PollFlags::IN)));
    rustix::io::retry_on_intr(|| poll(&mut watched, server.is_none().then_some(&LOOK_EVERY)))?;
    Ok(!watched[0].revents().is_empty())
}

/// Waiting for this would wake the keeper at every request of the kernel.
fn has_ended(device: &OwnedFd) -> io::Result<bool> {
    let mut watched = [PollFd::new(device, PollFlags::empty())];
    rustix::io::retry_on_intr(|| poll(&mut watched, Some(&Timespec::default())))?;
    Ok(watched[0].revents().contains(PollFlags::ERR))
}

fn give(listener: &UnixListener, kept: &KeptMount) {
    let given = listener.accept().and_then(|(stream, _)| {
        let stream = with_deadline(stream, STEP_DEADLINE)?;
        parcel::receive::<Request>(&stream)?;
        let state = (!has_ended(&kept.device)?).then_some(&kept.state);
        parcel::send(&stream, &Reply::Ok(state), &[kept.device.as_fd()])
    });
    if let Err(error) = given {
        tracing::warn!(%error, "a mount is not given to the process that has asked for it");
        std::thread::sleep(STEP_DEADLINE / 8);
    }
}
