//! Ends the requests of a mount whose process was killed.
//!
//! When a mount's process dies, the kernel fails all requests to it, so nobody waits for answers
//! that will never come. But one of its threads may be waiting in the kernel at that moment: it has
//! asked the kernel to drop cached pages, and one of them is being read through this very mount.
//! Then the process cannot end, and everybody would wait forever. So each mount has a second
//! process, which learns of the death from the kernel and aborts the mount's connection.

use std::path::Path;
use std::process::Stdio;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};

use anyhow::Context;
use dfs_command::system::daemon;
use dfs_command::{Code, Outcome};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open};
use tokio::signal::unix::{SignalKind, signal};

use crate::args::GuardArgs;

/// A process that has not ended after this time waits for its own mount.
const END_DEADLINE: Timespec = Timespec { tv_sec: 2, tv_nsec: 0 };

/// What happens to the connection of a killed mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfKilled {
    Abort,
    /// A keeper may have it, so it is aborted only if the process cannot end.
    Leave,
}

/// The guard of a mount. It is not needed any more when this is dropped.
pub(crate) struct Guard {
    done: Option<mpsc::SyncSender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Guard {
    /// Starts the guard of a mount that this process serves. `None` if it could not abort the
    /// mount.
    pub(crate) fn start(mount_point: &Path, if_killed: IfKilled) -> anyhow::Result<Option<Self>> {
        let is_root = rustix::process::geteuid().is_root();
        if !is_root && !dfs_fuse::Connection::of(mount_point).is_ok_and(|connection| connection.can_abort()) {
            return Ok(None);
        }
        let (mut command, pid) = (daemon::command(&["guard-mount"])?, std::process::id());
        command.arg(mount_point).arg(pid.to_string()).stdout(Stdio::null());
        command.args((if_killed == IfKilled::Leave).then_some("--kept"));
        let (done, finished) = mpsc::sync_channel::<()>(1);
        // The kernel reports the death of the thread that started the child, so this one lives as
        // long as the mount.
        let thread = thread::Builder::new()
            .name("mount-guard".into())
            .spawn(move || match command.spawn() {
                Ok(mut guard) => {
                    let _ = finished.recv();
                    let _ = guard.kill();
                    let _ = guard.wait();
                }
                Err(error) => tracing::warn!(%error, "no guard for this mount"),
            });
        Ok(Some(Self {
            done: Some(done),
            thread: Some(thread.context("no thread for the mount's guard")?),
        }))
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.done = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The guard's own process.
pub fn run(arguments: &GuardArgs) -> Outcome {
    let connection = dfs_fuse::Connection::of(&arguments.mount_point)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut death = signal(SignalKind::user_defined1())?;
        rustix::process::set_parent_process_death_signal(Some(Signal::USR1))?;
        // It may have died before.
        let parent = rustix::process::getppid().map(|pid| pid.as_raw_nonzero().get().unsigned_abs());
        if parent == Some(arguments.process) {
            death.recv().await;
        }
        Ok::<(), std::io::Error>(())
    })?;
    if !(arguments.kept && ends_soon(arguments.process)) {
        connection.abort()?;
    }
    Ok(Code::Ok)
}

fn ends_soon(process: u32) -> bool {
    let opened = Pid::from_raw(process.cast_signed()).map(|pid| pidfd_open(pid, PidfdFlags::empty()));
    match opened {
        // The signal comes again for each further thread of that process that ends.
        Some(Ok(process)) => {
            retry_on_intr(|| poll(&mut [PollFd::new(&process, PollFlags::IN)], Some(&END_DEADLINE))) == Ok(1)
        }
        other => matches!(other, Some(Err(rustix::io::Errno::SRCH))),
    }
}
