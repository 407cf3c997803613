//! The writers of files. A file has one at a time, which gives up only if it crashes.

use bytes::Bytes;
use dfs_common::inline::Placement;
use dfs_common::units::BLOCK_SIZE_BYTES;
use dfs_common::wire::namespace::{FileAttributes, NamespaceChange, NamespaceOp, NewKey, WrappedKey, WriteCommit};
use dfs_common::wire::storage::{BlockCondition, MutateRequest, Mutation, StorageRequest, StorageResponse};
use dfs_common::{
    BlockIndex, ChunkId, ChunkIndex, ChunkVersion, CutKind, ErrorCode, InodeId, Level, Result, Timestamp, VolumeId,
};

use super::requests::{Mount, entry};
use crate::files::{File, blocks_of, sealed};
use crate::namer::name;
use crate::schedule::{Kind, Manner};

/// The time in which a buffered write can be lost.
const SYNC_AFTER_MS: u64 = 300;

struct Writer {
    mount: Mount,
    file: usize,
    inode: InodeId,
    found: FileAttributes,
}

pub(super) async fn write(mount: Mount, (file, inode): (usize, Option<InodeId>), manner: Manner) {
    let port = mount.port.clone();
    let outcome = async {
        let mut writer = Writer::open(mount, file, inode).await?;
        writer.write(manner).await.map(|()| writer.inode)
    };
    let (outcome, task) = (outcome.await, port.task);
    port.with(move |world| {
        world.files.writers.remove(&task);
        match outcome {
            Ok(inode) => {
                let known = &mut world.files.all[file];
                (known.inode, known.has_writer) = (Some(inode), false);
            }
            Err(error) => world.fail("I15", format!("the writer of file {file} has failed: {error}")),
        }
    })
    .await;
}

fn creation(file: usize) -> NamespaceOp {
    let wrapped = WrappedKey {
        kek_version: 1,
        bytes: vec![7; 60],
    };
    NamespaceOp::Create {
        parent: InodeId::ROOT,
        name: name(&file.to_string()),
        mode: 0o644.into(),
        exclusive: true,
        key: NewKey {
            wrapped,
            ..NewKey::default()
        },
    }
}

impl Writer {
    async fn open(mount: Mount, file: usize, inode: Option<InodeId>) -> Result<Self> {
        let found = match inode {
            Some(inode) => mount.attributes(inode).await.unwrap(),
            None => entry(mount.change(creation(file)).await?),
        };
        let (inode, mut found) = (found.inode, found.file.unwrap());
        let was = found.placement;
        if was != Placement::Chains {
            let placement = Placement::Chains;
            found = entry(mount.change(NamespaceOp::Place { inode, placement }).await?)
                .file
                .unwrap();
        }
        if was == Placement::Cold {
            mount.count(Kind::ColdFileWritten).await;
        }
        Ok(Self {
            mount,
            file,
            inode,
            found,
        })
    }

    async fn write(&mut self, manner: Manner) -> Result<()> {
        match manner {
            Manner::Synced => self.write_next(self.request()).await.map(drop),
            Manner::Buffered => self.write_and_sync().await,
            Manner::Conditional => self.write_if_unchanged().await,
            Manner::Retried => self.retry_old_write().await,
            Manner::Truncating => self.truncate_and_write().await,
        }
    }

    fn request(&self) -> MutateRequest {
        let chunk = ChunkId::new(self.found.data, ChunkIndex(0));
        let place = (self.mount.chain_of(self.found.layout), chunk);
        self.mount
            .writing(place, (Level::Quorum, self.found.cut), blocks_of(self.file))
    }

