//! A process on a mount. It makes the calls that the kernel would make, and records them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dfs_client::{Client, IfExists, OpenDirectory, OpenMode, SyncScope};
use dfs_common::wire::namespace::{Caller, FileKind, RenameMode, SetAttributes};
use dfs_common::{ErrorCode, FileHandleId, InodeId, Result, ValidName};
use parking_lot::Mutex;

use super::history::{History, Moment, NOTHING, Recorded};
use super::plan::{Action, CELLS, Call, FILES, Object};
use crate::harness::cluster::Cluster;
use crate::harness::tenant::OWN_UID;

const ROOT: Caller = Caller { uid: 0, gid: 0 };

/// Every cell and every record of the log begins with this, and ends with its value.
pub const MARK: &[u8; 12] = b"in the clear";
pub const RECORD_BYTES: usize = 16;

fn record(value: u32) -> Bytes {
    [MARK.as_slice(), &value.to_be_bytes()].concat().into()
}

/// `None` if the bytes are not one whole record.
pub fn value_of(record: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(record.strip_prefix(MARK)?.try_into().ok()?))
}

fn name(prefix: &str, number: impl std::fmt::Display) -> ValidName {
    ValidName::new(format!("{prefix}-{number}")).unwrap()
}

/// The name of a file before it is renamed to a shared one.
pub fn draft(value: u32) -> ValidName {
    name("draft", value)
}

/// The inodes that all mounts use.
#[derive(Clone, Debug)]
pub struct Shared {
    directory: InodeId,
    /// The last one is the log.
    files: Vec<InodeId>,
}

impl Shared {
    pub async fn make(client: &Client, top: InodeId) -> Result<Self> {
        let directory = client.mkdir(ROOT, top, &name("shared", 0), 0o777).await?;
        let (directory, mut files) = (directory.inode, Vec::new());
        for number in 0..=FILES {
            let name = name("file", number);
            let (file, handle) = client.create(ROOT, directory, &name, 0o666, IfExists::Fail).await?;
            if number < FILES {
                client.write(handle, 0, record(NOTHING).repeat(CELLS).into()).await?;
            }
            client.fsync(handle, SyncScope::All).await?;
            client.release(handle)?;
            files.push(file.inode);
        }
        client.fsync_directory(&client.open_directory(directory)).await?;
        Ok(Self { directory, files })
    }
}

pub struct Process {
    pub client: Client,
    /// The numbers of its mount and of itself.
    pub place: (usize, usize),
    pub shared: Shared,
    pub history: Arc<Mutex<History>>,
    pub cluster: Arc<Cluster>,
    pub handles: [Option<FileHandleId>; FILES + 1],
}

impl Process {
    pub async fn run(&mut self, calls: &[Call]) {
        for call in calls {
            tokio::time::sleep(Duration::from_millis(call.after_ms)).await;
            self.call(call.action, call.object).await;
        }
        if self.handles[FILES].is_some() {
            self.call(Action::Sync, Object::Log).await;
        }
        for handle in self.handles.iter_mut().filter_map(Option::take) {
            let _ = self.client.flush(handle).await;
            let _ = self.client.release(handle);
        }
    }

    /// Reads everything, as the last process of a seed does.
    pub async fn read_all(&mut self) {
        for object in Object::all() {
            self.call(Action::Read, object).await;
        }
        let log = self.handle(FILES).await.unwrap();
        let content = self.client.read(log, 0, 1 << 20).await.unwrap();
        self.history.lock().log = content.to_vec();
    }

    /// A snapshot counts like reads during its creation. The storage nodes here keep no old data.
    pub async fn read_snapshots(&mut self) {
        let (present, snapshots) = (self.shared.clone(), self.history.lock().snapshots.clone());
        for (time, snapshot) in snapshots {
            let Some(snapshot) = snapshot else { continue };
            self.shared = Shared {
                directory: snapshot.inode(present.directory),
                files: present.files.iter().map(|&file| snapshot.inode(file)).collect(),
            };
            for object in Object::all()
                .into_iter()
                .filter(|object| !matches!(object, Object::Cell { .. }))
            {
                let value = self.read(Action::Read, object).await.unwrap();
                let (mount, process) = self.place;
                self.history.lock().snapshot_reads.push(Recorded {
                    mount,
                    process,
                    action: Action::Read,
                    object,
                    value,
                    began: time.start,
                    ended: time.end,
                    error: None,
                });
            }
        }
        self.shared = present;
    }

