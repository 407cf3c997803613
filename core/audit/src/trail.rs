//! Gathers records in segments, as they are stored.
//!
//! A segment has the head before its first record, and then the records, a line each. So old
//! segments can be removed, and what is left can still be checked. One row a segment costs less
//! than one a record.

use std::fmt::Write;

use crate::head::Head;
use crate::malformed::ParseError;
use crate::receipts::Receipts;
use crate::record::Record;

/// A segment is complete with this many bytes. The open one is written again with every batch of
/// commands, so it has to be small.
pub const SEGMENT_BYTES: usize = 4 << 10;

/// Maximum number of old segments that are removed for one new segment, after the limit was
/// lowered.
const REMOVED_AT_ONCE: u64 = 64;

/// Consecutive records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment<'a> {
    /// The head before the first record.
    pub start: Head,
    lines: &'a str,
}

impl<'a> Segment<'a> {
    /// # Errors
    /// If the bytes are not a segment.
    pub fn read(bytes: &'a [u8]) -> Result<Self, ParseError> {
        let (start, lines) = Head::split_from(bytes)?;
        let lines = std::str::from_utf8(lines).map_err(|_| ParseError::new("it is no text"))?;
        Ok(Self { start, lines })
    }

    pub fn records(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.lines.lines()
    }

    /// The head after the last record.
    #[must_use]
    pub fn end(&self) -> Head {
        let mut head = self.start.clone();
        self.records().for_each(|record| head.push(record));
        head
    }
}

/// The end of the trail, to which records are added.
#[derive(Debug)]
pub struct Trail {
    head: Head,
    /// Segments have consecutive numbers. This is the first one that still exists.
    oldest: u64,
    number: u64,
    open: Vec<u8>,
    start_bytes: usize,
    /// The text of the last record.
    line: String,
    has_new: bool,
    changes: Changes,
    receipts: Receipts,
    /// Each line of the open segment is known to be one record, as it was hashed.
    is_plain: bool,
}

/// Segments to store, and then those to remove.
#[derive(Debug, Default)]
pub struct Changes {
    pub written: Vec<(u64, Vec<u8>)>,
    pub removed: std::ops::Range<u64>,
}

impl Default for Trail {
    fn default() -> Self {
        Self::beginning(Head::default(), 0, 0)
    }
}

impl Trail {
    fn beginning(head: Head, oldest: u64, number: u64) -> Self {
        let open = head.to_bytes();
        Self {
            head,
            oldest,
            number,
            start_bytes: open.len(),
            open,
            line: String::new(),
            has_new: false,
            changes: Changes::default(),
            receipts: Receipts::default(),
            is_plain: true,
        }
    }

    /// Continues a stored trail. `open` is its last segment.
    ///
    /// # Errors
    /// If the bytes are not a segment.
    pub fn open(oldest: u64, number: u64, open: Vec<u8>) -> Result<Self, ParseError> {
        let segment = Segment::read(&open)?;
        let (start_bytes, head) = (segment.start.to_bytes().len(), segment.end());
        Ok(Self {
            head,
            open,
            start_bytes,
            is_plain: false,
            ..Self::beginning(Head::default(), oldest, number)
        })
    }

    #[must_use]
    pub const fn head(&self) -> &Head {
        &self.head
    }

    /// The number of the open segment.
    #[must_use]
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// For the last segments that were completed since the trail was opened.
    #[must_use]
    pub const fn receipts(&self) -> &Receipts {
        &self.receipts
    }

    /// The segments that the next [`Trail::take_changes`] removes.
    #[must_use]
    pub const fn removed(&self) -> &std::ops::Range<u64> {
        &self.changes.removed
    }

    /// Adds a record. Keeps at most `segments_max` complete segments.
    pub fn push(&mut self, record: &Record<'_>, segments_max: u64) {
        self.has_new = true;
        self.line.clear();
        // Writing to a string cannot fail.
        let _ = write!(self.line, "{record}");
        self.head.push(&self.line);
        self.is_plain &= !self.line.contains('\n') && !self.line.ends_with('\r');
        self.open.extend_from_slice(self.line.as_bytes());
        self.open.push(b'\n');
        if self.open.len() - self.start_bytes < SEGMENT_BYTES {
            return;
        }
        let next = self.head.to_bytes();
        self.start_bytes = next.len();
        let complete = std::mem::replace(&mut self.open, next);
        let end = std::mem::replace(&mut self.is_plain, true).then_some(&self.head);
        self.receipts.add(self.number, &complete, end);
        self.changes.written.push((self.number, complete));
        self.number += 1;
        let surplus = (self.number - self.oldest).saturating_sub(segments_max);
        if surplus > 0 {
            if self.changes.removed.is_empty() {
                self.changes.removed = self.oldest..self.oldest;
            }
            self.oldest += surplus.min(REMOVED_AT_ONCE);
            self.changes.removed.end = self.oldest;
        }
    }

    /// What has to be stored after the last records. Nothing if there are no new ones.
    pub fn take_changes(&mut self) -> Changes {
        let mut changes = std::mem::take(&mut self.changes);
        if std::mem::take(&mut self.has_new) {
            changes.written.push((self.number, self.open.clone()));
        }
        changes
    }
}
