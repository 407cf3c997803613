//! The incarnation of this node: a number that rises with every start, so that the metadata group
//! can tell late messages of an earlier process from those of the current one.
//!
//! It consists of a time in milliseconds and 20 random bits. The time is the clock's, or one more
//! than at the last start if the clock went back. The random bits tell two processes apart that run
//! on copies of one directory. If a node gets a new disk, the last number is gone, so the clock has
//! to be right.

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Read, Seek, Write};
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use dfs_common::{Incarnation, Result};

use super::start_error::StartError;

const LOT_BITS: u32 = 20;

/// Start of the file's only line, `dfs-starts 1 MILLISECONDS CRC`. Its length is fixed, so that it
/// can be replaced in place even when the disk is full.
const HEAD: &str = "dfs-starts 1";

fn line(start_ms: u64) -> String {
    let what = format!("{HEAD} {start_ms:020}");
    let crc = crc32c::crc32c(what.as_bytes());
    format!("{what} {crc:08x}\n")
}

/// The time in a line; `None` if the line is torn or not ours.
fn parse(text: &str) -> Option<u64> {
    let start_ms = text.strip_prefix(HEAD)?.strip_prefix(' ')?.get(..20)?.parse().ok()?;
    (line(start_ms) == text).then_some(start_ms)
}

/// Time and incarnation of the start that follows `last_ms`.
fn next(last_ms: Option<u64>, clock_ms: u64, lot: u32) -> (u64, Incarnation) {
    let start_ms = clock_ms.max(last_ms.map_or(0, |last| last.saturating_add(1)));
    let lot = u64::from(lot) & ((1 << LOT_BITS) - 1);
    (start_ms, Incarnation(start_ms << LOT_BITS | lot))
}

/// Chooses this start's incarnation and records it before anybody sees it. The caller holds the
/// directory's lock.
pub(super) fn begin(directory: &Path) -> Result<Incarnation> {
    let at = directory.join("starts");
    let unwritable = |source: std::io::Error| StartError::Record { at: at.clone(), source };
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(&at)
        .map_err(unwritable)?;
    let mut text = String::new();
    // It has one short line.
    let read = (&file).take(4 << 10).read_to_string(&mut text);
    let last_ms = read.ok().and_then(|_| parse(&text));
    if last_ms.is_none() && !text.is_empty() {
        tracing::warn!(file = %at.display(), "the number of the last start is damaged; using the clock");
    }
    let clock_ms = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(0));
    let mut lot = [0; 4];
    getrandom::fill(&mut lot).map_err(StartError::Lot)?;
    let (start_ms, incarnation) = next(last_ms, clock_ms, u32::from_le_bytes(lot));
    let written = file
        .rewind()
        .and_then(|()| file.write_all(line(start_ms).as_bytes()))
        .and_then(|()| file.sync_all())
        .and_then(|()| File::open(directory)?.sync_all());
    match written {
        Ok(()) => {}
        // The file does not exist yet and the disk is full. The next start relies on the clock.
        Err(error) if error.kind() == ErrorKind::StorageFull => {
            tracing::warn!(file = %at.display(), "no room to record the number of this start");
        }
        Err(error) => return Err(unwritable(error).into()),
    }
    Ok(incarnation)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts_are_numbered_in_order_also_when_the_clock_goes_back() {
        let (first, a) = next(None, 1_000, u32::MAX);
        let (second, b) = next(Some(first), 1_000, 0);
        let (third, c) = next(Some(second), 5, u32::MAX);
        let (_, d) = next(Some(third), 9_000, 0);
        assert!(a < b && b < c && c < d, "{a} {b} {c} {d}");
    }

    #[test]
    fn the_number_outlives_the_process_and_damage_costs_no_start() {
        let directory = tempfile::tempdir().unwrap();
        let first = begin(directory.path()).unwrap();
        let second = begin(directory.path()).unwrap();
        assert!(second > first);
        // As if the clock had been far ahead at the last start.
        let ahead = 1 << 43;
        std::fs::write(directory.path().join("starts"), line(ahead)).unwrap();
        assert!(begin(directory.path()).unwrap().0 >> LOT_BITS > ahead);
        // With a damaged file only the clock counts. The result is not compared with `second`,
        // which may be from the same millisecond, where the random bits decide.
        let clock = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
        for damage in [&b"dfs-starts 1 0000000000000000"[..], &[0xff; 34], b""] {
            std::fs::write(directory.path().join("starts"), damage).unwrap();
            let before = clock();
            let start_ms = u128::from(begin(directory.path()).unwrap().0 >> LOT_BITS);
            assert!((before..=clock()).contains(&start_ms), "{start_ms} from {before}");
        }
    }

    #[test]
    fn a_line_has_its_golden_form() {
        let text = line(1_764_122_222_333);
        assert_eq!(parse(&text), Some(1_764_122_222_333));
        assert_eq!(text, line(parse(&text).unwrap()));
        assert!(text.starts_with("dfs-starts 1 00000001764122222333 "));
        assert_eq!(parse(&text.replace("333", "334")), None);
    }

    #[test]
    fn damaged_lines() {
        dfs_fuzz::decoder(&[line(17).into_bytes()], 8 << 10, dfs_fuzz::no_checksums, |bytes| {
            assert!(matches!(parse(&String::from_utf8_lossy(bytes)), None | Some(17)));
        });
    }
}
