//! Manages the room on a metadata server's disk.
//!
//! A metadata server cannot refuse what the group has committed: it has to log and apply it. So
//! some room is reserved for operations that must work on a full disk: deletions, administration,
//! elections. As the disk fills up, three rules apply in this order:
//!
//! - When its disk is [`RoomLeft::Short`], the leader refuses operations that make the file system
//!   larger.
//! - A file, the ballast, reserves room that no other program can take. It is removed when the disk
//!   is full, and made again when the disk has room for it without becoming short.
//! - When even that room is used up, writers wait for as long as it takes and then continue. The
//!   log and snapshots wait first: the last bytes are for the store of the applied state, which
//!   cannot recover from a failed write.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use dfs_common::wire::meta::DiskRoom;
use dfs_common::{DiskCall, Meaning, Scarce, errno};
use parking_lot::Mutex;
use rustix::fs::{FallocateFlags, fallocate, statvfs};

use crate::patience::PAUSES;

const BALLAST: &str = "ballast";

/// Reserved room is counted in units. A unit is this fraction of the disk, within bounds.
const UNIT_FRACTION: u64 = 64;
const UNIT_MIN_BYTES: u64 = 16 << 20;
const UNIT_MAX_BYTES: u64 = 64 << 20;

/// The unit of a server whose state is small and changes rarely.
const UNIT_SMALL_BYTES: u64 = 8 << 20;

/// Units in the ballast, and units that must be free beside it. With fewer, the disk is short.
const BALLAST_UNITS: u64 = 2;
const SHORT_UNITS: u64 = 2;

/// Extra units that must be free before the ballast is made, so that the disk does not become short
/// again at once.
const AGAIN_UNITS: u64 = 1;

/// With less free space than this, the applied state is not written.
const FLOOR_BYTES: u64 = 4 << 20;

/// The log and snapshots leave this much free for the applied state.
const RESERVED_BYTES: u64 = 8 << 20;

/// With less free space than this, the ballast is removed.
const BALLAST_GOES_BYTES: u64 = RESERVED_BYTES + (4 << 20);

/// In the store of the applied state, a batch takes at most this many times its size, with its redo
/// record.
const STATE_TIMES: u64 = 3;

/// How much room a disk has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RoomLeft {
    /// Not even essential operations can be written.
    Out,
    /// Operations that make the file system larger are refused.
    Short,
    Ample,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Nothing,
    MakeBallast,
    RemoveBallast,
}

/// One measurement of a disk.
#[derive(Clone, Copy, Debug, Default)]
struct Measurement {
    total_bytes: u64,
    /// Excludes what only root may use.
    free_bytes: u64,
    has_ballast: bool,
    /// Approximate size of the next snapshot.
    snapshot_bytes: u64,
    unit_max_bytes: u64,
}

impl Measurement {
    fn unit(self) -> u64 {
        (self.total_bytes / UNIT_FRACTION)
            .max(UNIT_MIN_BYTES)
            .min(self.unit_max_bytes)
    }

    fn ballast(self) -> u64 {
        BALLAST_UNITS * self.unit()
    }

    /// With less free space than this, the disk is short.
    fn kept(self) -> u64 {
        let missing = if self.has_ballast { 0 } else { self.ballast() };
        SHORT_UNITS * self.unit() + self.snapshot_bytes + missing
    }

    fn left(self) -> RoomLeft {
        // A disk that could not be measured is assumed to have room.
        if self.total_bytes == 0 || self.free_bytes >= self.kept() {
            RoomLeft::Ample
        } else if self.has_ballast || self.free_bytes > FLOOR_BYTES {
            RoomLeft::Short
        } else {
            RoomLeft::Out
        }
    }

    /// What to do when a caller needs `wanted_bytes` of free space.
    fn step(self, wanted_bytes: u64) -> Step {
        if self.total_bytes == 0 {
            Step::Nothing
        } else if self.has_ballast && self.free_bytes <= BALLAST_GOES_BYTES.max(wanted_bytes) {
            Step::RemoveBallast
        } else if !self.has_ballast && self.free_bytes >= self.kept() + AGAIN_UNITS * self.unit() {
            Step::MakeBallast
        } else {
            Step::Nothing
        }
    }
}

