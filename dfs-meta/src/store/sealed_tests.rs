//! Tests the store on disk: its blocks, and what crashes and damage leave of it.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use dfs_fuzz::Fuzzer;
use dfs_namespace::store::{Batch, MemoryStore, Row, Rows, Store};

use super::SledStore;
use super::digest::from_scratch;
use super::sealed::Plain;

fn batch(rows: &[(&[u8], Option<&[u8]>)]) -> Batch {
    let mut batch = Batch::default();
    for (key, value) in rows {
        match value {
            Some(value) => batch.put(key, value.to_vec()),
            None => batch.delete(key),
        }
    }
    batch
}

#[test]
fn a_store_with_a_lost_or_changed_row_does_not_open() {
    let directory = tempfile::tempdir().unwrap();
    let open = || SledStore::open(directory.path(), Plain);
    let store = open().unwrap();
    store
        .commit(batch(&[(b"a", Some(b"1")), (b"b", Some(b"2")), (b"c", Some(b"3"))]))
        .unwrap();
    store
        .commit(batch(&[(b"a", Some(b"4")), (b"b", None), (b"x", None)]))
        .unwrap();
    assert_eq!(store.scan(&[], &[0xff], 10).unwrap().len(), 2);
    store.flush().unwrap();
    drop(store);
    let store = open().unwrap();
    store.tree().remove(b"c").unwrap().unwrap();
    store.flush().unwrap();
    drop(store);
    let error = dfs_common::Error::from(open().unwrap_err());
    assert!(error.detail.contains("do not add up"), "{error}");
}

#[test]
fn a_checkpoint_writes_the_page_table_and_keeps_all_rows() {
    let directory = tempfile::tempdir().unwrap();
    let page_tables = || {
        let files = std::fs::read_dir(directory.path().join("0")).unwrap();
        let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with("snap.")).collect::<Vec<_>>()
    };
    let store = SledStore::open(directory.path(), Plain).unwrap();
    for commit in 1..=600_u32 {
        let (key, value) = (commit.to_be_bytes(), value(commit));
        store.commit(batch(&[(&key, Some(&value))])).unwrap();
    }
    let (digest, before) = (store.digest().unwrap(), page_tables());
    store.close_with_checkpoint().unwrap();
    let after = page_tables();
    assert!(after > before, "{after:?}");
    assert!(store.get(b"any").is_err());
    let started = SledStore::open(directory.path(), Plain).unwrap();
    assert_eq!(started.digest().unwrap(), digest);
    assert_eq!(started.scan(&[], &[0xff], usize::MAX).unwrap().len(), 600);
}

#[test]
fn a_checkpoint_that_was_cut_off_is_no_damage() {
    let directory = tempfile::tempdir().unwrap();
    let store = SledStore::open(directory.path(), Plain).unwrap();
    store.commit(batch(&[(b"key", Some(&value(1)))])).unwrap();
    let digest = store.digest().unwrap();
    store.close_with_checkpoint().unwrap();
    let unfinished = directory.path().join("0/snap.00000000FFFFFFFF.generating");
    std::fs::write(unfinished, [7; 100]).unwrap();
    let started = SledStore::open(directory.path(), Plain).unwrap();
    assert_eq!(started.digest().unwrap(), digest);
}

