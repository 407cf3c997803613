//! Checks decoders of bytes: whatever a disk contains or a peer sends, they neither panic nor take
//! memory without a bound.

use std::fmt::Write as _;
use std::hint::black_box;
use std::time::{Duration, Instant};

use crate::fuzzer::Fuzzer;

/// Damaged copies of each sample. `FUZZ_SEEDS` sets another number. With `FUZZ_SECONDS`, each
/// decoder gets further copies until that time is over.
const COPIES: u64 = 20_000;

/// Characters that separate the parts of our text formats, or begin other kinds of values.
const TEXT: &[u8] = b" \n\t/:=.,-+%\"{}[]0189azAZ";

/// The bytes that were being decoded, printed if the decoder panics.
struct Decoding<'b> {
    copy: u64,
    bytes: &'b [u8],
}

impl Drop for Decoding<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let hex = self.bytes.iter().fold(String::new(), |mut hex, byte| {
                let _ = write!(hex, "{byte:02x}");
                hex
            });
            eprintln!("copy {}, {} bytes: {hex}", self.copy, self.bytes.len());
        }
    }
}

/// For [`decoder`]: there are no checksums to restore.
pub const fn no_checksums(_: &mut [u8]) {}

/// Passes damaged copies of the valid `samples` to `decode`. Fails if it panics or has more than
/// `memory_max_bytes` allocated at any time.
///
/// `mend` restores the checksums of a copy, so that the damage gets past them.
pub fn decoder<T>(samples: &[Vec<u8>], memory_max_bytes: u64, mend: impl Fn(&mut [u8]), decode: impl Fn(&[u8]) -> T) {
    let copies = variable("FUZZ_SEEDS").unwrap_or(COPIES);
    let (start, time) = (
        Instant::now(),
        Duration::from_secs(variable("FUZZ_SECONDS").unwrap_or(0)),
    );
    for copy in (0..u64::MAX).take_while(|copy| *copy < copies || start.elapsed() < time) {
        for sample in samples {
            let mut fuzzer = Fuzzer::new(copy);
            let mut bytes = sample.clone();
            fuzzer.damage(&mut bytes);
            if fuzzer.below(8) != 0 {
                mend(&mut bytes);
            }
            let decoding = Decoding { copy, bytes: &bytes };
            let decoded = || drop(black_box(decode(decoding.bytes)));
            let taken = allocation_counter::measure(decoded).bytes_max;
            assert!(taken <= memory_max_bytes, "the decoder has taken {taken} bytes");
        }
    }
}

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

impl Fuzzer {
    /// Changes up to four places.
    fn damage(&mut self, bytes: &mut Vec<u8>) {
        for _ in 0..=self.below(4) {
            let length = bytes.len() as u64;
            let at = self.below(length + 1) as usize;
            let end = at + self.below(length - at as u64 + 1).min(64) as usize;
            match self.below(10) {
                0 => bytes.truncate(at),
                1 => drop(bytes.drain(at..end)),
                2 => {
                    let piece = bytes[at..end].to_vec();
                    let to = self.below(length + 1) as usize;
                    drop(bytes.splice(to..to, piece));
                }
                3 => bytes.resize(at.max(1) + end, self.next() as u8),
                4..=5 => {
                    let character = TEXT[self.below(TEXT.len() as u64) as usize];
                    bytes[at..].iter_mut().take(1).for_each(|byte| *byte = character);
                }
                6 => bytes[at..]
                    .iter_mut()
                    .take(1)
                    .for_each(|byte| *byte ^= 1 << self.below(8)),
                // Lengths, counts and offsets: mostly near the limits of their types.
                _ => {
                    let size = [2, 4, 8][self.below(3) as usize];
                    let number = self.number(8 * size as u32).to_le_bytes();
                    // Most of our formats align integers to two bytes.
                    let field = bytes[at / 2 * 2..].iter_mut().take(size);
                    field.zip(number).for_each(|(byte, new)| *byte = new);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decoder_that_trusts_a_length_is_found() {
        let reserve = |bytes: &[u8]| {
            let length = bytes.first_chunk().map_or(0, |length| u32::from_le_bytes(*length));
            Vec::<u8>::with_capacity(length as usize % (64 << 20))
        };
        let samples = [vec![4, 0, 0, 0, 1, 2, 3, 4]];
        let found = std::panic::catch_unwind(|| decoder(&samples, 1 << 20, no_checksums, reserve));
        assert!(found.is_err());
        decoder(&samples, 1 << 10, no_checksums, <[u8]>::to_vec);
    }
}
