//! A state in memory with a clock that advances with each command, for the tests of this crate and
//! of stores.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::new_without_default,
    reason = "a test fails by panicking"
)]

use std::sync::atomic::{AtomicUsize, Ordering};

use dfs_common::wire::meta::ChangeRequest;
use dfs_common::wire::namespace::{
    Attributes, Caller, DirectoryEntry, FileKind, ListedName, NamespaceAnswer, NamespaceChange, NamespaceOp,
    NamespaceRead, NewData, NewKey, StatFs, WrappedKey, XattrMode,
};
use dfs_common::{
    ClusterId, ErrorCode, FileLock, Incarnation, InodeId, LockFamily, LockKind, LockOwner, LockRange, SequenceNumber,
    SessionId, StorageId, StoreId, Timestamp, ValidName,
};

use crate::command::{ClusterEvent, Command, CommandKind, Outcome};
use crate::name_hash::NameHash;
use crate::state::State;
use crate::store::{Batch, MemoryStore, Row, Rows, Store, StoreError};

pub const CLUSTER: ClusterId = ClusterId([7; 16]);
pub const ROOT: Caller = Caller { uid: 0, gid: 0 };
pub const USER: Caller = Caller { uid: 1000, gid: 100 };

/// Hashes with a fixed key, so that tests get the same rows each time.
#[derive(Clone, Copy, Debug)]
pub struct TestHash;

impl NameHash for TestHash {
    fn hash(&self, parent: InodeId, name: &[u8]) -> [u8; 16] {
        let mut hasher = blake3::Hasher::new_keyed(&[9; 32]);
        hasher.update(&parent.0.to_le_bytes());
        hasher.update(name);
        let mut short = [0; 16];
        short.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        short
    }
}

/// Gives every name one of two hashes, so that slots collide.
#[derive(Clone, Copy, Debug)]
pub struct BadHash;

impl NameHash for BadHash {
    fn hash(&self, _: InodeId, name: &[u8]) -> [u8; 16] {
        [name.last().copied().unwrap_or(0) & 1; 16]
    }
}

/// The bound that docs/concepts/security.md states, in rows that are read or written.
pub const ROWS_MAX: usize = 40_000;

/// A store in memory that counts the rows that are read or written.
#[derive(Debug, Default)]
pub struct Counting {
    store: MemoryStore,
    rows: AtomicUsize,
}

impl Counting {
    /// The count since the last call.
    pub fn take_rows(&self) -> usize {
        self.rows.swap(0, Ordering::Relaxed)
    }
}

impl Rows for Counting {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.rows.fetch_add(1, Ordering::Relaxed);
        self.store.get(key)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let rows = self.store.scan(from, to, limit)?;
        self.rows.fetch_add(rows.len(), Ordering::Relaxed);
        Ok(rows)
    }
}

impl Store for Counting {
    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        self.rows.fetch_add(batch.len(), Ordering::Relaxed);
        self.store.commit(batch)
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.store.clear()
    }
}

pub fn name(text: &str) -> ValidName {
    ValidName::new(text.as_bytes()).unwrap()
}

pub fn key() -> NewKey {
    let wrapped = WrappedKey {
        kek_version: 1,
        bytes: vec![5; 60],
    };
    NewKey {
        wrapped,
        ..NewKey::default()
    }
}

pub fn create_op(parent: InodeId, text: &str) -> NamespaceOp {
    NamespaceOp::Create {
        parent,
        name: name(text),
        mode: 0o644.into(),
        exclusive: true,
        key: key(),
    }
}

pub fn three_nodes() -> CommandKind {
    let up = |node: u32| ClusterEvent::NodeUp {
        node: StorageId(node),
        incarnation: Incarnation(u64::from(node)),
        store: StoreId::default(),
        address: ([127, 0, 0, 1], 7000 + node as u16).into(),
    };
    CommandKind::Cluster(vec![up(1), up(2), up(3)])
}

/// A state with storage nodes and one session. Each command advances the clock by a nanosecond.
#[derive(Debug)]
pub struct Bench<S: Store = MemoryStore> {
    pub state: State<S>,
    pub session: SessionId,
    pub sequence: u64,
    pub clock: i64,
    pub caller: Caller,
}

impl Bench {
    pub fn new() -> Self {
        Self::over(MemoryStore::default())
    }
}

impl<S: Store> Bench<S> {
    pub fn over(store: S) -> Self {
        Self::with_hash(store, TestHash)
    }