    async fn note<T: 'static>(&self, change: impl FnOnce(&mut File) -> T + 'static) -> T {
        let file = self.file;
        self.mount
            .port
            .with(move |world| change(&mut world.files.all[file]))
            .await
    }

    async fn begin(&self) -> u64 {
        self.note(|known| {
            known.begun += 1;
            known.begun
        })
        .await
    }

    async fn send(&self, request: &MutateRequest, value: u64) -> Result<ChunkVersion> {
        let payload = sealed(self.file, 0..blocks_of(self.file), value);
        self.mount.mutate(request, payload, u64::MAX).await
    }

    async fn commit(&self, value: u64) -> Result<()> {
        let commit = WriteCommit {
            extend_to_bytes: Some(u64::from(blocks_of(self.file)) * BLOCK_SIZE_BYTES as u64),
            mtime: Some(Timestamp::from_nanos(value.cast_signed())),
            growing: false,
            ..WriteCommit::announcement(self.found.cut)
        };
        let inode = self.inode;
        self.mount.change(NamespaceOp::CommitWrite { inode, commit }).await?;
        self.note(move |known| known.acknowledged = value).await;
        Ok(())
    }

    async fn write_next(&self, request: MutateRequest) -> Result<u64> {
        let value = self.begin().await;
        self.send(&request, value).await?;
        self.commit(value).await.map(|()| value)
    }

    /// Like a mount, it sends the write again if the chain may have lost it before the sync.
    async fn write_and_sync(&self) -> Result<()> {
        let (file, task, session) = (self.file, self.mount.port.task, self.mount.session);
        let port = &self.mount.port;
        port.with(move |world| world.files.writers.insert(task, (file, session)))
            .await;
        let value = self.begin().await;
        loop {
            let request = MutateRequest {
                sync: false,
                ..self.request()
            };
            let (chain, since) = (request.chain, self.send(&request, value).await?.epoch);
            port.sleep(SYNC_AFTER_MS).await;
            let sync = |epoch| StorageRequest::Sync {
                chain,
                epoch,
                level: Level::Quorum,
                since,
                written: Level::Quorum,
                session,
            };
            match self.mount.ask_head(chain, sync, Bytes::new(), u64::MAX).await {
                Err(error) if error.code == ErrorCode::UnsyncedLost => self.mount.count(Kind::UnsyncedLost).await,
                Err(error) => return Err(error),
                Ok(_) => return self.commit(value).await,
            }
        }
    }

    /// As for a part of a block. A file that has just been encoded has no block of its own.
    async fn write_if_unchanged(&self) -> Result<()> {
        let mut request = self.request();
        let version = loop {
            match self.mount.read((request.chain, request.chunk), 0..1).await {
                Ok((runs, _)) => break runs.first().map_or(ChunkVersion::NONE, |run| run.version),
                Err(_) => self.mount.refresh().await,
            }
        };
        if let Mutation::Write { conditions, .. } = &mut request.mutation {
            let block = BlockIndex(0);
            conditions.push(BlockCondition { block, version });
        }
        self.mount.count(Kind::ConcurrentConditions).await;
        // The write of a crashed writer may come or go until the next one.
        let may_differ = self.note(|known| known.begun != known.acknowledged).await;
        match self.write_next(request).await {
            Err(error) if error.code == ErrorCode::ConditionFailed && may_differ => {
                self.write_next(self.request()).await.map(drop)
            }
            outcome => outcome.map(drop),
        }
    }

    /// A request that arrives again must not undo the write after it.
    async fn retry_old_write(&self) -> Result<()> {
        let old = self.request();
        let value = self.write_next(old.clone()).await?;
        self.write_next(self.request()).await?;
        self.mount.count(Kind::OldRetry).await;
        self.send(&old, value).await.map(drop)
    }

    /// A write from before the truncation arrives last, and must be refused.
    async fn truncate_and_write(&mut self) -> Result<()> {
        let late = self.request();
        let old = self.note(|known| {
            known.truncations += 1;
            known.acknowledged
        });
        let old = old.await;
        self.truncate().await?;
        self.write_next(self.request()).await?;
        self.note(|known| known.truncations += 1).await;
        match self.send(&late, old).await {
            Err(error) if error.code == ErrorCode::StaleCut => self.mount.count(Kind::StaleCut).await,
            other => panic!("a write from before a truncation gives {other:?}"),
        }
        Ok(())
    }

    async fn truncate(&mut self) -> Result<()> {
        let (inode, mtime, length_bytes) = (self.inode, None, 0);
        let begin = NamespaceOp::BeginCut {
            inode,
            kind: CutKind::Truncation { length_bytes },
            mtime,
            only_in: None,
        };
        let NamespaceChange::CutBegun { attributes, .. } = self.mount.change(begin).await? else {
            return Err(ErrorCode::BadMessage.into());
        };
        let (chain, cut) = (self.mount.chain_of(self.found.layout), attributes.file.unwrap().cut);
        let removal = |epoch| StorageRequest::RemoveRange {
            chain,
            epoch,
            data_ids: vec![self.found.data],
            from: ChunkIndex(0),
            cut,
            session: self.mount.session,
            volume: VolumeId::DEFAULT,
            warrant: None,
        };
        let removed = self.mount.ask_head(chain, removal, Bytes::new(), u64::MAX).await?;
        assert!(matches!(removed, StorageResponse::RangeRemoved { .. }));
        let end = NamespaceOp::SetLength {
            inode,
            length_bytes,
            mtime,
            cut: Some(cut),
        };
        self.found = entry(self.mount.change(end).await?).file.unwrap();
        Ok(())
    }
}
