//! A command that runs again must get the same standard input again.

use std::io::{IsTerminal, stdin};
use std::os::fd::OwnedFd;

use rustix::fs::{SeekFrom, inotify};

#[derive(Debug)]
pub(super) enum Input {
    /// Whoever has typed can type again.
    Terminal,
    /// A file, and where the input begins in it.
    File(u64),
    /// A pipe, and what reports that it was read.
    Stream(Option<OwnedFd>),
}

impl Input {
    pub(super) fn note() -> Self {
        if stdin().is_terminal() {
            return Self::Terminal;
        }
        let watch = || {
            let events = inotify::init(inotify::CreateFlags::CLOEXEC).ok()?;
            inotify::add_watch(&events, "/proc/self/fd/0", inotify::WatchFlags::ACCESS).ok()?;
            Some(events)
        };
        rustix::fs::tell(stdin()).map_or_else(|_| Self::Stream(watch()), Self::File)
    }

    /// Whether the input is at its beginning again.
    pub(super) fn rewind(&self) -> bool {
        match self {
            Self::Terminal => true,
            Self::File(start) => rustix::fs::seek(stdin(), SeekFrom::Start(*start)).is_ok(),
            Self::Stream(events) => events
                .as_ref()
                .is_some_and(|events| rustix::io::ioctl_fionread(events) == Ok(0)),
        }
    }
}