    pub fn with_hash(store: S, hash: impl NameHash) -> Self {
        let mut bench = Self {
            state: State::open(store, hash, CLUSTER).unwrap(),
            session: SessionId(0),
            sequence: 0,
            clock: 1000,
            caller: ROOT,
        };
        bench.submit(three_nodes());
        let label = "bench".to_owned();
        match bench.submit(CommandKind::OpenSession { label }) {
            Outcome::SessionOpened(session) => bench.session = session,
            other => panic!("{other:?}"),
        }
        bench
    }

    pub fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.clock)
    }

    pub fn submit(&mut self, kind: CommandKind) -> Outcome {
        self.clock += 1;
        let command = Command { time: self.now(), kind };
        let position = self.clock.to_be_bytes();
        self.state.apply(&[command], &position).unwrap().remove(0)
    }

    pub fn request(&mut self, op: NamespaceOp) -> ChangeRequest {
        self.sequence += 1;
        ChangeRequest {
            session: self.session,
            sequence: SequenceNumber(self.sequence),
            answered_below: SequenceNumber(self.sequence),
            caller: self.caller,
            op,
            hold: None,
            shown: None,
        }
    }

    pub fn change(&mut self, op: NamespaceOp) -> Result<NamespaceChange, ErrorCode> {
        let request = self.request(op);
        match self.submit(CommandKind::CheckedChange(request)) {
            Outcome::Change(answer) => answer.map_err(|error| error.code),
            other => panic!("{other:?}"),
        }
    }

    pub fn entry(&mut self, op: NamespaceOp) -> Result<Attributes, ErrorCode> {
        match self.change(op)? {
            NamespaceChange::Entry { attributes, .. } => Ok(attributes),
            other => panic!("{other:?}"),
        }
    }

    pub fn read(&self, read: NamespaceRead) -> Result<NamespaceAnswer, ErrorCode> {
        self.state
            .read(self.session, &[read], StatFs::default())
            .unwrap()
            .remove(0)
            .map_err(|error| error.code)
    }

    pub fn stat(&self, inode: InodeId) -> Result<Attributes, ErrorCode> {
        match self.read(NamespaceRead::GetAttributes { inode })? {
            NamespaceAnswer::Attributes(attributes) => Ok(attributes),
            other => panic!("{other:?}"),
        }
    }

    pub fn lookup(&self, parent: InodeId, text: &str) -> Result<Attributes, ErrorCode> {
        let read = NamespaceRead::Lookup {
            parent,
            name: name(text),
        };
        match self.read(read)? {
            NamespaceAnswer::Attributes(attributes) => Ok(attributes),
            other => panic!("{other:?}"),
        }
    }

    /// All entries, read in pages of `limit`. Checks that the other ways to list agree.
    pub fn list(&self, inode: InodeId, limit: u32) -> Vec<DirectoryEntry> {
        let entries = self.list_with_attributes(inode, limit);
        let names = entries.iter().map(|entry| entry.name.clone()).collect();
        let by_name = self.read(NamespaceRead::ReadEntries { inode, names });
        let end = true;
        assert_eq!(
            by_name,
            Ok(NamespaceAnswer::Directory {
                entries: entries.clone(),
                end
            })
        );
        let of = |entry: &DirectoryEntry| ListedName {
            cookie: entry.cookie,
            name: entry.name.clone(),
            inode: entry.attributes.inode,
            kind: entry.attributes.kind,
        };
        for (cookie, rest) in std::iter::once(0)
            .chain(entries.iter().map(|entry| entry.cookie))
            .zip((0..=entries.len()).map(|from| &entries[from..]))
        {
            let names: Vec<ListedName> = rest.iter().take(limit as usize).map(of).collect();
            let end = names.len() == rest.len();
            let listed = self.read(NamespaceRead::ReadNames { inode, cookie, limit });
            assert_eq!(listed, Ok(NamespaceAnswer::Names { names, end }));
        }
        entries
    }

    pub fn list_with_attributes(&self, inode: InodeId, limit: u32) -> Vec<DirectoryEntry> {
        let mut all: Vec<DirectoryEntry> = Vec::new();
        loop {
            let cookie = all.last().map_or(0, |entry| entry.cookie);
            match self
                .read(NamespaceRead::ReadDirectory { inode, cookie, limit })
                .unwrap()
            {
                NamespaceAnswer::Directory { entries, end } => {
                    all.extend(entries);
                    if end {
                        return all;
                    }
                }
                other => panic!("{other:?}"),
            }
        }
    }

    pub fn create(&mut self, parent: InodeId, text: &str) -> Result<Attributes, ErrorCode> {
        let volume = self.stat(parent).map_or_default(|it| it.volume);
        self.create_with(parent, text, NewKey { volume, ..key() })
    }

    pub fn create_with(&mut self, parent: InodeId, text: &str, key: NewKey) -> Result<Attributes, ErrorCode> {
        let mut op = create_op(parent, text);
        *op.new_key().unwrap().1 = key;
        self.entry(op)
    }

    pub fn mkdir(&mut self, parent: InodeId, text: &str) -> Result<Attributes, ErrorCode> {
        let (name, mode) = (name(text), 0o755.into());
        self.entry(NamespaceOp::Mkdir { parent, name, mode })
    }

    pub fn fifo(&mut self, parent: InodeId, text: &str) -> Result<Attributes, ErrorCode> {
        self.entry(NamespaceOp::Mknod {
            parent,
            name: name(text),
            kind: FileKind::Fifo,
            mode: 0o600.into(),
            rdev: 0,
            key: None,
        })
    }

    pub fn symlink(&mut self, parent: InodeId, text: &str, target: &str) -> Result<Attributes, ErrorCode> {
        self.entry(NamespaceOp::Symlink {
            parent,
            name: name(text),
            target: target.as_bytes().to_vec(),
        })
    }

    pub fn link(&mut self, inode: InodeId, parent: InodeId, text: &str) -> Result<Attributes, ErrorCode> {
        let name = name(text);
        self.entry(NamespaceOp::Link { inode, parent, name })
    }

    pub fn unlink(&mut self, parent: InodeId, text: &str) -> Result<u32, ErrorCode> {
        let name = name(text);
        match self.change(NamespaceOp::Unlink { parent, name })? {
            NamespaceChange::Removed { nlink, .. } => Ok(nlink),
            other => panic!("{other:?}"),
        }
    }

    pub fn rmdir(&mut self, parent: InodeId, text: &str) -> Result<(), ErrorCode> {
        let name = name(text);
        self.change(NamespaceOp::Rmdir { parent, name }).map(|_| ())
    }

    pub fn rows(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut rows = Vec::new();
        self.state
            .export::<StoreError>(&mut |key, value| {
                rows.push((key.to_vec(), value.to_vec()));
                Ok(())
            })
            .unwrap();
        rows
    }
}