/// The room on one disk; see the module. Every method may block on the disk.
#[derive(Debug)]
pub struct Room {
    directory: PathBuf,
    unit_max_bytes: u64,
    /// Locked while a caller measures the disk and creates or removes the ballast.
    ballast: Mutex<Ballast>,
    /// Refusals and health both follow from it, so they cannot disagree.
    last: Mutex<Measurement>,
    snapshot_bytes: AtomicU64,
    /// Bytes logged since the last snapshot. The next one is larger by at most this.
    logged_bytes: AtomicU64,
    closing: AtomicBool,
}

#[derive(Debug)]
struct Ballast {
    path: PathBuf,
    is_there: bool,
}

impl Room {
    /// The room on the disk that holds `directory`. Makes the ballast if there is room for it, and
    /// removes it if the disk is full.
    pub fn open(directory: &Path) -> Self {
        Self::with_units_to(UNIT_MAX_BYTES, directory)
    }

    /// The same for a server that writes little. It reserves 16 MiB.
    pub fn open_small(directory: &Path) -> Self {
        Self::with_units_to(UNIT_SMALL_BYTES, directory)
    }

    fn with_units_to(unit_max_bytes: u64, directory: &Path) -> Self {
        let path = directory.join(BALLAST);
        // In a copied directory, the ballast may be a sparse file that reserves nothing.
        let is_there = fs::metadata(&path).is_ok_and(|found| found.len() > 0 && found.blocks() * 512 >= found.len());
        if !is_there {
            let _ = fs::remove_file(&path);
        }
        let this = Self {
            directory: directory.to_owned(),
            unit_max_bytes,
            ballast: Mutex::new(Ballast { path, is_there }),
            last: Mutex::default(),
            snapshot_bytes: AtomicU64::new(0),
            logged_bytes: AtomicU64::new(0),
            closing: AtomicBool::new(false),
        };
        this.look();
        this
    }

    /// Whether a server would have to wait for room on this disk. Changes nothing on it.
    pub fn is_out(directory: &Path) -> bool {
        let ballast = directory.join(BALLAST);
        statvfs(directory).is_ok_and(|found| found.f_bavail * found.f_frsize <= FLOOR_BYTES) && !ballast.exists()
    }

    /// Measures the disk, and makes or removes the ballast. If the disk cannot be measured, the
    /// last measurement still counts.
    pub fn look(&self) -> RoomLeft {
        self.look_for(0).left()
    }

    /// Whether the applied state can take a batch of `batch_bytes`.
    pub fn has_for_state(&self, batch_bytes: u64) -> bool {
        let wanted = FLOOR_BYTES + STATE_TIMES * batch_bytes;
        let look = self.look_for(wanted);
        look.total_bytes == 0 || look.free_bytes > wanted
    }

    /// Checks whether the disk can take `bytes` for anything other than the applied state.
    ///
    /// # Errors
    /// ENOSPC if it cannot.
    pub fn check(&self, bytes: u64) -> io::Result<()> {
        match statvfs(&self.directory) {
            Ok(found) if found.f_bavail * found.f_frsize < bytes + RESERVED_BYTES => {
                Err(io::Error::from_raw_os_error(errno::ENOSPC))
            }
            _ => Ok(()),
        }
    }

    fn look_for(&self, wanted_bytes: u64) -> Measurement {
        let mut ballast = self.ballast.lock();
        let mut look = self.measure(&ballast);
        match look.step(wanted_bytes) {
            Step::Nothing => {}
            Step::MakeBallast => match make(&ballast.path, look.ballast()) {
                Ok(()) => ballast.is_there = true,
                Err(error) => {
                    tracing::debug!(%error, "no space is reserved on this disk yet");
                    let _ = fs::remove_file(&ballast.path);
                }
            },
            Step::RemoveBallast => match fs::remove_file(&ballast.path) {
                Ok(()) => {
                    ballast.is_there = false;
                    tracing::warn!(
                        directory = %self.directory.display(),
                        "the disk is full: its reserved space is released, so that files can still be deleted"
                    );
                }
                Err(error) => tracing::warn!(%error, "the reserved space cannot be released"),
            },
        }
        look = self.measure(&ballast);
        let (before, left) = (std::mem::replace(&mut *self.last.lock(), look).left(), look.left());
        drop(ballast);
        if before != left {
            let free_mib = look.free_bytes >> 20;
            match left {
                RoomLeft::Ample => tracing::info!(free_mib, "there is room on this server's disk again"),
                RoomLeft::Short => {
                    tracing::warn!(free_mib, directory = %self.directory.display(), "this server's disk is nearly full");
                }
                RoomLeft::Out => {
                    tracing::warn!(free_mib, directory = %self.directory.display(), "this server's disk is full: it waits for room");
                }
            }
        }
        look
    }

