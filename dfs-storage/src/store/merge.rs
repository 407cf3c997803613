//! Keeps the index within its memory: merges rows into [shards](super::shards), one at a time.
//!
//! A merge copies the rows, writes new shards, puts them in place of the old ones, and then removes
//! the rows that have not changed meanwhile. The others still say what is true: a patch skips the
//! mutations that its base has. A start uses the old shards until a checkpoint names the new ones,
//! so their files stay until then.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use dfs_common::{ChainId, DiskCall, Meaning};
use dfs_disk::{Disk, meaning};
use itertools::{EitherOrBoth, merge_join_by};

use super::error::StoreError;
use super::log::Log;
use super::places::{Place, Places};
use super::quiet::Slack;
use super::rows::{Row, StoredEntry};
use super::shards::{Marks, Shard, ShardWriter, Shards, Tally};
use super::types::StoreFormat;

/// A hard disk reads this much in a fortieth of a seek.
const PAGE_MAX_BYTES: usize = 32 << 10;

/// Rows that are visited while the index is locked once.
const BATCH_ROWS: usize = 4_096;

/// Rows that go into the same shards.
struct Target {
    chain: ChainId,
    shards: Range<usize>,
    weight_bytes: u64,
    dropped: u64,
}

impl Target {
    fn sum(&self, shards: &Shards, of: impl Fn(&Shard) -> u64) -> u64 {
        shards.all[self.shards.clone()].iter().map(|it| of(it)).sum()
    }

    /// Adds neighbours that have shrunk, so that their number does not grow with the years.
    fn widen(&mut self, shards: &Shards, least_bytes: u64) {
        let is_small = |at| {
            shards
                .of_chain(at, self.chain)
                .is_some_and(|it| it.id.size_bytes() < least_bytes)
        };
        self.shards.start -= usize::from(self.shards.start.checked_sub(1).is_some_and(is_small));
        self.shards.end += usize::from(is_small(self.shards.end));
    }
}

/// The new shards of a merge.
struct Output<'a> {
    log: &'a Log,
    chain: ChainId,
    /// A shard ends at this size.
    cut_bytes: u64,
    writer: Option<ShardWriter>,
    shards: Vec<Arc<Shard>>,
    /// What they have more than the old ones.
    tally: Tally,
}

impl Output<'_> {
    fn push(&mut self, place: Place, row: Option<&Row>, old: Option<StoredEntry>) -> io::Result<()> {
        let new = match (row, old) {
            (None, old) => old,
            (Some(row), old) => {
                if let Some(old) = &old {
                    self.tally.count(&old.entry(), -1);
                }
                row.over(old).map(std::borrow::Cow::into_owned)
            }
        };
        let Some(new) = new else { return Ok(()) };
        let (entry, log) = (new.entry(), self.log);
        if row.is_some() {
            self.tally.count(&entry, 1);
        }
        let writer = self.writer.get_or_insert_with(|| {
            let page_bytes = PAGE_MAX_BYTES.min(log.shard_bytes as usize / 4);
            ShardWriter::new(log.shard_files.lock().take_number(), self.chain, page_bytes)
        });
        writer.push(place.1, &new.packed(), Marks::of(&entry));
        if writer.size_bytes() >= self.cut_bytes {
            self.finish()
        } else {
            Ok(())
        }
    }

    fn finish(&mut self) -> io::Result<()> {
        let Some((id, bytes)) = self.writer.take().and_then(ShardWriter::finish) else {
            return Ok(());
        };
        let disk: &dyn Disk = self.log.disk();
        disk.replace(&id.name(), &[&bytes])?;
        let shard = Shard::open(disk, id, &mut Vec::new()).inspect_err(|_| drop(disk.remove(&id.name())))?;
        self.shards.push(Arc::new(shard));
        Ok(())
    }
}

impl Log {
    /// Does one merge if the rows take too much memory, or, at rest, if many chunks of a shard were
    /// dropped. Returns whether it has. The caller has locked `maintenance`.
    pub(super) fn merge(&self, slack: Slack) -> Result<bool, StoreError> {
        self.merge_above(self.index_memory_bytes, slack)
    }