/// Copies the files of an open store, as the death of its process would leave them.
fn copy_files(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_files(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

#[test]
fn a_commit_that_is_stuck_halfway_stops_no_reader_and_a_start_completes_it() {
    // sled stops a writer when a subscriber has left 1,024 events unread.
    const ROWS: u32 = 2_000;
    let (directory, crashed) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let store = SledStore::open(directory.path(), Plain).unwrap();
    store.commit(batch(&[(b"old", Some(b"1"))])).unwrap();
    let mut large = Batch::default();
    for row in 0..ROWS {
        large.put(row.to_be_bytes(), value(row).repeat(7));
    }
    let mut events = store.tree().watch_prefix([0]);
    let answer = std::thread::scope(|scope| {
        scope.spawn(|| store.commit(large).unwrap());
        events.next().unwrap();
        let (answer, answered) = std::sync::mpsc::channel();
        let (store, from, to) = (&store, directory.path(), crashed.path());
        scope.spawn(move || {
            while store.get(&1_024_u32.to_be_bytes()).unwrap().is_none() {
                std::thread::yield_now();
            }
            store.flush().unwrap();
            copy_files(from, to);
            answer.send(store.scan(&[], &[0xff], usize::MAX).unwrap().len())
        });
        let answer = answered.recv_timeout(std::time::Duration::from_secs(30));
        events.by_ref().take(ROWS as usize - 1).for_each(drop);
        answer
    });
    assert!(answer.unwrap() < ROWS as usize, "the commit was not stuck");
    let started = SledStore::open(crashed.path(), Plain).unwrap();
    let rows = |store: &SledStore| store.scan(&[], &[0xff], usize::MAX).unwrap();
    assert_eq!(rows(&started), rows(&store));
    assert_eq!(started.digest().unwrap(), store.digest().unwrap());
}

/// Bits that are flipped in turn, spread evenly over the file.
const PLACES: usize = 40;

fn value(commit: u32) -> Vec<u8> {
    [commit.to_be_bytes(); 40].concat()
}

/// A closed store. Each of its commits has added one row and replaced another.
struct Written(tempfile::TempDir);

impl Written {
    fn new(commits: u32) -> Self {
        let directory = tempfile::tempdir().unwrap();
        // Each row is then written once, which the tests count on.
        let store = SledStore::open(directory.path(), Plain).unwrap().without_blocks();
        for commit in 1..=commits {
            let (key, value) = (commit.to_be_bytes(), value(commit));
            store
                .commit(batch(&[(&key, Some(&value)), (b"last", Some(&value))]))
                .unwrap();
        }
        store.flush().unwrap();
        drop(store);
        Self(directory)
    }

    fn read_back(&self) {
        drop(SledStore::open(self.0.path(), Plain).unwrap());
    }

    /// Opens a damaged copy, checks that it has exactly the rows of some commit, and returns
    /// that commit. `None`: it does not open.
    fn damaged(&self, damage: impl FnOnce(&mut [u8])) -> Option<u32> {
        let directory = tempfile::tempdir().unwrap();
        let copy = directory.path().join("0");
        std::fs::create_dir(&copy).unwrap();
        for entry in std::fs::read_dir(self.0.path().join("0")).unwrap().map(Result::unwrap) {
            if entry.path().is_file() {
                std::fs::copy(entry.path(), copy.join(entry.file_name())).unwrap();
            }
        }
        let mut bytes = std::fs::read(copy.join("db")).unwrap();
        damage(&mut bytes);
        std::fs::write(copy.join("db"), bytes).unwrap();
        let store = SledStore::open(directory.path(), Plain).ok()?;
        let rows = store.scan(&[], &[0xff], 1_000).unwrap();
        let last = rows.len().saturating_sub(1) as u32;
        let mut expected: Vec<Row> = (1..=last)
            .map(|commit| (commit.to_be_bytes().to_vec(), value(commit)))
            .collect();
        expected.extend((last > 0).then(|| (b"last".to_vec(), value(last))));
        assert!(rows == expected, "{last} commits");
        Some(last)
    }

    fn flip_each_place(&self) -> Vec<Option<u32>> {
        let flip = |place: usize| {
            self.damaged(|bytes| {
                let end = bytes.iter().rposition(|&byte| byte != 0).unwrap();
                bytes[end * place / PLACES] ^= 0x10;
            })
        };
        (0..PLACES).map(flip).collect()
    }

    /// Flips a bit in every copy of the row that this commit added.
    fn flip_row(&self, commit: u32) -> Option<u32> {
        let value = value(commit);
        self.damaged(|bytes| {
            let windows = bytes.windows(value.len()).enumerate();
            let copies: Vec<usize> = windows.filter(|(_, it)| *it == value).map(|(at, _)| at).collect();
            assert_ne!(copies, [0_usize; 0]);
            for at in copies {
                bytes[at + value.len() / 2] ^= 0x10;
            }
        })
    }
}

/// sled writes a log and cuts it off at a damaged record, unless a start has already read it
/// back. So damage may return an older state, which consensus brings up to date, but never a
/// state that did not exist.
#[test]
fn a_flipped_bit_changes_no_row_unnoticed() {
    // They fit into one segment of sled.
    const COMMITS: u32 = 100;
    let written = Written::new(COMMITS);
    assert!(written.flip_each_place().into_iter().flatten().max() < Some(COMMITS));
    written.read_back();
    let read_back = written.flip_each_place();
    assert!(read_back.contains(&None), "nothing was noticed");
    assert!(read_back.iter().flatten().all(|&last| last == COMMITS), "{read_back:?}");
}

/// In a log of several segments, sled skips the rest of a damaged one and goes on with the
/// next. If later records have replaced all that it skips, no row is lost. So only a flip in a
/// live row must be noticed.
#[test]
fn a_flipped_bit_in_an_earlier_segment_changes_no_row_unnoticed() {
    const COMMITS: u32 = 600;
    const HIT: u32 = COMMITS / 2;
    let written = Written::new(COMMITS);
    let fresh = written.flip_each_place();
    assert!(fresh.iter().any(|&last| last != Some(COMMITS)), "nothing was noticed");
    assert!(written.flip_row(HIT) < Some(HIT));
    written.read_back();
    let read_back = written.flip_each_place();
    assert!(read_back.iter().flatten().all(|&last| last == COMMITS), "{read_back:?}");
    assert_eq!(written.flip_row(HIT), None);
}

#[test]
fn an_emptied_store_opens() {
    let directory = tempfile::tempdir().unwrap();
    let store = SledStore::open(directory.path(), Plain).unwrap();
    store.commit(batch(&[(b"a", Some(b"1"))])).unwrap();
    store.clear().unwrap();
    store.flush().unwrap();
    drop(store);
    let store = SledStore::open(directory.path(), Plain).unwrap();
    store.commit(batch(&[(b"a", Some(b"1"))])).unwrap();
    assert_eq!(store.get(b"a").unwrap().unwrap(), b"1");
}

const KEYS: usize = 600;

fn key(number: usize) -> [u8; 2] {
    (number as u16).to_be_bytes()
}

fn below(random: &mut Fuzzer, end: usize) -> usize {
    random.below(end as u64) as usize
}

/// Fills, thins out or empties a range of keys, with rows of all sizes.
fn random_batch(random: &mut Fuzzer, is_allowed: impl Fn(usize) -> bool) -> Batch {
    let (first, count, deleted) = (below(random, KEYS), 1 << below(random, 9), below(random, 5));
    let mut batch = Batch::default();
    for number in (first..KEYS).take(count).filter(|&number| is_allowed(number)) {
        let longest = [8, 8, 60, 60, 300, 3_000][below(random, 6)];
        match below(random, 6) {
            0 => {}
            _ if below(random, 4) < deleted => batch.delete(key(number)),
            _ => batch.put(key(number), vec![below(random, 256) as u8; below(random, longest)]),
        }
    }
    batch
}

#[test]
fn blocks_have_the_rows_of_a_plain_map() {
    for seed in 0..6 {
        let (directory, mut random) = (tempfile::tempdir().unwrap(), Fuzzer::new(seed));
        let store = SledStore::open(directory.path(), Plain).unwrap().without_blocks();
        let model = MemoryStore::default();
        for round in 0..120 {
            if round == 10 * seed {
                store.finalize();
            }
            let batch = random_batch(&mut random, |_| true);
            store.commit(batch.clone()).unwrap();
            model.commit(batch).unwrap();
            let (from, to, limit) = (
                key(below(&mut random, KEYS)),
                key(below(&mut random, KEYS)),
                below(&mut random, 200),
            );
            assert_eq!(
                store.scan(&from, &to, limit).unwrap(),
                model.scan(&from, &to, limit).unwrap()
            );
            assert_eq!(store.get(&from).unwrap(), model.get(&from).unwrap());
        }
        drop(store);
        let store = SledStore::open(directory.path(), Plain).unwrap();
        let rows = model.scan(&[], &[0xff], usize::MAX).unwrap();
        assert!(store.scan(&[], &[0xff], usize::MAX).unwrap() == rows, "seed {seed}");
        assert_eq!(store.digest().unwrap().digest, from_scratch(&rows));
    }
}

#[test]
fn a_reader_finds_every_row_that_a_commit_does_not_change() {
    let (directory, mut random) = (tempfile::tempdir().unwrap(), Fuzzer::new(1));
    let store = SledStore::open(directory.path(), Plain).unwrap();
    let fixed: Vec<Row> = (0..KEYS)
        .step_by(7)
        .map(|it| (key(it).into(), b"fixed".into()))
        .collect();
    let mut first = Batch::default();
    for (key, value) in &fixed {
        first.put(key, value.clone());
    }
    store.commit(first).unwrap();
    let check = || {
        let mut found = store.scan(&[], &[0xff], usize::MAX).unwrap();
        assert!(found.is_sorted_by(|one, next| one.0 < next.0));
        found.retain(|row| row.1 == b"fixed");
        assert_eq!(found, fixed);
    };
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                check();
            }
        });
        let mut commit =
            |step: &mut dyn FnMut()| store.commit_in_steps(random_batch(&mut random, |it| it % 7 != 0), step);
        // First between any two writes, and then at the same time as the other thread only.
        let stepwise = (0..15).try_for_each(|_| commit(&mut || check()));
        let freely = (0..400).try_for_each(|_| commit(&mut || ()));
        is_done.store(true, Ordering::Relaxed);
        stepwise.and(freely).unwrap();
    });
}