    fn measure(&self, ballast: &Ballast) -> Measurement {
        let (found, last) = (statvfs(&self.directory).ok(), *self.last.lock());
        Measurement {
            total_bytes: found.as_ref().map_or(last.total_bytes, |it| it.f_blocks * it.f_frsize),
            free_bytes: found.map_or(last.free_bytes, |it| it.f_bavail * it.f_frsize),
            has_ballast: ballast.is_there,
            unit_max_bytes: self.unit_max_bytes,
            snapshot_bytes: self.snapshot_bytes.load(Ordering::Relaxed) + self.logged_bytes.load(Ordering::Relaxed),
        }
    }

    /// The result of the last measurement.
    pub fn left(&self) -> RoomLeft {
        self.last.lock().left()
    }

    /// The last measurement, for people and for the other servers.
    pub fn report(&self) -> DiskRoom {
        let last = *self.last.lock();
        DiskRoom {
            total_bytes: last.total_bytes,
            free_bytes: last.free_bytes,
            kept_bytes: last.kept(),
        }
    }

    /// How much the log has grown since the newest snapshot.
    pub(crate) fn logged_bytes(&self) -> u64 {
        self.logged_bytes.load(Ordering::Relaxed)
    }

    /// Whether the log has grown by more than the newest snapshot takes.
    pub(crate) fn has_log_outgrown_snapshot(&self) -> bool {
        self.logged_bytes() >= self.snapshot_bytes.load(Ordering::Relaxed)
    }

    /// Records the size of the newest snapshot. There must be room for the next one.
    pub fn note_snapshot(&self, bytes: u64) {
        self.snapshot_bytes.store(bytes, Ordering::Relaxed);
        self.logged_bytes.store(0, Ordering::Relaxed);
    }

    /// Records that `bytes` were added to the log.
    pub fn note_logged(&self, bytes: u64) {
        self.logged_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Ends all waiting for room, because the server stops.
    pub fn close(&self) {
        self.closing.store(true, Ordering::Relaxed);
    }

    pub fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Relaxed)
    }

    /// Retries a disk call while there is no room for it. Gives up the ballast first.
    pub fn patiently<T>(&self, call: DiskCall, mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let mut pauses = PAUSES;
        loop {
            match attempt() {
                Err(error) if lacks_space(call, &error) && !self.is_closing() => {
                    self.look();
                    thread::sleep(pauses.next_pause());
                }
                outcome => return outcome,
            }
        }
    }
}

/// Whether the call failed for lack of space.
pub fn lacks_space(call: DiskCall, error: &io::Error) -> bool {
    error.raw_os_error().is_some() && matches!(dfs_disk::meaning(call, error), Meaning::NotNow(Scarce::Space))
}

