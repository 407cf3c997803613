//! Writes and compares the data of files. Neither reads a hole.

use bytes::Bytes;
use dfs_common::units::BLOCK_SIZE_BYTES;
use futures_util::stream::{self, StreamExt as _};

use super::ends::{Content, File, Run};
use super::job::Sample;
use crate::error::{Error, Result};
use crate::format::{PIECE_BYTES, Totals};
use crate::tally::Tally;

/// Pieces of one file that are read at the same time.
const READS: usize = 2;
pub(crate) const PIECE_BLOCKS: usize = PIECE_BYTES as usize / BLOCK_SIZE_BYTES;

pub(crate) fn is_zero(bytes: &[u8]) -> bool {
    bytes
        .chunks(BLOCK_SIZE_BYTES)
        .all(|block| block == &[0; BLOCK_SIZE_BYTES][..block.len()])
}

/// Blocks of zeros become holes.
pub(crate) fn runs_without_zeros(offset: u64, bytes: &Bytes) -> Vec<Run> {
    runs_with(offset, bytes, |_| false)
}

/// The same, except for the blocks that `is_stored`, by their number in `bytes`.
pub(crate) fn runs_with(offset: u64, bytes: &Bytes, is_stored: impl Fn(usize) -> bool) -> Vec<Run> {
    let blocks = bytes.chunks(BLOCK_SIZE_BYTES).enumerate();
    let holes: Vec<bool> = blocks.map(|(at, block)| !is_stored(at) && is_zero(block)).collect();
    let (mut runs, mut at) = (Vec::new(), 0);
    for alike in holes.chunk_by(|one, next| one == next) {
        let end = bytes.len().min(at + alike.len() * BLOCK_SIZE_BYTES);
        runs.extend((!alike[0]).then(|| Run {
            offset: offset + at as u64,
            bytes: bytes.slice(at..end),
        }));
        at = end;
    }
    runs
}

/// Counts one entry as done, a large file gradually.
pub(super) struct Progress<'a> {
    pub(super) tally: &'a Tally,
    length: u64,
    reached: u64,
}

impl<'a> Progress<'a> {
    pub(super) const fn new(tally: &'a Tally, length: u64) -> Self {
        Self {
            tally,
            length,
            reached: 0,
        }
    }

    fn reach(&mut self, offset: u64) {
        let bytes = offset.min(self.length).saturating_sub(self.reached);
        self.reached += bytes;
        self.tally.advance(Totals { entries: 0, bytes });
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.reach(self.length);
        self.tally.advance(Totals { entries: 1, bytes: 0 });
    }
}

/// Writes the pieces from `first` on into a file that has `old_length` bytes, and sets its length.
pub(super) async fn write(
    file: &dyn File,
    content: &dyn Content,
    (first, old_length): (u64, u64),
    progress: &mut Progress<'_>,
) -> Result<()> {
    let length = progress.length;
    let indexes = std::iter::successors(content.next(first), |index| content.next(index + 1));
    let mut pieces = stream::iter(indexes.take_while(|index| index.saturating_mul(PIECE_BYTES) < length))
        .map(|index| async move { (index * PIECE_BYTES, content.read(index).await) })
        .buffered(READS);
    while let Some((start, runs)) = pieces.next().await {
        let runs = runs?;
        let covered: u64 = runs.iter().map(|run| run.bytes.len() as u64).sum();
        if start < old_length && covered < PIECE_BYTES.min(length - start) {
            file.punch(start, PIECE_BYTES.min(old_length - start)).await?;
        }
        for run in runs {
            file.write(run).await?;
        }
        progress.tally.note_moved(covered as usize);
        progress.reach(start + PIECE_BYTES);
        // Local files never make the task wait, and it must be able to end.
        tokio::task::yield_now().await;
    }
    file.set_length(length).await
}

/// A piece up to the end of its last run, and which of its blocks have data.
fn flatten(index: u64, runs: &[Run]) -> (Vec<u8>, [bool; PIECE_BLOCKS]) {
    let (mut bytes, mut blocks) = (Vec::new(), [false; PIECE_BLOCKS]);
    for run in runs {
        let start = (run.offset - index * PIECE_BYTES) as usize;
        bytes.resize(start, 0);
        bytes.extend_from_slice(&run.bytes);
        let reached = blocks.iter_mut().take(bytes.len().div_ceil(BLOCK_SIZE_BYTES));
        reached.skip(start / BLOCK_SIZE_BYTES).for_each(|it| *it = true);
    }
    (bytes, blocks)
}

/// How a stored block of zeros counts where the original has a hole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Zeros {
    /// As the same. Not every file system has holes, so a check cannot demand them.
    EqualHoles,
    /// As a difference.
    FillHoles,
}

pub(super) struct Comparison<'a> {
    pub(super) original: &'a dyn Content,
    pub(super) copy: &'a dyn Content,
    /// It reads only the pieces that the sample has of a file with this key.
    pub(super) sample: (Sample, u64),
    pub(super) zeros: Zeros,
}