#[test]
fn small_rows_share_items_also_after_most_are_removed() {
    let directory = tempfile::tempdir().unwrap();
    let store = SledStore::open(directory.path(), Plain).unwrap();
    let commit = |numbers: &mut dyn Iterator<Item = usize>, value: Option<&[u8]>| {
        for number in numbers {
            store.commit(batch(&[(&key(number), value)])).unwrap();
        }
    };
    // As in a real store, rows of another kind follow.
    commit(&mut [5_000].into_iter().chain(0..1_000), Some(&[1; 20]));
    assert!(store.tree().len() < 60, "{}", store.tree().len());
    let around = |numbers: &[usize]| {
        let keys: Vec<_> = numbers.iter().map(|&number| key(number)).collect();
        store.bytes_around(&mut keys.iter().map(|key| &key[..])).unwrap()
    };
    assert_eq!(around(&[0, 1, 2]), around(&[0]));
    assert!(around(&[0, 500]) > around(&[0]) + 400);
    commit(&mut (0..1_000).filter(|number| number % 20 != 0), None);
    assert!(store.tree().len() < 10, "{}", store.tree().len());
}

#[test]
fn a_database_of_the_release_before_gets_no_block_until_it_is_finalized() {
    let directory = tempfile::tempdir().unwrap();
    let open = || SledStore::open(directory.path(), Plain).unwrap();
    let items_after = |store: SledStore, keys: [&[u8]; 2]| {
        store.commit(batch(&keys.map(|key| (key, Some(key))))).unwrap();
        // Without digest and checksum.
        store.tree().len() - 2
    };
    assert_eq!(items_after(open().without_blocks(), [b"y", b"z"]), 2);
    assert_eq!(items_after(open(), [b"w", b"x"]), 4);
    let store = open();
    store.finalize();
    assert_eq!(items_after(store, [b"u", b"v"]), 1);
    assert_eq!(items_after(open(), [b"s", b"t"]), 1);
}