/// Creates a file with all its blocks allocated, even if the file system cannot reserve space.
fn make(path: &Path, size_bytes: u64) -> io::Result<()> {
    let mut file = File::create(path)?;
    match fallocate(&file, FallocateFlags::empty(), 0, size_bytes) {
        Ok(()) => return Ok(()),
        Err(rustix::io::Errno::OPNOTSUPP) => {}
        Err(error) => return Err(error.into()),
    }
    let part = vec![0x5a; 1 << 20];
    for _ in 0..size_bytes >> 20 {
        file.write_all(&part)?;
    }
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn disk(total_mib: u64, free_kib: u64, has_ballast: bool) -> Measurement {
        Measurement {
            total_bytes: total_mib * MIB,
            free_bytes: free_kib << 10,
            has_ballast,
            snapshot_bytes: 0,
            unit_max_bytes: UNIT_MAX_BYTES,
        }
    }

    #[test]
    fn growth_ends_first_then_the_ballast_goes_then_everybody_waits() {
        // Units of 20 MiB, two of them in the ballast.
        let at = |free_mib: u64, has_ballast| {
            let look = disk(1_280, free_mib << 10, has_ballast);
            (look.left(), look.step(0))
        };
        assert_eq!(at(300, false), (RoomLeft::Ample, Step::MakeBallast));
        assert_eq!(at(260, true), (RoomLeft::Ample, Step::Nothing));
        assert_eq!(at(39, true), (RoomLeft::Short, Step::Nothing));
        assert_eq!(at(12, true), (RoomLeft::Short, Step::RemoveBallast));
        assert_eq!(at(44, false), (RoomLeft::Short, Step::Nothing));
        assert_eq!(at(4, false), (RoomLeft::Out, Step::Nothing));
        assert_eq!(at(99, false), (RoomLeft::Ample, Step::Nothing));
        assert_eq!(at(100, false), (RoomLeft::Ample, Step::MakeBallast));
    }

    #[test]
    fn no_step_undoes_the_one_before_on_a_disk_of_any_size() {
        for total_mib in [64, 100, 300, 1_000, 10_000, 1_000_000] {
            for part in 0..=1_000 {
                let look = disk(total_mib, total_mib * part * 1024 / 1_000, false);
                if look.step(0) == Step::MakeBallast {
                    let after = Measurement {
                        free_bytes: look.free_bytes - look.ballast(),
                        has_ballast: true,
                        ..look
                    };
                    assert_eq!(
                        (after.step(0), after.left()),
                        (Step::Nothing, RoomLeft::Ample),
                        "{look:?}"
                    );
                }
                let full = Measurement {
                    has_ballast: true,
                    ..look
                };
                if full.step(0) == Step::RemoveBallast {
                    let after = Measurement {
                        free_bytes: full.free_bytes + full.ballast(),
                        has_ballast: false,
                        ..full
                    };
                    assert_eq!(
                        (after.step(0), after.left()),
                        (Step::Nothing, RoomLeft::Short),
                        "{full:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_large_batch_of_the_state_takes_the_ballast() {
        let look = disk(1_280, 30 << 10, true);
        assert_eq!(look.step(29 * MIB), Step::Nothing);
        assert_eq!(look.step(30 * MIB), Step::RemoveBallast);
    }

    #[test]
    fn a_snapshot_must_fit() {
        let look = disk(10_000, 600 << 10, true);
        assert_eq!(look.left(), RoomLeft::Ample);
        let large = Measurement {
            snapshot_bytes: 500 * MIB,
            ..look
        };
        assert_eq!(large.left(), RoomLeft::Short);
    }

    #[test]
    fn who_waits_goes_on_or_ends() {
        let directory = tempfile::tempdir().unwrap();
        let room = Room::open(directory.path());
        let mut calls = 0;
        let done = room.patiently(DiskCall::Write, || {
            calls += 1;
            if calls < 4 {
                Err(io::Error::from_raw_os_error(errno::ENOSPC))
            } else {
                Ok(calls)
            }
        });
        assert_eq!(done.unwrap(), 4);
        let broken = room.patiently(DiskCall::Write, || {
            Err::<(), _>(io::Error::from_raw_os_error(errno::EIO))
        });
        assert!(broken.is_err());
        room.close();
        let full = || Err::<(), _>(io::Error::from_raw_os_error(errno::ENOSPC));
        assert!(room.patiently(DiskCall::Write, full).is_err());
    }

    /// Making the ballast can take long, and until then the server refuses new files.
    #[test]
    fn room_is_reported_only_once_it_is_used() {
        let directory = tempfile::tempdir().unwrap();
        let room = Room::open_small(directory.path());
        room.last.lock().free_bytes = 1;
        assert_eq!(room.measure(&room.ballast.lock()).left(), RoomLeft::Ample);
        assert_eq!((room.left(), room.report().free_bytes), (RoomLeft::Short, 1));
        room.look();
        assert!(room.left() == RoomLeft::Ample && room.report().free_bytes > room.report().kept_bytes);
    }
}
