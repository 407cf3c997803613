//! Passes a mount from one process to the next at their [`Rendezvous`], also across containers.
//!
//! The server sends its state and waits. The successor says that it has understood. The server then
//! says that it leaves, and ends. Until that second word, either may give up and the server goes
//! on.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use dfs_common::NodeName;
use dfs_fuse::{Handover, IfInUse, MountError, Mounted, unmount};
use dfs_metrics::Page;
use tokio::net::UnixListener;

use super::guard::Guard;
use super::parcel;
use super::rendezvous::{KEEPER, Rendezvous, Reply, Request, SERVER, STEP_DEADLINE, with_deadline};
use super::start::Start;

/// A server makes twenty attempts to come to rest, each of which may ask the key servers.
const HANDOVER_DEADLINE: Duration = Duration::from_mins(3);

/// Streams of keepers. A new keeper may come before the end of the last is noticed.
const KEEPERS_MAX: usize = 4;

/// Finds out what earlier processes have left. With any but [`Start::Successor`], the caller has
/// the lock.
pub(super) fn arrive(rendezvous: &Rendezvous, mount_point: &Path) -> anyhow::Result<Start> {
    if !rendezvous.try_lock()? {
        return Ok(Start::Successor);
    }
    match rendezvous.ask((KEEPER, Request::Keep), 4 * STEP_DEADLINE) {
        Ok((Some(recovery), mut descriptors, _)) => {
            let device = descriptors.pop().context("the keeper has sent no descriptor")?;
            return Ok(Start::Recovered(recovery, device));
        }
        Ok((None, ..)) => {}
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused) => {}
        Err(error) => return Err(error).context("the mount's keeper does not answer"),
    }
    // Nobody has a descriptor, so what is mounted there is dead.
    match unmount(mount_point, IfInUse::Detach) {
        Ok(()) => tracing::warn!("the mount has lost its process and its keeper; its pods must be restarted"),
        Err(MountError::NotMounted(_)) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(Start::New)
}

/// Returns when the server has ended.
pub(super) fn take_over(rendezvous: &mut Rendezvous, certificate: NodeName) -> anyhow::Result<Start> {
    let asked = rendezvous.ask((SERVER, Request::TakeOver { certificate }), HANDOVER_DEADLINE);
    let (handover, descriptors, mut stream) = asked.context("the mount's process does not hand over")?;
    let Ok([device, lock]) = <[_; 2]>::try_from(descriptors) else {
        bail!("the mount's process has sent no descriptors");
    };
    parcel::send(&stream, &(), &[])?;
    let (leaves, _) = parcel::receive::<Reply<()>>(&stream).context("the mount's process goes on")?;
    leaves.map_err(anyhow::Error::msg)?;
    *rendezvous = Rendezvous::inherit(lock);
    stream.read_to_end(&mut Vec::new())?;
    Ok(Start::Resumed(handover, device))
}

/// What a server answers with.
pub(super) struct Server<'a> {
    pub(super) rendezvous: &'a Rendezvous,
    pub(super) mounted: &'a Mounted,
    pub(super) certificate: NodeName,
    pub(super) metrics: Page,
}

pub(super) fn listen(rendezvous: &Rendezvous) -> io::Result<UnixListener> {
    let listener = rendezvous.listen(SERVER)?;
    listener.set_nonblocking(true)?;
    UnixListener::from_std(listener)
}

impl Server<'_> {
    /// Returns when somebody has asked it to stop. After a handover, it ends the process.
    pub(super) async fn run(&self, listener: UnixListener, guard: &mut Option<Guard>) {
        let mut keepers = VecDeque::new();
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                tokio::time::sleep(STEP_DEADLINE / 8).await;
                continue;
            };
            let stream = stream.into_std().and_then(|it| with_deadline(it, STEP_DEADLINE));
            let Ok(((request, _), stream)) = stream.and_then(|it| Ok((parcel::receive(&it)?, it))) else {
                continue;
            };
            let answered = match request {
                Request::Metrics => parcel::send(&stream, &Reply::Ok(self.metrics.text()), &[]),
                Request::Keep => self.mounted.for_keeper().and_then(|(recovery, device)| {
                    parcel::send(&stream, &Reply::Ok(recovery), &[device.as_fd()])?;
                    keepers.truncate(KEEPERS_MAX - 1);
                    keepers.push_front(stream);
                    Ok(())
                }),
                Request::TakeOver { certificate } => {
                    let why = self.hand_over(&stream, certificate, guard).await;
                    tracing::warn!("the mount stays with this process: {why}");
                    parcel::send(&stream, &Reply::<()>::Err(why), &[])
                }
                Request::Stop => {
                    let _ = parcel::send(&stream, &Reply::Ok(()), &[]);
                    // The end of this process closes it.
                    return std::mem::forget(stream);
                }
            };
            if let Err(error) = answered {
                tracing::debug!(%error, ?request, "a request is not answered");
            }
        }
    }

    /// Returns only if the mount stays here, with the reason.
    async fn hand_over(&self, stream: &UnixStream, certificate: NodeName, guard: &mut Option<Guard>) -> String {
        if certificate != self.certificate {
            return format!("its session belongs to {}, not to {certificate}", self.certificate);
        }
        tracing::info!("handing the mount over to another process");
        let mut leave = |handover: &Handover, device: BorrowedFd<'_>| {
            let agreed = parcel::send(stream, &Reply::Ok(handover), &[device, self.rendezvous.descriptor()])
                .and_then(|()| parcel::receive::<()>(stream))
                .and_then(|_| parcel::send(stream, &Reply::Ok(()), &[]));
            if let Err(error) = agreed {
                return error;
            }
            *guard = None;
            // Neither the session nor the mount may be closed.
            std::process::exit(0)
        };
        self.mounted.hand_over(&mut leave).await.to_string()
    }
}