    pub(super) fn merge_above(&self, memory_bytes: u64, slack: Slack) -> Result<bool, StoreError> {
        let (shards, is_over, has_dropped) = {
            let chunks = &self.index.read().chunks;
            let is_over = chunks.table.weight_bytes() > memory_bytes;
            (Arc::clone(&chunks.shards), is_over, chunks.has_dropped)
        };
        let is_due = is_over || (slack == Slack::AtRest && has_dropped && !shards.all.is_empty());
        let is_pausing = || self.shard_files.lock().merges.is_pausing();
        if !is_due || self.lock().format == StoreFormat::Previous || is_pausing() {
            return Ok(false);
        }
        let size = |it: &Target| it.sum(&shards, |it| it.id.size_bytes()) + self.shard_bytes / 16;
        let is_sparse = |it: &Target| it.dropped > 0 && 4 * it.dropped >= it.sum(&shards, |it| it.entries.into());
        let targets = self.targets(&shards).into_iter().filter(|it| is_over || is_sparse(it));
        // The most memory for each byte that is written.
        let Some(mut target) = targets.max_by_key(|it| (u128::from(it.weight_bytes) << 32) / u128::from(size(it)))
        else {
            self.index.write().chunks.has_dropped = false;
            return Ok(false);
        };
        target.widen(&shards, self.shard_bytes / 8);
        self.index.write().chunks.is_merging = true;
        let merged = self.merge_into(&shards, &target);
        self.index.write().chunks.is_merging = false;
        self.lock().check()?;
        match merged {
            Ok(()) => Ok(true),
            Err(error) if meaning(DiskCall::Name, &error) != Meaning::Broken => {
                tracing::warn!(%error, "the index cannot be moved to the disk, and takes more memory meanwhile");
                self.shard_files.lock().merges.pause();
                Ok(false)
            }
            Err(error) => Err(self.poison("writing a shard of the index", error)),
        }
    }

    /// Calls `visit` for these rows until it returns `false`. They may change between two calls.
    fn visit_rows(&self, mut places: Places, mut visit: impl FnMut(Place, &Row) -> bool) {
        loop {
            let (index, mut last) = (self.index.read(), None);
            for (place, row) in index.chunks.table.rows(places).take(BATCH_ROWS) {
                if !visit(place, row) {
                    return;
                }
                last = Some(place);
            }
            if last.is_none() {
                return;
            }
            places = places.after(last);
        }
    }

    fn targets(&self, shards: &Shards) -> Vec<Target> {
        let (mut all, mut end) = (Vec::new(), None);
        self.visit_rows(Places::ALL, |place, row| {
            if Some(place) > end {
                let own = shards.target_of(place);
                end = Some(shards.places_in(place.0, &own).to);
                all.push(Target {
                    chain: place.0,
                    shards: own,
                    weight_bytes: 0,
                    dropped: 0,
                });
            }
            if let Some(target) = all.last_mut() {
                target.weight_bytes += row.weight_bytes();
                target.dropped += u64::from(matches!(row, Row::Dropped));
            }
            true
        });
        all
    }

    fn merge_into(&self, old: &Shards, target: &Target) -> io::Result<()> {
        let places = old.places_in(target.chain, &target.shards);
        self.settle(places, usize::MAX);
        let (mut rows, mut weight_bytes) = (Vec::new(), 0);
        self.visit_rows(places, |place, row| {
            rows.push((place, row.clone()));
            weight_bytes += row.weight_bytes();
            weight_bytes < self.shard_bytes
        });
        // Equal parts, so that a full shard does not leave a tiny one each time it grows.
        let most_bytes = target.sum(old, |it| it.id.size_bytes()) + weight_bytes + 1;
        let mut output = Output {
            log: self,
            chain: target.chain,
            cut_bytes: most_bytes / (most_bytes / self.shard_bytes).max(1),
            writer: None,
            shards: Vec::new(),
            tally: Tally::default(),
        };
        let pages = std::iter::successors(old.first_page(places), |it| {
            old.first_page(places.after(Some(it.places.to)))
        });
        let entries = pages.flat_map(|page| old.checked(&page, page.read()).unwrap_or_default());
        let mut pairs = merge_join_by(&rows, entries, |row, entry| row.0.cmp(&entry.0));
        let written = pairs.try_for_each(|pair| match pair {
            EitherOrBoth::Left((place, row)) => output.push(*place, Some(row), None),
            EitherOrBoth::Both((place, row), (_, old)) => output.push(*place, Some(row), Some(old)),
            EitherOrBoth::Right((place, old)) => output.push(place, None, Some(old)),
        });
        let written = written.and_then(|()| output.finish());
        if written.is_err() || old.fault.get().is_some() {
            output
                .shards
                .iter()
                .for_each(|it| drop(self.disk().remove(&it.id.name())));
            return written;
        }
        {
            let mut index = self.index.write();
            index
                .chunks
                .replace_shards(old.replaced(target.shards.clone(), output.shards));
            index.on_disk.add(output.tally);
        }
        let obsolete = old.all[target.shards.clone()].iter().map(|it| it.id);
        self.shard_files.lock().obsolete.extend(obsolete);
        // The largest rows are compared by encoding them.
        for batch in rows.chunks(BATCH_ROWS / 16) {
            let table = &mut self.index.write().chunks.table;
            for (place, row) in batch {
                if table.get(*place) == Some(row) {
                    table.set(*place, None);
                }
            }
        }
        Ok(())
    }
}
