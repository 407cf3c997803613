//! The write-back layer of a metadata server: whatever order its threads run in, readers see every
//! commit that has returned, and the store below gets whole commits in order.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;

use dfs_namespace::store::{Batch, MemoryStore, Row, Rows, Store, StoreError};
use dfs_shuttle::room::Room;
use dfs_shuttle::write_back::WriteBack;
use shuttle::scheduler::{PctScheduler, RandomScheduler};
use shuttle::sync::atomic::{AtomicU8, Ordering};
use shuttle::sync::{Mutex, RwLock};
use shuttle::{Config, Runner, thread};

const COMMITS: u8 = 4;

/// The row with the number of the last commit.
const LAST: [u8; 1] = [0];

/// Fixed, so that every run tries the same orders and CI does not fail by chance.
const SEED: u64 = 1;

/// Orders tried by each test and scheduler.
const ORDERS: usize = 1_000;

/// Depth of the bugs that PCT looks for: how many ordering constraints trigger them.
const DEPTH: usize = 4;

/// Each commit overwrites one row, adds one, and deletes the one that the commit before has added.
fn commit(number: u8) -> Batch {
    let mut batch = Batch::default();
    batch.delete(vec![number]);
    for (key, value) in rows_after(number) {
        batch.put(key, value);
    }
    batch
}

fn rows_after(number: u8) -> Vec<Row> {
    vec![(LAST.to_vec(), vec![number]), (vec![number + 1], Vec::new())]
}

fn last(rows: &impl Rows) -> u8 {
    rows.get(&LAST).unwrap().unwrap()[0]
}

#[derive(Clone, Copy)]
enum Behaviour {
    Sound,
    Failing,
    /// A planted bug: a batch arrives only after the layer has dropped it from memory.
    Late,
}

/// The store below. It checks every state that a crash could leave.
struct Below {
    rows: Mutex<MemoryStore>,
    behaviour: Behaviour,
    late: Mutex<Option<Batch>>,
}

impl Below {
    fn write(&self, batch: Batch) {
        let rows = self.rows.lock().unwrap();
        let before = last(&*rows);
        rows.commit(batch).unwrap();
        assert!(last(&*rows) > before, "commits arrive out of order");
        assert_eq!(rows.scan(&[], &[0xff], 10).unwrap(), rows_after(last(&*rows)));
    }
}

impl Rows for Below {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let row = self.rows.lock().unwrap().get(key);
        // Reading from a disk takes long enough for much else to happen.
        thread::yield_now();
        row
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StoreError> {
        let rows = self.rows.lock().unwrap().scan(from, to, limit);
        thread::yield_now();
        rows
    }
}

impl Store for Below {
    fn commit(&self, batch: Batch) -> Result<(), StoreError> {
        match self.behaviour {
            Behaviour::Sound => self.write(batch),
            Behaviour::Failing => return Err(StoreError::Broken("its disk has failed".into())),
            Behaviour::Late => *self.late.lock().unwrap() = Some(batch),
        }
        Ok(())
    }

    fn clear(&self) -> Result<(), StoreError> {
        self.rows.lock().unwrap().clear()
    }

    fn compact(&self, _disk: dfs_common::wire::meta::DiskRoom) -> Result<bool, StoreError> {
        if let Some(batch) = self.late.lock().unwrap().take() {
            self.write(batch);
        }
        Ok(false)
    }
}

fn open(behaviour: Behaviour) -> Arc<WriteBack<Below>> {
    let rows = MemoryStore::default();
    rows.commit(commit(0)).unwrap();
    let below = Below {
        rows: Mutex::new(rows),
        behaviour,
        late: Mutex::default(),
    };
    Arc::new(WriteBack::new(below, Arc::new(Room)).unwrap())
}

/// Commits while one thread reads a row and another scans. Returns whether all reads were current.
fn reads_are_current(behaviour: Behaviour) -> bool {
    let store = open(behaviour);
    let returned = Arc::new(AtomicU8::new(0));
    // Like the state's lock, it keeps scans apart from commits, but not from the writing thread.
    let applied = Arc::new(RwLock::new(0));
    let reader = thread::spawn({
        let (store, returned) = (Arc::clone(&store), Arc::clone(&returned));
        move || (0..4 * COMMITS).all(|_| returned.load(Ordering::SeqCst) <= last(&*store))
    });
    let scanner = thread::spawn({
        let (store, applied) = (Arc::clone(&store), Arc::clone(&applied));
        move || {
            (0..COMMITS).all(|_| {
                let number = applied.read().unwrap();
                store.scan(&[], &[0xff], 2).unwrap() == rows_after(*number)
            })
        }
    });
    let mut is_current = true;
    for number in 1..=COMMITS {
        let mut applied = applied.write().unwrap();
        store.commit(commit(number)).unwrap();
        *applied = number;
        drop(applied);
        returned.store(number, Ordering::SeqCst);
        if number % 2 == 0 {
            store.drain().unwrap();
            is_current &= last(store.below()) == number;
        }
        is_current &= last(&*store) == number;
    }
    is_current & reader.join().unwrap() & scanner.join().unwrap()
}

fn in_many_orders(test: fn()) {
    let mut config = Config::new();
    config.stack_size = 1 << 20;
    Runner::new(RandomScheduler::new_from_seed(SEED, ORDERS), config.clone()).run(test);
    Runner::new(PctScheduler::new_from_seed(SEED, DEPTH, ORDERS), config).run(test);
}

#[test]
fn readers_see_every_commit_that_has_returned() {
    in_many_orders(|| assert!(reads_are_current(Behaviour::Sound), "a stale read"));
}

#[test]
#[should_panic = "a stale read"]
fn a_batch_that_leaves_memory_too_early_is_found() {
    in_many_orders(|| assert!(reads_are_current(Behaviour::Late), "a stale read"));
}

#[test]
fn everybody_who_waits_learns_of_a_failed_write() {
    in_many_orders(|| {
        let store = open(Behaviour::Failing);
        // The write may fail before this returns.
        let _ = store.commit(commit(1));
        let other = Arc::clone(&store);
        let other = thread::spawn(move || other.drain());
        assert!(store.drain().is_err() && other.join().unwrap().is_err());
        assert_eq!(last(&*store), 1);
        assert!(store.commit(commit(2)).is_err());
    });
}
