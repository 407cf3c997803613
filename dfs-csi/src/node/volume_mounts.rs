//! The driver's side of the mounts of single volumes: it has the mounter start them, is their
//! keeper, and ends them.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use dfs_daemon::mounting::rendezvous::Rendezvous;
use dfs_daemon::mounting::{keeper, parcel};
use parking_lot::Mutex;

use super::binds;
use crate::layout::{Name, NodeDirectory};
use crate::mounter::Request;
use crate::status::{Answer, Code, failed};

/// The kubelet gives a call two minutes.
const MOUNT_DEADLINE: Duration = Duration::from_secs(50);

/// How long a mounter that is being replaced, or a process that is starting or ending, is waited
/// for.
const PATIENCE: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct VolumeMounts {
    directory: NodeDirectory,
    keepers: Mutex<BTreeMap<Name, JoinHandle<()>>>,
}

impl VolumeMounts {
    pub(super) fn new(directory: &NodeDirectory) -> io::Result<Self> {
        Ok(Self {
            directory: directory.prepare(&directory.volumes())?,
            keepers: Mutex::default(),
        })
    }

    pub(super) const fn directory(&self) -> &NodeDirectory {
        &self.directory
    }

    /// The mount point of the volume, which a process serves. So no pod writes to the node's disk.
    pub(super) fn provide(&self, name: &Name) -> Answer<PathBuf> {
        let (mount_point, until) = (self.directory.mount_point(name), Instant::now() + PATIENCE);
        let is_served = || {
            let is_mounted = dfs_fuse::mounts::mounted_on(&mount_point).is_ok_and(|it| it.is_some());
            is_mounted && Rendezvous::open(&self.directory.volume(name)).is_ok_and(|it| it.is_served())
        };
        while !is_served() {
            let why = match self.ask_mounter(name) {
                Ok(Ok(())) if is_served() => break,
                Ok(Ok(())) => "its mount does not reach the driver; check the propagation of mounts".into(),
                Ok(Err(refusal)) => return Err(refusal),
                Err(error) => format!("the node's mounter does not answer: {error}"),
            };
            if Instant::now() > until {
                return Err(Code::Unavailable.because(why));
            }
            thread::sleep(LOOK_EVERY);
        }
        self.keep(name);
        Ok(mount_point)
    }

    fn ask_mounter(&self, name: &Name) -> io::Result<Answer<()>> {
        let stream = Rendezvous::open(&self.directory.0)?.connect(NodeDirectory::MOUNTER_SOCKET, MOUNT_DEADLINE)?;
        parcel::send(&stream, &Request::Mount(name.to_string()), &[])?;
        Ok(parcel::receive(&stream)?.0)
    }

    /// Starts a keeper for the volume's mount, unless it has one.
    pub(super) fn keep(&self, name: &Name) {
        let mut keepers = self.keepers.lock();
        keepers.retain(|_, keeper| !keeper.is_finished());
        let Ok(rendezvous) = Rendezvous::open(&self.directory.volume(name)) else {
            return;
        };
        if keepers.contains_key(name) || !rendezvous.is_served() {
            return;
        }
        let volume = name.clone();
        let keep = move || {
            if let Err(error) = keeper::keep(&rendezvous) {
                tracing::warn!(%volume, %error, "the volume's mount has no keeper");
            }
        };
        match thread::Builder::new().name("keeper".into()).spawn(keep) {
            Ok(keeper) => drop(keepers.insert(name.clone(), keeper)),
            Err(error) => tracing::warn!(volume = %name, %error, "the volume's mount has no keeper"),
        }
    }

    /// Ends the volume's mount, which no pod may have, and removes its credentials.
    pub(super) fn release(&self, name: &Name) -> Answer<()> {
        let (path, mount_point) = (self.directory.volume(name), self.directory.mount_point(name));
        let rendezvous = match Rendezvous::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            opened => opened.map_err(failed("open", &path))?,
        };
        let until = Instant::now() + PATIENCE;
        // With the lock, no process can mount it again.
        while !rendezvous.try_lock().map_err(failed("lock", &path))? {
            if let Err(error) = rendezvous.stop()
                && Instant::now() > until
            {
                return Err(Code::Unavailable.because(format!("the mount of {name} does not end: {error}")));
            }
            thread::sleep(LOOK_EVERY / 10);
        }
        binds::detach(&mount_point)?;
        // This fails while anything is mounted there, so the next step cannot reach the volume.
        match fs::remove_dir(&mount_point) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(failed("remove", &mount_point)(error)),
            _ => fs::remove_dir_all(&path).map_err(failed("remove", &path))?,
        }
        // It ends with the connection. The next mount has another directory.
        self.keepers.lock().remove(name);
        Ok(())
    }
}
