//! Tests of the replicated state over the store on disk: it has the same rows as in memory, and
//! none is readable in the files.

use dfs_common::wire::namespace::{NamespaceOp, XattrMode};
use dfs_common::{ErrorCode, InodeId};
use dfs_consensus::{MachineError, Seal};
use dfs_namespace::command::CommandKind;
use dfs_namespace::state::State;
use dfs_namespace::store::{MemoryStore, Rows, StoreError, keys};
use dfs_namespace::testing::{Bench, CLUSTER, TestHash, export, script};

use super::digest::{DIGEST_KEY, from_scratch};
use super::{SledStore, mend_checksum};

const TOP: InodeId = InodeId::ROOT;

/// Replaces the real sealer: it hides every byte and binds the value to its key.
#[derive(Debug)]
pub(super) struct TestSealer;

fn mask(associated: &[u8], data: &[u8]) -> Vec<u8> {
    let mut stream = vec![0; data.len()];
    blake3::Hasher::new_keyed(&[3; 32])
        .update(associated)
        .finalize_xof()
        .fill(&mut stream);
    data.iter().zip(stream).map(|(byte, mask)| byte ^ mask).collect()
}

impl Seal for TestSealer {
    fn seal(&self, associated: &[u8], plain: &[u8]) -> Result<Vec<u8>, MachineError> {
        let check = crc32c::crc32c_append(crc32c::crc32c(associated), plain);
        Ok([mask(associated, plain), check.to_le_bytes().to_vec()].concat())
    }

    fn open(&self, associated: &[u8], sealed: &[u8]) -> Result<Vec<u8>, MachineError> {
        let (data, check) = sealed.split_at(sealed.len() - 4);
        let plain = mask(associated, data);
        if crc32c::crc32c_append(crc32c::crc32c(associated), &plain).to_le_bytes() == check {
            Ok(plain)
        } else {
            Err("it does not open".into())
        }
    }
}

fn sled() -> (tempfile::TempDir, SledStore) {
    let directory = tempfile::tempdir().unwrap();
    let store = SledStore::open(directory.path(), TestSealer).unwrap();
    (directory, store)
}

#[test]
fn every_store_and_every_batching_gives_the_same_rows() {
    let commands = script();
    let memory = State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap();
    let whole = memory.apply(&commands, b"end").unwrap();
    let (directory, store) = sled();
    let on_disk = State::open(store, TestHash, CLUSTER).unwrap();
    let mut parts = Vec::new();
    for part in commands.chunks(3) {
        parts.extend(on_disk.apply(part, b"end").unwrap());
    }
    assert_eq!(parts, whole);
    assert_eq!(export(&memory), export(&on_disk));
    let before = export(&on_disk);
    drop(on_disk);
    let again = State::open(
        SledStore::open(directory.path(), TestSealer).unwrap(),
        TestHash,
        CLUSTER,
    )
    .unwrap();
    assert_eq!(export(&again), before);
    assert_eq!(again.store().digest().unwrap().digest, from_scratch(&before.0));
    assert_eq!(again.counts(), memory.counts());
}

#[test]
fn an_import_replaces_everything() {
    let memory = State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap();
    memory.apply(&script(), b"end").unwrap();
    let (rows, position) = export(&memory);
    let (_directory, store) = sled();
    let mut other = Bench::over(store);
    other.create(TOP, "to-be-gone").unwrap();
    let mut running = other.state.begin_export().unwrap();
    other
        .state
        .import(rows.iter().cloned().map(Ok::<_, StoreError>), b"end")
        .unwrap();
    assert!(running.next_page().is_err(), "what it was reading is gone");
    drop(running);
    assert_eq!(other.state.store().digest().unwrap().digest, from_scratch(&rows));
    assert_eq!(export(&other.state), (rows, position));
    assert_eq!(other.lookup(TOP, "to-be-gone"), Err(ErrorCode::NotFound));
    assert_eq!(other.state.counts(), memory.counts());
}

#[test]
fn no_name_value_or_digest_lies_on_the_disk_in_plaintext() {
    let (directory, store) = sled();
    let mut bench = Bench::over(store);
    let file = bench.create(TOP, "canary-name").unwrap().inode;
    bench.symlink(TOP, "canary-link", "canary-target").unwrap();
    let (name, value) = (b"user.canary-attribute".to_vec(), b"canary-value".to_vec());
    let mode = XattrMode::Either;
    bench
        .change(NamespaceOp::SetXattr {
            inode: file,
            name,
            value,
            mode,
        })
        .unwrap();
    bench.submit(CommandKind::OpenSession {
        label: "canary-label".into(),
    });
    bench.state.store().flush().unwrap();
    let hash = bench.state.store().get(&DIGEST_KEY).unwrap().unwrap();
    drop(bench);
    let mut bytes = 0;
    let mut directories = vec![directory.path().to_path_buf()];
    while let Some(next) = directories.pop() {
        for entry in std::fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                directories.push(path);
                continue;
            }
            let content = std::fs::read(&path).unwrap();
            bytes += content.len();
            assert!(!content.windows(16).any(|window| window == &hash[..16]));
            assert!(
                !content.windows(6).any(|window| window == b"canary"),
                "{}",
                path.display()
            );
        }
    }
    assert!(bytes > 1000);
}

/// After the keys of all rows.
const ELSEWHERE: [u8; 1] = [0xfe];

#[test]
fn a_row_moved_to_another_key_does_not_open() {
    let (directory, store) = sled();
    moved_does_not_open(&directory, store.without_blocks());
    let (directory, store) = sled();
    moved_does_not_open(&directory, store);
}

fn moved_does_not_open(directory: &tempfile::TempDir, store: SledStore) {
    let mut bench = Bench::over(store);
    bench.create(TOP, "a").unwrap();
    drop(bench);
    {
        // sled releases its lock in a thread of its own, a moment after it was dropped.
        let database = (0..500)
            .find_map(|_| {
                let opened = sled::open(directory.path().join("0")).ok();
                if opened.is_none() {
                    std::thread::sleep(std::time::Duration::from_millis(10));
                }
                opened
            })
            .unwrap();
        let tree = database.open_tree("rows").unwrap();
        let top = tree.range(keys::inode(TOP)..).next().unwrap().unwrap().1;
        tree.insert(ELSEWHERE, top).unwrap();
        // An attacker who moves rows can correct the checksum too.
        mend_checksum(&tree);
    }
    let store = (0..500)
        .find_map(|_| {
            let opened = SledStore::open(directory.path(), TestSealer).ok();
            if opened.is_none() {
                std::thread::sleep(std::time::Duration::from_millis(10));
            }
            opened
        })
        .unwrap();
    assert!(store.get(&keys::inode(TOP)).is_ok());
    assert!(matches!(store.get(&ELSEWHERE), Err(StoreError::Unsealable { .. })));
}
