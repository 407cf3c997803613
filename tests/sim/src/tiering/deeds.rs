//! Writers, readers and movers of files. Each deed is a task, so they overlap.

use dfs_common::inline::Placement;
use dfs_common::ranges::ByteRanges;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::namespace::{
    Attributes, FileAttributes, NamespaceChange, NamespaceOp, NewKey, WrappedKey, WriteCommit,
};
use dfs_common::wire::tiering::MoveStep;
use dfs_common::{ChunkId, ChunkIndex, ErrorCode, InodeId, Level, Result, Scheme, Tier, Timestamp};
use dfs_shard::Route;

use super::requests::{Mount, PAUSE_MS};
use super::upkeep::{CODED, classed};
use crate::files::{blocks_of, open, sealed};
use crate::namer::name;
use crate::network::CLIENT_PLACE;
use crate::schedule::{Deed, Kind};
use crate::tasks::Port;
use crate::world::World;

impl World {
    pub(crate) fn begin_deed(&mut self, file: usize, deed: Deed) {
        let known = &mut self.files.all[file];
        let is_writer = matches!(deed, Deed::Write | Deed::Remove);
        if known.is_removed || (is_writer && known.has_writer) || (deed != Deed::Write && known.inode.is_none()) {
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
                _ => write(Mount::with_session(port).await, file, inode).await,
            }
        });
        self.files.busy.insert(task, None);
    }

    pub(crate) fn crash_movers(&mut self) {
        for (task, session) in self.files.busy.clone() {
            if session.is_some() && self.tasks.remove(&task).is_some() {
                self.fired(Kind::MoverCrash);
            }
        }
    }
}

fn entry(change: NamespaceChange) -> Attributes {
    match change {
        NamespaceChange::Entry { attributes, .. } => attributes,
        other => panic!("{other:?} is no entry"),
    }
}

async fn create(mount: &Mount, file: usize) -> Attributes {
    let wrapped = WrappedKey {
        kek_version: 1,
        bytes: vec![7; 60],
    };
    let op = NamespaceOp::Create {
        parent: InodeId::ROOT,
        name: name(&file.to_string()),
        mode: 0o644.into(),
        exclusive: true,
        key: NewKey {
            wrapped,
            ..NewKey::default()
        },
    };
    entry(mount.change(op).await.unwrap())
}

/// It never gives up, so the value of the file is always known.
async fn write(mount: Mount, file: usize, inode: Option<InodeId>) {
    let mut found = match inode {
        Some(inode) => mount.attributes(inode).await.unwrap(),
        None => create(&mount, file).await,
    };
    let (inode, was) = (found.inode, found.file.as_ref().unwrap().placement);
    if was != Placement::Chains {
        let placement = Placement::Chains;
        found = entry(mount.change(NamespaceOp::Place { inode, placement }).await.unwrap());
    }
    let FileAttributes { data, layout, cut, .. } = found.file.unwrap();
    let value = mount.port.with(move |world| {
        if was == Placement::Cold {
            world.fired(Kind::ColdFileWritten);
        }
        world.files.all[file].begun += 1;
        world.files.all[file].begun
    });
    let value = value.await;
    let place = (mount.chain_of(layout), ChunkId::new(data, ChunkIndex(0)));
    let written = mount
        .write(
            place,
            (Level::Quorum, cut, u64::MAX),
            sealed(file, 0..blocks_of(file), value),
        )
        .await;
    let commit = WriteCommit {
        extend_to_bytes: Some(u64::from(blocks_of(file)) * BLOCK_SIZE_BYTES as u64),
        mtime: Some(Timestamp::from_nanos(value.cast_signed())),
        growing: false,
        ..WriteCommit::announcement(cut)
    };
    let outcome = written.and(mount.change(NamespaceOp::CommitWrite { inode, commit }).await);
    mount
        .port
        .with(move |world| {
            if let Err(error) = outcome {
                world.fail(
                    "I15",
                    format!("the writer of file {file} has lost against a move: {error}"),
                );
            }
            let known = &mut world.files.all[file];
            (known.inode, known.acknowledged, known.has_writer) = (Some(inode), value, false);
        })
        .await;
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
            mount.port.with(|world| world.fired(Kind::DecodedRead)).await;
        }
        values.push(value);
    }
    Ok(values.into_iter().min().unwrap())
}

/// Like a mount, it asks whether the file has moved before it believes that data is missing.
async fn read(port: Port, (file, inode): (usize, InodeId), after_ms: u64) {
    let oldest = port.with(move |world| world.files.all[file].acknowledged).await;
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
        if now.data == found.data && outcome.as_ref().err().is_none_or(|error| is_final(error.code)) {
            break outcome;
        }
        found = now;
        mount.refresh().await;
    };
    mount
        .port
        .with(move |world| world.watch_file_read(file, oldest, outcome))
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
    mount.port.with(move |world| world.fired(kind)).await;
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
