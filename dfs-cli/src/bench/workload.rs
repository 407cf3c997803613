//! The workload: small files, then a large one. One thread, one operation at a time.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Advice, fadvise};
use tokio_util::sync::CancellationToken;

use super::measure::{Row, Timer};

const SMALL_BYTES: usize = 4 << 10;

/// More small files than this would only make the run longer on a fast disk.
const SMALL_FILES_MAX: usize = 20_000;

/// Bytes that are read or written at once in the large file.
const PIECE_BYTES: usize = 1 << 20;

/// The large file is at most 512 MiB.
const PIECES_MAX: usize = 512;

/// Equal parts of the time limit.
const ROWS: u32 = 8;

/// Why there is no result.
#[derive(Debug, thiserror::Error)]
pub(super) enum Abort {
    #[error("interrupted")]
    Interrupted,
    #[error("{work}")]
    Failed { work: &'static str, source: io::Error },
}

/// Measures in an empty directory.
#[derive(Debug)]
pub(super) struct Workload<'a> {
    pub(super) directory: &'a Path,
    pub(super) limit: Duration,
    pub(super) stop: &'a CancellationToken,
}

impl Workload<'_> {
    pub(super) fn run(&self) -> Result<Vec<Row>, Abort> {
        let content = noise(PIECE_BYTES);
        let mut rows = self.small_files(&content[..SMALL_BYTES])?;
        rows.extend(self.large_file(&content)?);
        Ok(rows)
    }

    fn small_files(&self, content: &[u8]) -> Result<Vec<Row>, Abort> {
        let path = |number: usize| self.directory.join(format!("small-{number}"));
        let renamed = |number: usize| self.directory.join(format!("renamed-{number}"));
        let create = self.repeat("create+fsync", SMALL_FILES_MAX, |number| {
            let mut file = File::create_new(path(number))?;
            file.write_all(content)?;
            file.sync_all()
        })?;
        let count = create.operations as usize;
        let stat = self.repeat("stat", count, |number| fs::symlink_metadata(path(number)).map(drop))?;
        for number in 0..count {
            File::open(path(number))
                .and_then(|file| forget(&file))
                .map_err(|source| Abort::Failed { work: "read", source })?;
        }
        let read = self.repeat("read", count, |number| {
            let found = fs::read(path(number))?;
            if found == content {
                Ok(())
            } else {
                Err(io::ErrorKind::InvalidData.into())
            }
        })?;
        let rename = self.repeat("rename", count, |number| fs::rename(path(number), renamed(number)))?;
        // The time may have been over before all were renamed.
        let last = rename.operations as usize;
        let unlink = self.repeat("unlink", count, |number| {
            fs::remove_file(if number < last { renamed(number) } else { path(number) })
        })?;
        Ok(vec![create, stat, read, rename, unlink])
    }

    fn large_file(&self, piece: &[u8]) -> Result<Vec<Row>, Abort> {
        let path: PathBuf = self.directory.join("large");
        let failed = |work| move |source| Abort::Failed { work, source };

        let work = "sequential write";
        let mut file = File::create_new(&path).map_err(failed(work))?;
        let mut timer = Timer::start(self.limit / ROWS);
        let mut pieces = 0;
        while pieces < PIECES_MAX && !timer.is_over() {
            self.check()?;
            timer.time(|| file.write_all(piece)).map_err(failed(work))?;
            pieces += 1;
        }
        // Without this, it would measure how fast memory is.
        file.sync_all().map_err(failed(work))?;
        let write = timer.end(work).moving(PIECE_BYTES);

        let work = "sequential read";
        let mut file = File::open(&path).map_err(failed(work))?;
        forget(&file).map_err(failed(work))?;
        let mut buffer = vec![0; PIECE_BYTES];
        let read = self.repeat(work, pieces, |_| file.read_exact(&mut buffer))?;

        let work = "random 4k read";
        forget(&file).map_err(failed(work))?;
        fadvise(&file, 0, None, Advice::Random).map_err(|error| failed(work)(error.into()))?;
        let blocks = shuffled(pieces * PIECE_BYTES / SMALL_BYTES);
        let random = self.repeat(work, blocks.len(), |number| {
            file.read_exact_at(&mut buffer[..SMALL_BYTES], blocks[number] * SMALL_BYTES as u64)
        })?;
        Ok(vec![write, read.moving(PIECE_BYTES), random])
    }

    /// Repeats an operation `count` times, or until its part of the time is over.
    fn repeat(
        &self,
        work: &'static str,
        count: usize,
        mut operation: impl FnMut(usize) -> io::Result<()>,
    ) -> Result<Row, Abort> {
        let mut timer = Timer::start(self.limit / ROWS);
        for number in 0..count {
            self.check()?;
            timer
                .time(|| operation(number))
                .map_err(|source| Abort::Failed { work, source })?;
            if timer.is_over() {
                break;
            }
        }
        Ok(timer.end(work))
    }

    fn check(&self) -> Result<(), Abort> {
        if self.stop.is_cancelled() {
            Err(Abort::Interrupted)
        } else {
            Ok(())
        }
    }
}

/// Drops the pages of a synced file from the kernel's memory.
fn forget(file: &File) -> io::Result<()> {
    Ok(fadvise(file, 0, None, Advice::DontNeed)?)
}

/// xorshift64. The same numbers in every run, so that results can be compared.
fn numbers() -> impl Iterator<Item = u64> {
    std::iter::successors(Some(0x9E37_79B9_7F4A_7C15_u64), |&last| {
        let a = last ^ (last << 13);
        let b = a ^ (a >> 7);
        Some(b ^ (b << 17))
    })
}

/// Bytes that no disk can compress.
fn noise(length: usize) -> Vec<u8> {
    numbers().flat_map(u64::to_le_bytes).take(length).collect()
}

/// The numbers below `count` in random order. None occurs twice, so none is in memory already.
fn shuffled(count: usize) -> Vec<u64> {
    let mut order: Vec<u64> = (0..count as u64).collect();
    for (at, number) in (1..count).rev().zip(numbers()) {
        order.swap(at, (number % (at as u64 + 1)) as usize);
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_block_is_read_once_and_in_no_order() {
        let order = shuffled(1000);
        let neighbours = order.windows(2).filter(|pair| pair[1] == pair[0] + 1).count();
        assert!(neighbours < 10, "{neighbours}");
        let mut sorted = order;
        sorted.sort_unstable();
        assert!(sorted.into_iter().eq(0..1000));
    }

    #[test]
    fn the_workload_measures_every_row_and_can_be_stopped() {
        let scratch = tempfile::tempdir().unwrap();
        let stop = CancellationToken::new();
        let workload = Workload {
            directory: scratch.path(),
            limit: Duration::from_millis(400),
            stop: &stop,
        };
        let rows = workload.run().unwrap();
        assert_eq!(rows.len(), ROWS as usize);
        assert!(
            rows.iter().all(|row| row.operations > 0 && row.p50_us <= row.p99_us),
            "{rows:?}"
        );
        stop.cancel();
        assert!(matches!(workload.run(), Err(Abort::Interrupted)));
    }
}