    async fn call(&mut self, action: Action, object: Object) {
        let (mount, process) = self.place;
        let (at, written) = {
            let mut history = self.history.lock();
            let (at, began) = (history.calls.len(), history.tick());
            let value = if action == Action::Remove {
                NOTHING
            } else {
                at as u32 + 1
            };
            history.calls.push(Recorded {
                mount,
                process,
                action,
                object,
                value,
                began,
                ended: Moment::NEVER,
                error: None,
            });
            (at, value)
        };
        self.cluster
            .log(|| format!("mount {mount}: call {} begins: {action:?} {object:?}", at + 1));
        let outcome = match action {
            Action::Read | Action::List => self.read(action, object).await,
            _ => self.change(action, object, written).await.map(|()| written),
        };
        self.cluster
            .log(|| format!("mount {mount}: call {} ends: {outcome:?}", at + 1));
        if outcome.is_err()
            && let Some(file) = file_of(object)
            && let Some(handle) = self.handles[file].take()
        {
            // The handle may belong to a session that has ended.
            let _ = self.client.release(handle);
        }
        let mut history = self.history.lock();
        history.calls[at].ended = history.tick();
        match outcome {
            Ok(value) => history.calls[at].value = value,
            Err(error) => history.calls[at].error = Some(error.to_string()),
        }
    }

    async fn handle(&mut self, file: usize) -> Result<FileHandleId> {
        if let Some(handle) = self.handles[file] {
            return Ok(handle);
        }
        let mode = OpenMode {
            read: true,
            write: true,
            append: file == FILES,
            ..OpenMode::default()
        };
        let (_, handle, _) = self.client.open(self.shared.files[file], mode).await?;
        Ok(*self.handles[file].insert(handle))
    }

    async fn read(&mut self, action: Action, object: Object) -> Result<u32> {
        let (client, directory) = (self.client.clone(), self.shared.directory);
        match object {
            Object::Cell { file, cell } => {
                let handle = self.handle(file).await?;
                // The kernel checks its pages first.
                client.attributes(self.shared.files[file]).await?;
                let offset = (cell * RECORD_BYTES) as u64;
                let bytes = client.read(handle, offset, RECORD_BYTES as u32).await?;
                Ok(value_of(&bytes).unwrap_or(u32::MAX))
            }
            Object::Owner { file } => match client.attributes(self.shared.files[file]).await?.uid {
                OWN_UID => Ok(NOTHING),
                uid => Ok(uid),
            },
            Object::Name(number) if action == Action::List => {
                let (names, _) = client.read_names(directory, 0, 1_000).await?;
                Ok(names.iter().any(|entry| entry.name == name("name", number)).into())
            }
            Object::Name(number) => match client.lookup(directory, &name("name", number)).await {
                Err(error) if error.code == ErrorCode::NotFound => Ok(NOTHING),
                found => Ok(found?.uid),
            },
            Object::Log => {
                let length_bytes = client.attributes(self.shared.files[FILES]).await?.length_bytes;
                Ok((length_bytes / RECORD_BYTES as u64) as u32)
            }
        }
    }

    async fn change(&mut self, action: Action, object: Object, value: u32) -> Result<()> {
        let (client, directory) = (self.client.clone(), self.shared.directory);
        let is_durable = matches!(action, Action::WriteDurably | Action::Sync);
        let handle = match file_of(object) {
            Some(file) => Some(self.handle(file).await?),
            None => None,
        };
        let opened: OpenDirectory = client.open_directory(directory);
        match (object, handle) {
            _ if action == Action::Sync => {}
            (Object::Cell { cell, .. }, Some(handle)) => {
                client
                    .write(handle, (cell * RECORD_BYTES) as u64, record(value))
                    .await?;
            }
            (Object::Log, Some(handle)) => {
                client.write(handle, 0, record(value)).await?;
            }
            (Object::Owner { file }, _) => {
                let set = SetAttributes {
                    uid: Some(value),
                    ..SetAttributes::default()
                };
                let inode = self.shared.files[file];
                client.set_attributes(ROOT, inode, set, None, handle).await?;
            }
            (Object::Name(number), _) if action == Action::Remove => {
                match client.unlink(ROOT, directory, &name("name", number)).await {
                    Err(error) if error.code == ErrorCode::NotFound => {}
                    removed => removed?,
                }
            }
            (Object::Name(number), _) => {
                let (owner, from, to) = (Caller { uid: value, gid: 0 }, draft(value), name("name", number));
                // A mount makes symlinks under its hold, and sends every `mknod`.
                if value.is_multiple_of(4) {
                    client.mknod(owner, directory, &from, FileKind::Fifo, 0o644, 0).await?;
                } else {
                    client.symlink(owner, directory, &from, b"target").await?;
                }
                client
                    .rename(ROOT, directory, &from, directory, &to, RenameMode::Replace)
                    .await?;
            }
            (_, None) => unreachable!("the file has been opened"),
        }
        match handle {
            _ if !is_durable => Ok(()),
            Some(handle) => client.fsync(handle, SyncScope::All).await,
            None => client.fsync_directory(&opened).await,
        }
    }
}

const fn file_of(object: Object) -> Option<usize> {
    match object {
        Object::Cell { file, .. } | Object::Owner { file } => Some(file),
        Object::Log => Some(FILES),
        Object::Name(_) => None,
    }
}
