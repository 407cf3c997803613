//! Reads whole trees for tools, without opening files and without filling any cache.
//!
//! Nothing protects a file that is read like this from a change or a purge, so it is meant for
//! snapshots.

use std::ops::Range;

use dfs_common::clone::Holes;
use dfs_common::inline::Placement;
use dfs_common::units::{BLOCK_SIZE_BYTES, MAX_IO_SIZE_BYTES};
use dfs_common::wire::namespace::{Attributes, FileAttributes, NamespaceAnswer, NamespaceRead};
use dfs_common::wire::storage::RunsWanted;
use dfs_common::{BlockIndex, ChainId, ChunkIndex, ErrorCode, Layout, Level, Result, SnapshotId};

use super::Client;
use crate::chunks::StoredData;
use crate::leader::mismatch;
use crate::mount::reason::Reason;
use crate::mount::state::Reading;

/// Mebibytes of a moved file.
const COMPARED_AT_A_TIME: usize = 4;

fn data_of(file: &Attributes) -> Result<&FileAttributes> {
    let data = file.file.as_ref().ok_or(Reason::NotRegular(file.inode))?;
    data.layout.check()?;
    Ok(data)
}

impl Client {
    /// The chains that have a file's first `length` bytes.
    pub(crate) async fn chains_of(&self, layout: Layout, length: u64) -> Result<Vec<ChainId>> {
        let mount = self.mount();
        let routing = mount
            .chunks
            .routing()
            .with_table(layout.table, mount.deadline())
            .await?;
        let table = routing.tables.get(&layout.table).ok_or(ErrorCode::StaleEpoch)?;
        Ok(layout
            .chains(table)
            .take(length.div_ceil(layout.chunk_size_bytes.into()) as usize)
            .collect())
    }

    /// Reads the `index`th MiB of a file, or what the file has of it.
    pub async fn read_mebibyte(&self, file: &Attributes, index: u64) -> Result<Vec<u8>> {
        const _: () = assert!(MAX_IO_SIZE_BYTES >= 1 << 20, "a span must fit into one request");
        let (mount, data, offset) = (self.mount(), data_of(file)?, index << 20);
        let cipher = mount.session.cipher(file, data, mount.deadline()).await?;
        let reading = Reading {
            inode: file.inode,
            snapshot: file.inode.snapshot(),
            cipher: &cipher,
            level: Level::Quorum,
            session: mount.session.id(),
        };
        let size = file.length_bytes.saturating_sub(offset).min(1 << 20);
        if data.placement.is_in_metadata()
            && let Some(bytes) = mount.read_inline(reading, (offset, size), mount.deadline()).await?
        {
            return Ok(bytes);
        }
        let (stored, range) = (
            StoredData::own(file.inode, data.data, data.layout),
            offset..offset + size,
        );
        let (mut bytes, holes) = if data.placement == Placement::Cold {
            (vec![0; size as usize], range.into())
        } else {
            mount.read_stored(reading, stored, range, mount.deadline()).await?
        };
        mount
            .fill_holes(reading, &data.layers, holes, (offset, &mut bytes), mount.deadline())
            .await?;
        bytes.truncate(size as usize);
        Ok(bytes)
    }

    /// Calls `each` for the bytes of a file that are not in holes, in no order and perhaps twice.
    /// With `since`, for those that were written or removed after that snapshot instead.
    pub async fn find_ranges(
        &self,
        file: &Attributes,
        since: Option<SnapshotId>,
        mut each: impl FnMut(Range<u64>),
    ) -> Result<()> {
        let data = data_of(file)?;
        let own = StoredData::own(file.inode, data.data, data.layout);
        if let Some(since) = since {
            let read = NamespaceRead::GetAttributes {
                inode: file.inode.in_snapshot(since.slot()),
            };
            let Some(NamespaceAnswer::Attributes(earlier)) = self.read_uncached(&[read]).await?.pop().transpose()?
            else {
                return Err(mismatch());
            };
            if data.placement.is_in_metadata() {
                return Ok(());
            }
            if data_of(&earlier)?.data != data.data {
                return self.compare_states((&earlier, file), each).await;
            }
            // The chain had nothing then, so it does not count a hole as a change.
            if data_of(&earlier)?.placement.is_in_metadata() {
                each(0..earlier.length_bytes.min(file.length_bytes));
            }
            data.layers
                .differences(&data_of(&earlier)?.layers)
                .as_slice()
                .iter()
                .cloned()
                .for_each(&mut each);
            return self
                .find_runs(own, file.length_bytes, RunsWanted::ChangedSince(since.slot()), each)
                .await;
        }
        self.find_data(file, each).await
    }