impl Comparison<'_> {
    async fn differs_in(&self, index: u64) -> Result<bool> {
        let found = async { self.copy.read(index).await.map_err(Error::of_copy) };
        let (wanted, found) = tokio::try_join!(self.original.read(index), found)?;
        if wanted == found {
            return Ok(false);
        }
        let [(mut wanted, needed), (mut found, stored)] = [wanted, found].map(|runs| flatten(index, &runs));
        wanted.resize(wanted.len().max(found.len()), 0);
        found.resize(wanted.len(), 0);
        let fills_hole = stored.into_iter().zip(needed).any(|(stored, needed)| stored && !needed);
        Ok(wanted != found || (self.zeros == Zeros::FillHoles && fills_hole))
    }

    /// The first piece before `end` that differs.
    pub(super) async fn first_difference(&self, end: u64, progress: &mut Progress<'_>) -> Result<Option<u64>> {
        let (mut from, (sample, key)) = (0, self.sample);
        while let Some(index) = self.original.next(from).into_iter().chain(self.copy.next(from)).min()
            && index < end
        {
            if sample.has(key, index) {
                if self.differs_in(index).await? {
                    return Ok(Some(index));
                }
                tokio::task::yield_now().await;
            }
            from = index + 1;
            progress.reach(from.saturating_mul(PIECE_BYTES));
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::local::{Holes, LocalContent};

    struct Counted(std::fs::File, AtomicUsize);

    #[async_trait::async_trait]
    impl File for Counted {
        async fn write(&self, run: Run) -> Result<()> {
            self.1.fetch_add(run.bytes.len(), Ordering::Relaxed);
            Ok(self.0.write_all_at(&run.bytes, run.offset)?)
        }

        async fn punch(&self, _: u64, _: u64) -> Result<()> {
            panic!("a new file has nothing to punch")
        }

        async fn set_length(&self, length: u64) -> Result<()> {
            Ok(self.0.set_len(length)?)
        }

        async fn sync(&self) -> Result<()> {
            Ok(())
        }
    }

    fn file(length: u64, parts: &[(u64, &[u8])]) -> std::fs::File {
        let file = tempfile::tempfile_in("/dev/shm").unwrap();
        file.set_len(length).unwrap();
        for (offset, bytes) in parts {
            file.write_all_at(bytes, *offset).unwrap();
        }
        file
    }

    fn content(file: &std::fs::File, holes: Holes) -> LocalContent {
        LocalContent::new(file.try_clone().unwrap(), holes, Error::Source).unwrap()
    }

    async fn copied(source: &std::fs::File, holes: Holes) -> (std::fs::File, usize) {
        let (target, tally) = (Counted(file(0, &[]), AtomicUsize::new(0)), Tally::default());
        let mut progress = Progress::new(&tally, source.metadata().unwrap().len());
        write(&target, &content(source, holes), (0, 0), &mut progress)
            .await
            .unwrap();
        (target.0, target.1.into_inner())
    }

    async fn difference(files: [&std::fs::File; 2], zeros: Zeros) -> Option<u64> {
        let ([one, other], tally) = (files.map(|it| content(it, Holes::Reported)), Tally::default());
        let mut progress = Progress::new(&tally, 0);
        let comparison = Comparison {
            original: &one,
            copy: &other,
            sample: (Sample::ALL, 0),
            zeros,
        };
        let found = comparison.first_difference(u64::MAX, &mut progress);
        found.await.unwrap().map(|piece| piece * PIECE_BYTES)
    }

    #[tokio::test]
    async fn a_terabyte_of_holes_is_neither_read_nor_written() {
        let length = 1 << 40;
        let source = file(length, &[(4096, &[1; 4096]), (1 << 39, &[2; 8192])]);
        let (target, written) = copied(&source, Holes::Reported).await;
        assert_eq!((target.metadata().unwrap().len(), written), (length, 3 * 4096));
        assert_eq!(difference([&source, &target], Zeros::EqualHoles).await, None);
        // Data in the target, where the source has a hole.
        target.write_all_at(b"x", 1 << 38).unwrap();
        assert_eq!(difference([&source, &target], Zeros::EqualHoles).await, Some(1 << 38));
    }

    #[tokio::test]
    async fn a_copy_may_have_more_holes_than_its_original_but_not_fewer() {
        let sparse = file(3 << 20, &[(5, b"a")]);
        let filled = file(3 << 20, &[(5, b"a"), (2 << 20, &[0; 4096])]);
        assert_eq!(difference([&sparse, &filled], Zeros::FillHoles).await, Some(2 << 20));
        assert_eq!(difference([&filled, &sparse], Zeros::FillHoles).await, None);
        assert_eq!(difference([&sparse, &filled], Zeros::EqualHoles).await, None);
    }

    #[tokio::test]
    async fn zeros_become_holes_only_if_the_source_cannot_report_its_own() {
        let length = (2 << 20) + 5;
        let source = file(0, &[(0, &vec![0; length]), ((1 << 20) - 1, b"ab")]);
        for (holes, expected) in [(Holes::Reported, length), (Holes::Zeros, 8192)] {
            let (target, written) = copied(&source, holes).await;
            assert_eq!((target.metadata().unwrap().len(), written), (length as u64, expected));
            assert_eq!(difference([&source, &target], Zeros::EqualHoles).await, None);
        }
    }
}
