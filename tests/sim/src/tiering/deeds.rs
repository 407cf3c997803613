//! Begins the deeds on files, and has readers and movers. Each deed is a task, so they overlap.

use dfs_common::inline::Placement;
use dfs_common::ranges::ByteRanges;
use dfs_common::wire::namespace::{FileAttributes, NamespaceOp};
use dfs_common::wire::tiering::MoveStep;
use dfs_common::{ChunkId, ChunkIndex, ErrorCode, InodeId, Result, Scheme, Tier};
use dfs_shard::Route;

use super::requests::{Mount, PAUSE_MS, entry};
use super::upkeep::{CODED, classed};
use super::writers::write;
use crate::files::{blocks_of, open, sealed};
use crate::namer::name;
use crate::network::CLIENT_PLACE;
use crate::schedule::{Deed, Kind, Manner};
use crate::tasks::Port;
use crate::world::World;

impl World {
    pub(crate) fn begin_deed(&mut self, file: usize, deed: Deed) {
        let known = &mut self.files.all[file];
        let is_writer = matches!(deed, Deed::Write(_) | Deed::Remove);
        if known.is_removed
            || (is_writer && known.has_writer)
            || (deed != Deed::Write(Manner::Synced) && known.inode.is_none())
        {
            return;
        }
        known.has_writer |= is_writer;
        known.is_removed = deed == Deed::Remove;
        let inode = known.inode;
        let task = self.spawn(CLIENT_PLACE, async move |port| {
            while !port.with(|world| world.files.is_ready).await {
                port.sleep(PAUSE_MS).await;
            }
            match (deed, inode) {
                (Deed::Read { after_ms }, Some(inode)) => read(port, (file, inode), after_ms).await,
                (Deed::Encode, Some(inode)) => move_to(port, (file, inode), CODED).await,
                (Deed::Replicate { is_classed }, Some(inode)) => {
                    let tier = if is_classed { classed() } else { Tier::default() };
                    move_to(port, (file, inode), tier).await;
                }
                (Deed::Remove, _) => {
                    let (parent, name) = (InodeId::ROOT, name(&file.to_string()));
                    Mount::with_session(port)
                        .await
                        .change(NamespaceOp::Unlink { parent, name })
                        .await
                        .unwrap();
                }
                (Deed::Write(manner), _) => write(Mount::with_session(port).await, (file, inode), manner).await,
                (_, None) => unreachable!("only a write creates a file"),
            }
        });
        self.files.busy.insert(task, None);
    }

    /// Crashes all movers, and the writers that have not synced yet.
    pub(crate) fn crash_deeds(&mut self) {
        for (task, session) in self.files.busy.clone() {
            if session.is_some() && self.tasks.remove(&task).is_some() {
                self.fired(Kind::MoverCrash);
            }
        }
        for (task, (_, session)) in self.files.writers.clone() {
            if self.tasks.remove(&task).is_some() {
                self.files.busy.insert(task, Some(session));
                self.fired(Kind::ClientCrash);
            }
        }
    }
}

/// The value of the file where these attributes say that it is. `StaleInode`: nothing is there.
async fn read_once(mount: &Mount, file: usize, found: &FileAttributes) -> Result<u64> {
    let blocks = 0..blocks_of(file);
    if found.placement != Placement::Cold {
        let place = (mount.chain_of(found.layout), ChunkId::new(found.data, ChunkIndex(0)));
        let (runs, payload) = mount.read(place, blocks.clone()).await?;
        if let Some(payload) = dfs_shard::payload_of(0, &runs, payload) {
            return open(file, blocks, &payload);
        }
    }
    let layer = found.layers.0.first().ok_or(ErrorCode::StaleInode)?;
    let (shards, mut values) = (mount.shards(layer.base.data, layer.layout), Vec::new());
    for piece in dfs_shard::pieces(dfs_shard::shard_blocks(layer.length_bytes, 0), blocks) {
        let blocks = piece.first..piece.first + piece.blocks.len() as u32;
        let (value, route) = dfs_shard::read(&shards, &piece, |bytes| open(file, blocks.clone(), &bytes)).await?;
        if route != Route::Direct {
            mount.count(Kind::DecodedRead).await;
        }
        values.push(value);
    }
    Ok(values.into_iter().min().unwrap())
}

