//! Whether a trail continues what was seen of it before.

use crate::checkpoint::Checkpoint;
use crate::head::Head;
use crate::trail::Segment;

/// Reads a trail up to a checkpoint, and checks its hashes.
#[derive(Debug)]
pub struct Continuity<'a> {
    seen: Option<&'a Checkpoint>,
    next: &'a Checkpoint,
    /// The head after the last segment.
    head: Option<Head>,
    is_compared: bool,
}

/// How a trail differs from what was seen, or from what is signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Break {
    #[error("it has {records} records, but had {seen} before")]
    Shorter { records: u64, seen: u64 },
    #[error("its first {0} records are not those that were seen before")]
    Rewritten(u64),
    #[error("its first {0} records are not those that the metadata servers have signed")]
    Unsigned(u64),
    #[error("record {0} does not follow the one before it")]
    Gap(u64),
}

/// How far the segments reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// The next segment is needed too.
    Segment,
    Checkpoint,
}

impl<'a> Continuity<'a> {
    /// # Errors
    /// If records have disappeared from the end.
    pub const fn new(seen: Option<&'a Checkpoint>, next: &'a Checkpoint) -> Result<Self, Break> {
        if let Some(seen) = seen
            && seen.records > next.records
        {
            let (records, seen) = (next.records, seen.records);
            return Err(Break::Shorter { records, seen });
        }
        Ok(Self {
            seen,
            next,
            head: None,
            is_compared: seen.is_none(),
        })
    }

    /// Segments before the next one no longer exist, so nothing says what the next one follows.
    pub fn skip(&mut self) {
        self.head = None;
    }

    /// Whether the records that were seen before are still there to be compared. Otherwise they are
    /// so old that they have been removed.
    #[must_use]
    pub const fn is_compared(&self) -> bool {
        self.is_compared
    }

    /// Like [`Self::read`], for a segment that is known to lead to `end`. Its records are hashed
    /// only if a checkpoint is among them.
    ///
    /// # Errors
    /// The first difference.
    pub fn read_known(&mut self, segment: &Segment<'_>, end: Head) -> Result<Extent, Break> {
        let records = segment.start.records()..=end.records();
        let mut checkpoints = self.seen.into_iter().chain([self.next]);
        if self.head.as_ref() != Some(&segment.start) || checkpoints.any(|it| records.contains(&it.records)) {
            return self.read(segment);
        }
        self.head = Some(end);
        Ok(Extent::Segment)
    }

    /// # Errors
    /// The first difference.
    pub fn read(&mut self, segment: &Segment<'_>) -> Result<Extent, Break> {
        let mut at = segment.start.clone();
        if self.head.as_ref().is_some_and(|head| *head != at) {
            return Err(Break::Gap(at.records()));
        }
        let mut records = segment.records();
        loop {
            if let Some(seen) = self.seen.filter(|seen| seen.records == at.records()) {
                if seen.root != at.root() {
                    return Err(Break::Rewritten(seen.records));
                }
                self.is_compared = true;
            }
            if self.next.records == at.records() {
                return if self.next.root == at.root() {
                    Ok(Extent::Checkpoint)
                } else {
                    Err(Break::Unsigned(self.next.records))
                };
            }
            let Some(record) = records.next() else { break };
            at.push(record);
        }
        self.head = Some(at);
        Ok(Extent::Segment)
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::{ClusterId, SessionId, Timestamp};

    use super::*;
    use crate::record::{Actor, Record};
    use crate::trail::Trail;

    /// The segments of a trail, and a checkpoint after each record.
    fn trail(names: impl Iterator<Item = u64>) -> (Vec<Vec<u8>>, Vec<Checkpoint>) {
        let (mut trail, mut segments) = (Trail::default(), Vec::new());
        let mut checkpoints = vec![Checkpoint::new(ClusterId([7; 16]), trail.head())];
        for name in names {
            let action = format!("action-{name}");
            let record = Record::new(Timestamp::default(), Actor::Group, SessionId(1), action);
            trail.push(&record, u64::MAX);
            checkpoints.push(Checkpoint::new(ClusterId([7; 16]), trail.head()));
        }
        segments.extend(trail.take_changes().written.into_iter().map(|(_, segment)| segment));
        (segments, checkpoints)
    }

    fn compare(
        segments: &[Vec<u8>],
        seen: Option<&Checkpoint>,
        next: &Checkpoint,
    ) -> Result<(Option<Extent>, bool), Break> {
        let mut continuity = Continuity::new(seen, next)?;
        let mut shortened = Continuity::new(seen, next)?;
        let mut reached = None;
        for segment in segments {
            let segment = Segment::read(segment).unwrap();
            let read = continuity.read(&segment);
            assert_eq!(shortened.read_known(&segment, segment.end()), read);
            assert_eq!(shortened.is_compared(), continuity.is_compared());
            reached = Some(read?);
            if reached == Some(Extent::Checkpoint) {
                break;
            }
        }
        Ok((reached, continuity.is_compared()))
    }

    #[test]
    fn whatever_does_not_continue_is_found() {
        let (segments, mine) = trail(0..600);
        assert!(segments.len() > 3);
        let (_, others) = trail((0..600).map(|name| if name == 200 { 7 } else { name }));
        let last = &mine[600];
        for at in [0, 1, 200, 201, 599, 600] {
            let good = compare(&segments, Some(&mine[at]), last);
            assert_eq!(good, Ok((Some(Extent::Checkpoint), true)), "{at}");
            let expected = if at <= 200 {
                good
            } else {
                Err(Break::Rewritten(at as u64))
            };
            assert_eq!(compare(&segments, Some(&others[at]), last), expected, "{at}");
        }
        assert_eq!(compare(&segments, None, &others[600]), Err(Break::Unsigned(600)));
        let shorter = Break::Shorter {
            records: 300,
            seen: 301,
        };
        assert_eq!(compare(&segments, Some(&mine[301]), &mine[300]), Err(shorter));
        let gap = [&segments[..1], &segments[2..]].concat();
        assert!(matches!(compare(&gap, Some(&mine[1]), last), Err(Break::Gap(_))));
        // What was seen is older than the oldest record.
        let rest = compare(&segments[1..], Some(&mine[1]), last);
        assert_eq!(rest, Ok((Some(Extent::Checkpoint), false)));
        assert_eq!(compare(&segments[..1], None, last), Ok((Some(Extent::Segment), true)));
    }
}
