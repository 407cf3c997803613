//! Remembers which head each of the last segments has led to.
//!
//! A server checks its stored records before it signs them. Computing all their hashes again would
//! take seconds under load. One hash of a whole segment shows as well that these are the bytes that
//! this process has written, and where they lead.

use std::collections::VecDeque;

use crate::head::{Hash, Head};

/// About 1 MiB, for 128 MiB of records. Older segments are computed again.
const RECEIPTS_MAX: usize = 32 << 10;

/// A hash of each segment together with the head after it.
#[derive(Clone, Default, derive_more::Debug)]
#[debug("Receipts({} before {next})", hashes.len())]
pub struct Receipts {
    /// Of consecutive segments, the last one first.
    hashes: VecDeque<Option<Hash>>,
    /// The number of the segment after them.
    next: u64,
}

fn hash(segment: &[u8], end: &Head) -> Hash {
    let mut hasher = blake3::Hasher::new();
    hasher.update(blake3::hash(segment).as_bytes()).update(&end.to_bytes());
    *hasher.finalize().as_bytes()
}

impl Receipts {
    /// `number` follows that of the last call. Without `end`, the segment gets no receipt.
    pub(crate) fn add(&mut self, number: u64, segment: &[u8], end: Option<&Head>) {
        self.hashes.truncate(RECEIPTS_MAX - 1);
        self.hashes.push_front(end.map(|end| hash(segment, end)));
        self.next = number + 1;
    }

    /// Whether the segment is known to lead to `end`.
    #[must_use]
    pub fn confirm(&self, number: u64, segment: &[u8], end: &Head) -> bool {
        let age = self.next.checked_sub(number).and_then(|age| age.checked_sub(1));
        let known = age.and_then(|age| *self.hashes.get(age as usize)?);
        known.is_some_and(|known| known == hash(segment, end))
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{SessionId, Timestamp};

    use crate::record::{Actor, Record};
    use crate::trail::{Segment, Trail};

    #[test]
    fn a_segment_whose_lines_are_not_its_records_is_not_confirmed() {
        let record = |action| Record::new(Timestamp::default(), Actor::Group, SessionId(1), action);
        let mut first = Trail::default();
        first.push(&record("create"), u64::MAX);
        let (_, mut unfinished) = first.take_changes().written.remove(0);
        unfinished.pop();
        for (mut trail, action) in [
            (Trail::open(0, 0, unfinished).unwrap(), "create"),
            (Trail::default(), "two\nlines"),
            (Trail::default(), "return\r"),
        ] {
            trail.push(&record(action), u64::MAX);
            while trail.number() < 2 {
                trail.push(&record("create"), u64::MAX);
            }
            let written = trail.take_changes().written;
            for (number, is_sound) in [(0, false), (1, true)] {
                let (bytes, end) = (&written[number].1, Segment::read(&written[number + 1].1).unwrap().start);
                assert_eq!(Segment::read(bytes).unwrap().end() == end, is_sound);
                assert_eq!(trail.receipts().confirm(number as u64, bytes, &end), is_sound);
            }
        }
    }

    #[test]
    fn only_the_written_bytes_with_their_own_end_are_confirmed() {
        let mut trail = Trail::default();
        for number in 0..1_000 {
            let record = Record::new(Timestamp::default(), Actor::Group, SessionId(number), "create");
            trail.push(&record, u64::MAX);
        }
        let mut segments = trail.take_changes().written;
        let (last, open) = segments.pop().unwrap();
        assert!(segments.len() > 3);
        let receipts = trail.receipts();
        for (number, bytes) in &segments {
            let segment = Segment::read(bytes).unwrap();
            assert!(receipts.confirm(*number, bytes, &segment.end()));
            assert!(!receipts.confirm(*number, bytes, &segment.start));
            assert!(!receipts.confirm(number + 1, bytes, &segment.end()));
            for at in [0, 8, bytes.len() - 2] {
                let mut changed = bytes.clone();
                changed[at] ^= 1;
                assert!(!receipts.confirm(*number, &changed, &segment.end()));
            }
        }
        assert!(!receipts.confirm(last, &open, trail.head()));
        let (number, bytes) = &segments[0];
        let reopened = Trail::open(0, last, open).unwrap();
        let end = Segment::read(bytes).unwrap().end();
        assert!(!reopened.receipts().confirm(*number, bytes, &end));
    }
}