/// Like a mount, it asks whether the file was moved or cut before it believes that data is missing.
async fn read(port: Port, (file, inode): (usize, InodeId), after_ms: u64) {
    let before = port.with(move |world| world.files.all[file]).await;
    let mount = Mount::new(port).await;
    let Some(mut found) = mount.attributes(inode).await.and_then(|it| it.file) else {
        return;
    };
    mount.port.sleep(after_ms).await;
    let outcome = loop {
        let outcome = read_once(&mount, file, &found).await;
        let is_direct = found.placement == Placement::Cold || found.layers.0.is_empty();
        if outcome.is_ok() && is_direct {
            break outcome;
        }
        let Some(now) = mount.attributes(inode).await.and_then(|it| it.file) else {
            return;
        };
        // A damaged replica is mended by a scrub, and those are simulated only for shards.
        let is_final =
            |code| code == ErrorCode::StaleInode || (code == ErrorCode::Corrupt && found.placement == Placement::Cold);
        if (now.data, now.cut) == (found.data, found.cut)
            && outcome.as_ref().err().is_none_or(|error| is_final(error.code))
        {
            break outcome;
        }
        found = now;
        mount.refresh().await;
    };
    mount
        .port
        .with(move |world| world.watch_file_read(file, before, outcome))
        .await;
}

async fn move_to(port: Port, (file, inode): (usize, InodeId), tier: Tier) {
    let mount = Mount::with_session(port).await;
    let (task, session) = (mount.port.task, mount.session);
    mount
        .port
        .with(move |world| world.files.busy.insert(task, Some(session)))
        .await;
    let kind = match try_move(&mount, (file, inode), tier).await {
        Ok(()) if tier.scheme == Scheme::Coded => Kind::Encoded,
        Ok(()) => Kind::Replicated,
        Err(error) if error.code == ErrorCode::ConditionFailed => Kind::SwapRefused,
        Err(_) => return,
    };
    mount.count(kind).await;
}

async fn try_move(mount: &Mount, (file, inode): (usize, InodeId), tier: Tier) -> Result<()> {
    let source = mount.attributes(inode).await.ok_or(ErrorCode::StaleInode)?;
    let (change, step) = (source.change, MoveStep::Begin(mount.table().table_for(tier).unwrap()));
    let copy = entry(mount.change(NamespaceOp::Move { inode, change, step }).await?);
    if mount.port.with(move |world| world.files.all[file].has_writer).await {
        return Err(ErrorCode::Busy.into());
    }
    let value = read_once(mount, file, &source.file.unwrap()).await?;
    let (FileAttributes { data, layout, .. }, mut ranges) = (copy.file.unwrap(), ByteRanges::default());
    if tier.scheme == Scheme::Coded {
        let width = dfs_shard::shard_blocks(source.length_bytes, 0);
        let parts = std::array::from_fn(|at| sealed(file, at as u32 * width..(at as u32 + 1) * width, value));
        dfs_shard::store(&mount.shards(data, layout), parts).await?;
        ranges.insert(0..source.length_bytes);
    } else {
        let (place, blocks) = (
            (mount.chain_of(layout), ChunkId::new(data, ChunkIndex(0))),
            0..blocks_of(file),
        );
        mount.write_copy(place, sealed(file, blocks.clone(), value)).await?;
        mount.read(place, blocks).await?;
    }
    let (change, step) = (
        change + 1,
        MoveStep::Swap {
            copy: copy.inode,
            ranges,
        },
    );
    mount.change(NamespaceOp::Move { inode, change, step }).await.map(drop)
}
