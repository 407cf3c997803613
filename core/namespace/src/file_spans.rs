//! Where a volume's files are among all inodes, so that a rotation of its keys skips the rest.
//!
//! Inode numbers are divided into *spans*. A volume has a row for each span in which it has regular
//! files, with their count. A row for each file would make every creation write another key, but a
//! mount's next files have the next numbers, and so share this one.

use std::collections::BTreeMap;
use std::ops::Range;

use dfs_common::{InodeId, VolumeId};

use crate::release::first_indexed;
use crate::store::{self, Overlay, Rows, StoreError, keys};

/// A rotation reads at most this many inodes for each file.
const SPAN_INODES: u64 = 64;

/// The files that a command has added to spans, or removed from them.
#[derive(Debug, Default)]
pub(crate) struct SpanChanges(BTreeMap<(VolumeId, u64), i64>);

impl SpanChanges {
    pub(crate) fn add(&mut self, volume: VolumeId, inode: InodeId, files: i64) {
        *self.0.entry((volume, inode.0 / SPAN_INODES)).or_default() += files;
    }

    pub(crate) fn store<S: Rows + ?Sized>(self, rows: &mut Overlay<'_, S>) -> Result<(), StoreError> {
        for ((volume, span), change) in self.0 {
            if change == 0 || !is_indexed(rows, volume)? {
                continue;
            }
            let key = keys::file_span(volume, span);
            match store::get::<u64, _>(rows, &key)?
                .unwrap_or(0)
                .saturating_add_signed(change)
            {
                0 => rows.delete(key),
                files => rows.put(key, store::encode(&files)?),
            }
        }
        Ok(())
    }
}

/// Never the default volume, and none that is older than protocol 37.
pub(crate) fn is_indexed<R: Rows + ?Sized>(rows: &R, volume: VolumeId) -> Result<bool, StoreError> {
    Ok(first_indexed(rows)?.is_some_and(|first| volume >= first))
}

/// The first parts of `within` that may have files of the volume, and where the search has ended.
/// Together they have about `inodes` numbers, unless the volume is not indexed.
pub(crate) fn ranges<R: Rows + ?Sized>(
    rows: &R,
    volume: VolumeId,
    within: Range<InodeId>,
    inodes: usize,
) -> Result<(Vec<Range<InodeId>>, InodeId), StoreError> {
    if !is_indexed(rows, volume)? {
        return Ok((vec![within.clone()], within.end));
    }
    let spans_max = inodes.div_ceil(SPAN_INODES as usize);
    let from = keys::file_span(volume, within.start.0 / SPAN_INODES);
    let found = rows.scan(
        &from,
        &keys::file_span(volume, within.end.0.div_ceil(SPAN_INODES)),
        spans_max,
    )?;
    let mut ranges: Vec<Range<InodeId>> = Vec::new();
    for span in found.iter().filter_map(|(key, _)| keys::second_id(key)) {
        let start = InodeId(span * SPAN_INODES).max(within.start);
        let end = InodeId((span + 1) * SPAN_INODES).min(within.end);
        match ranges.last_mut() {
            Some(last) if last.end == start => last.end = end,
            _ => ranges.push(start..end),
        }
    }
    let last = ranges.last().filter(|_| found.len() == spans_max);
    let end = last.map_or(within.end, |last| last.end);
    Ok((ranges, end))
}