    pub(crate) async fn find_data(&self, file: &Attributes, mut each: impl FnMut(Range<u64>)) -> Result<()> {
        let data = data_of(file)?;
        let own = StoredData::own(file.inode, data.data, data.layout);
        if !data.sparse {
            each(0..file.length_bytes);
            return Ok(());
        }
        for (layer, visible) in data.layers.visible() {
            let mut shown = |range: Range<u64>| {
                visible
                    .intersection(&range.into())
                    .as_slice()
                    .iter()
                    .cloned()
                    .for_each(&mut each);
            };
            match layer.holes {
                Holes::None => shown(0..layer.length_bytes),
                Holes::Possible => {
                    self.find_runs(
                        StoredData::of_base(file.inode, layer),
                        layer.length_bytes,
                        RunsWanted::First,
                        shown,
                    )
                    .await?;
                }
            }
        }
        self.find_runs(own, file.length_bytes, RunsWanted::First, each).await
    }

    /// After a move to another tier, no chain knows what has changed. The attributes would not do,
    /// because a dead mount never reports its last writes.
    async fn compare_states(
        &self,
        (earlier, later): (&Attributes, &Attributes),
        mut each: impl FnMut(Range<u64>),
    ) -> Result<()> {
        let mut indexes = std::collections::BTreeSet::new();
        for state in [earlier, later] {
            let mut ranges = Vec::new();
            self.find_data(state, |range| ranges.push(range)).await?;
            let ranges = ranges.into_iter().map(|it| it.start..it.end.min(later.length_bytes));
            indexes.extend(
                ranges
                    .filter(|it| !it.is_empty())
                    .flat_map(|it| it.start >> 20..it.end.div_ceil(1 << 20)),
            );
        }
        let differs = async |index: u64| {
            let (before, after) =
                tokio::try_join!(self.read_mebibyte(earlier, index), self.read_mebibyte(later, index))?;
            Result::<_>::Ok((before != after).then_some(index << 20..(index << 20) + after.len() as u64))
        };
        for some in Vec::from_iter(indexes).chunks(COMPARED_AT_A_TIME) {
            let found =
                futures_util::future::try_join_all(some.iter().copied().map(&differs).collect::<Vec<_>>()).await?;
            found.into_iter().flatten().for_each(&mut each);
        }
        Ok(())
    }

    pub(crate) async fn find_runs(
        &self,
        stored: StoredData,
        length: u64,
        wanted: RunsWanted,
        mut each: impl FnMut(Range<u64>),
    ) -> Result<()> {
        let mount = self.mount();
        for chain in self.chains_of(stored.layout, length).await? {
            let mut from = Some((ChunkIndex(0), BlockIndex(0)));
            while let Some(start) = from {
                let found = mount
                    .chunks
                    .file_runs(chain, stored, start, wanted, mount.deadline())
                    .await?;
                for run in &found.runs {
                    let start = stored.layout.block_start(run.chunk, run.first).min(length);
                    each(start..(start + u64::from(run.blocks) * BLOCK_SIZE_BYTES as u64).min(length));
                }
                from = found
                    .runs
                    .last()
                    .filter(|_| found.more)
                    .map(|run| (run.chunk, BlockIndex(run.first.0 + run.blocks)));
            }
        }
        Ok(())
    }
}
