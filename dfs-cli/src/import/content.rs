//! Copies and compares the bytes of two files. Neither reads the holes that a file system reports.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};

use rustix::fs::{Advice, SeekFrom, fadvise, seek};
use rustix::io::Errno;

use super::tally::{Problem, Tally};

/// The largest request of a mount.
const BUFFER_BYTES: u64 = 1 << 20;

/// The smallest hole in dfs.
const BLOCK_BYTES: usize = 4096;

/// How the holes of the source are found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holes {
    /// Its file system reports them, or at least that the file is smaller than it is long.
    Reported,
    /// Every block of zeros counts as one.
    Zeros,
}

/// Copies the source from `offset` on. The target ends there, and afterwards has the same length.
pub(super) fn copy(
    (source, metadata): (&File, &Metadata),
    target: &File,
    mut offset: u64,
    holes: Holes,
    tally: &Tally,
) -> Result<(), Problem> {
    let length = metadata.len();
    let hides_holes = metadata.blocks() * 512 < length && next_hole(source, 0, length) == length;
    let skips_zeros = holes == Holes::Zeros || hides_holes;
    let mut buffer = vec![0; length.min(BUFFER_BYTES) as usize];
    let mut end_of_target = offset;
    while offset < length {
        let start = next_data(source, offset, length);
        let end = next_hole(source, start, length).min(start + BUFFER_BYTES);
        let bytes = &mut buffer[..(end - start) as usize];
        let count = read(source, bytes, start).map_err(Problem::reading)?;
        let mut at = start;
        let blocks: Vec<&[u8]> = bytes[..count].chunks(BLOCK_BYTES).collect();
        let is_hole = |block: &[u8]| skips_zeros && is_zero(block);
        for run in blocks.chunk_by(|one, next| is_hole(one) == is_hole(next)) {
            let size: usize = run.iter().map(|block| block.len()).sum();
            if !is_hole(run[0]) {
                let data = &bytes[(at - start) as usize..][..size];
                target.write_all_at(data, at).map_err(Problem::writing)?;
                tally.count_written(size as u64);
                end_of_target = at + size as u64;
            }
            at += size as u64;
        }
        if tally.is_stopped() {
            return Err(Problem::writing(Errno::CONNABORTED));
        }
        tally.advance(end - offset);
        offset = end;
    }
    if end_of_target < length {
        target.set_len(length).map_err(Problem::writing)?;
    }
    Ok(())
}

/// How many of the first `length` bytes are the same in both files, rounded down to a buffer unless
/// all are. `advance` is told of the progress.
pub(super) fn common_length(source: &File, target: &File, length: u64, advance: impl Fn(u64)) -> Result<u64, Problem> {
    // What the kernel has kept of the writes would prove nothing about the cluster.
    fadvise(target, 0, None, Advice::DontNeed).map_err(Problem::reading_back)?;
    let size = length.min(BUFFER_BYTES) as usize;
    let (mut expected, mut found) = (vec![0; size], vec![0; size]);
    let mut offset = 0;
    while offset < length {
        let size = (length - offset).min(BUFFER_BYTES) as usize;
        let (expected, found) = (&mut expected[..size], &mut found[..size]);
        let counts = [
            read(source, expected, offset).map_err(Problem::reading)?,
            read(target, found, offset).map_err(Problem::reading_back)?,
        ];
        if counts != [size; 2] || expected != found {
            break;
        }
        let mut next = offset + size as u64;
        if next < length && is_zero(expected) {
            next = next_data(source, next, length).min(next_data(target, next, length));
        }
        advance(next - offset);
        offset = next;
    }
    Ok(offset)
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes
        .chunks(BLOCK_BYTES)
        .all(|block| block == &[0; BLOCK_BYTES][..block.len()])
}

/// A file system that cannot tell has data everywhere.
fn next_data(file: &File, offset: u64, length: u64) -> u64 {
    match seek(file, SeekFrom::Data(offset)) {
        Ok(data) => data.clamp(offset, length),
        Err(Errno::NXIO) => length,
        Err(_) => offset,
    }
}

/// The end of the data that begins at `offset`.
fn next_hole(file: &File, offset: u64, length: u64) -> u64 {
    let hole = seek(file, SeekFrom::Hole(offset)).ok();
    hole.filter(|&hole| hole > offset)
        .map_or(length, |hole| hole.min(length))
}

/// Fills the buffer, unless the file ends before.
fn read(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut count = 0;
    while count < buffer.len() {
        match file.read_at(&mut buffer[count..], offset + count as u64) {
            Ok(0) => break,
            Ok(more) => count += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn file(length: u64, parts: &[(u64, &[u8])]) -> File {
        let file = tempfile::tempfile_in("/dev/shm").unwrap();
        file.set_len(length).unwrap();
        for (offset, bytes) in parts {
            file.write_all_at(bytes, *offset).unwrap();
        }
        file
    }

    fn copied(source: &File, holes: Holes) -> (File, u64) {
        let (target, tally) = (file(0, &[]), Tally::default());
        copy((source, &source.metadata().unwrap()), &target, 0, holes, &tally).unwrap();
        (target, tally.written_bytes())
    }

    #[test]
    fn a_terabyte_of_holes_is_neither_read_nor_written() {
        let length = 1 << 40;
        let source = file(length, &[(4096, &[1; 4096]), (1 << 39, &[2; 8192])]);
        let (target, written) = copied(&source, Holes::Reported);
        assert_eq!((target.metadata().unwrap().len(), written), (length, 3 * 4096));
        assert_eq!(common_length(&source, &target, length, drop).unwrap(), length);
        // Data in the target, where the source has a hole.
        target.write_all_at(b"x", 1 << 38).unwrap();
        assert_eq!(common_length(&source, &target, length, drop).unwrap(), 1 << 38);
    }

    #[test]
    fn zeros_become_holes_only_if_the_source_cannot_report_its_own() {
        let source = file(0, &[(0, &vec![0; 2 * MIB as usize + 5]), (MIB - 1, b"ab")]);
        for (holes, expected) in [(Holes::Reported, 2 * MIB + 5), (Holes::Zeros, 8192)] {
            let (target, written) = copied(&source, holes);
            assert_eq!(written, expected);
            assert_eq!(common_length(&source, &target, 2 * MIB + 5, drop).unwrap(), 2 * MIB + 5);
        }
    }
}