/// Commands that write most kinds of rows.
pub fn script() -> Vec<Command> {
    let mut kinds = vec![
        three_nodes(),
        CommandKind::OpenSession { label: "one".into() },
        CommandKind::OpenSession { label: "two".into() },
    ];
    let mut ops = vec![NamespaceOp::Mkdir {
        parent: InodeId::ROOT,
        name: name("d"),
        mode: 0o755.into(),
    }];
    for n in 0..40 {
        let mut op = create_op(InodeId(2), &format!("file-{n}"));
        if n % 2 == 1 {
            op.new_key().unwrap().1.data = NewData::OfSession(n);
        }
        ops.push(op);
    }
    for n in 0..20 {
        let name = name(&format!("file-{n}"));
        ops.push(NamespaceOp::Unlink {
            parent: InodeId(2),
            name,
        });
    }
    ops.push(NamespaceOp::SetXattr {
        inode: InodeId(30),
        name: b"user.canary-attribute".to_vec(),
        value: b"canary-value".to_vec(),
        mode: XattrMode::Either,
    });
    ops.push(NamespaceOp::Lock {
        inode: InodeId(30),
        lock: FileLock {
            owner: LockOwner {
                session: SessionId(1),
                family: LockFamily::Record,
                number: 5,
            },
            range: LockRange::WHOLE,
            kind: LockKind::Exclusive,
            process: 9,
        },
        waits: false,
    });
    kinds.extend(ops.into_iter().enumerate().map(|(n, op)| {
        CommandKind::Change(ChangeRequest {
            session: SessionId(1),
            sequence: SequenceNumber(n as u64 + 1),
            answered_below: SequenceNumber(n as u64),
            caller: USER,
            op,
            hold: None,
            shown: None,
        })
    }));
    kinds.push(CommandKind::Purged {
        inodes: vec![InodeId(3), InodeId(4)],
    });
    kinds.push(CommandKind::EndSessions {
        sessions: vec![SessionId(2)],
    });
    kinds
        .into_iter()
        .zip(0..)
        .map(|(kind, nanos)| Command {
            time: Timestamp::from_nanos(nanos),
            kind,
        })
        .collect()
}

pub fn export<S: Store>(state: &State<S>) -> (Vec<Row>, Option<Vec<u8>>) {
    let mut rows = Vec::new();
    let position = state
        .export::<StoreError>(&mut |key, value| {
            rows.push((key.to_vec(), value.to_vec()));
            Ok(())
        })
        .unwrap();
    (rows, position)
}
