//! Files with holes: how much space they take, and what programs see that ask for holes.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, run_in};
use rustix::fs::{FallocateFlags, SeekFrom, fallocate, seek};
use rustix::io::Errno;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const WAIT: Duration = Duration::from_secs(30);

fn allocated(path: &Path) -> u64 {
    fs::metadata(path).unwrap().blocks() * 512
}

/// The ranges of data in a file, found in the way that programs do it.
fn data(path: &Path) -> Vec<(u64, u64)> {
    let file = File::open(path).unwrap();
    let (mut found, mut at) = (Vec::new(), 0);
    loop {
        match seek(&file, SeekFrom::Data(at)) {
            Ok(start) => {
                let end = seek(&file, SeekFrom::Hole(start)).unwrap();
                found.push((start, end));
                at = end;
            }
            Err(Errno::NXIO) => return found,
            Err(error) => panic!("{}: {error}", path.display()),
        }
    }
}

#[test]
fn holes_take_up_nothing_and_are_found() {
    let mut cluster = DevCluster::up();
    let at = cluster.mount.clone();
    let second = cluster.mount_again();

    // Twelve bytes in 120 GiB.
    let path = at.join("sparse");
    let file = File::create(&path).unwrap();
    file.set_len(120 * GIB).unwrap();
    assert_eq!((allocated(&path), data(&path)), (0, vec![]));
    file.write_all_at(b"twelve bytes", 60 * GIB).unwrap();
    file.sync_all().unwrap();
    drop(file);
    let block = (60 * GIB, 60 * GIB + 4 * KIB);
    for path in [path.clone(), second.join("sparse")] {
        assert_eq!(fs::metadata(&path).unwrap().len(), 120 * GIB);
        assert_eq!(
            (allocated(&path), data(&path)),
            (4 * KIB, vec![block]),
            "{}",
            path.display()
        );
    }
    let file = File::open(&path).unwrap();
    let hole = seek(&file, SeekFrom::Hole(0)).unwrap();
    assert_eq!(
        (hole, seek(&file, SeekFrom::Hole(60 * GIB)).unwrap()),
        (0, 60 * GIB + 4 * KIB)
    );
    assert_eq!(seek(&file, SeekFrom::Data(120 * GIB)), Err(Errno::NXIO));
    drop(file);
    // Programs that ask for holes copy the file quickly, and the copy is as sparse.
    let copied =
        run_in(&at, "timeout 20 cp sparse copy && timeout 20 tar -cSf - sparse | wc -c").expect_ok("cp and tar");
    assert!(copied.stdout.trim().parse::<u64>().unwrap() < 64 * KIB, "{copied:?}");
    assert_eq!(
        (allocated(&at.join("copy")), data(&at.join("copy"))),
        (4 * KIB, vec![block])
    );

    // A write after the end makes a hole, which is seen before and after the length is reported. It
    // spans a boundary between chunks.
    let path = at.join("gap");
    let file = OpenOptions::new()
        .create_new(true)
        .read(true)
        .write(true)
        .open(&path)
        .unwrap();
    file.write_all_at(&[1; 8 * KIB as usize], 0).unwrap();
    file.write_all_at(&vec![2; 200 * KIB as usize], 200 * MIB - 100 * KIB)
        .unwrap();
    let runs = vec![(0, 8 * KIB), (200 * MIB - 100 * KIB, 200 * MIB + 100 * KIB)];
    assert_eq!(data(&path), runs, "what is not flushed yet counts");
    file.sync_all().unwrap();
    let again = second.join("gap");
    assert_eq!((data(&again), allocated(&again)), (runs, 208 * KIB));
    // Once it is filled, no hole is left.
    file.write_all_at(&vec![3; 1024 * KIB as usize], 8 * KIB).unwrap();
    assert_eq!(data(&path)[0], (0, 1032 * KIB));
    file.set_len(0).unwrap();
    file.write_all_at(&[4; 5_000], 0).unwrap();
    file.sync_all().unwrap();
    assert_eq!((data(&again), allocated(&again)), (vec![(0, 5_000)], 5_120));

    drop(file);

    // Much data after a hole, over many chunks of every chain, and many small pieces.
    let path = at.join("large");
    let file = File::create(&path).unwrap();
    file.write_all_at(&vec![6; 64 * MIB as usize], MIB).unwrap();
    let pieces: Vec<(u64, u64)> = (0..300)
        .map(|number| 100 * MIB + number * 12 * KIB)
        .map(|start| (start, start + 4 * KIB))
        .collect();
    for &(start, _) in &pieces {
        file.write_all_at(&[7; 4 * KIB as usize], start).unwrap();
    }
    drop(file);
    let expected: Vec<_> = [(MIB, 65 * MIB)].into_iter().chain(pieces).collect();
    assert_eq!(data(&path), expected);
    assert_eq!(allocated(&path), 64 * MIB + 300 * 4 * KIB);

    // For a file without holes no chain is asked: all of it is data, even while no chain answers.
    fs::write(at.join("dense"), vec![5; 3 * MIB as usize]).unwrap();
    assert_eq!(
        (data(&at.join("dense")), allocated(&at.join("dense"))),
        (vec![(0, 3 * MIB)], 3 * MIB)
    );
    // Holes are still found while a node is away.
    cluster.kill("storage-1");
    thread::sleep(Duration::from_secs(2));
    assert_eq!(
        (data(&at.join("sparse")), allocated(&at.join("sparse"))),
        (vec![block], 4 * KIB)
    );
    cluster.start("storage-1");
    cluster.wait_healthy(WAIT);
    cluster.verify_replicas();
    let _ = cluster.down().expect_ok("dev down");
}

/// Whatever is punched or zeroed, both mounts read what a local file system would, and the blocks
/// are free.
#[test]
fn holes_are_punched() {
    const PUNCH: FallocateFlags = FallocateFlags::PUNCH_HOLE.union(FallocateFlags::KEEP_SIZE);
    const ZERO: FallocateFlags = FallocateFlags::ZERO_RANGE;
    const LENGTH: u64 = 14 * MIB + 5_000;
    let mut cluster = DevCluster::up();
    let path = cluster.mount.join("file");
    let again = cluster.mount_again().join("file");
    let mut expected: Vec<u8> = (0..LENGTH).map(|at| (at % 251) as u8 + 1).collect();
    fs::write(&path, &expected).unwrap();
    let file = OpenOptions::new().read(true).write(true).open(&path).unwrap();
    let ranges = [
        ("within a block", PUNCH, 100, 50),
        ("two ends of blocks", PUNCH, 3 * 4 * KIB - 10, 20),
        ("one block", PUNCH, 40 * KIB, 4 * KIB),
        ("blocks and both ends", ZERO, 100 * KIB - 1, 20 * KIB + 2),
        ("over chunks", PUNCH, 4 * MIB - 6_000, 5 * MIB),
        ("it again", PUNCH, 4 * MIB - 6_000, 5 * MIB),
        ("over the end", PUNCH, LENGTH - 10_000, MIB),
        ("beyond the end", PUNCH, LENGTH + 10_000, MIB),
        (
            "over the end, without growing",
            ZERO | FallocateFlags::KEEP_SIZE,
            LENGTH - 12_000,
            MIB,
        ),
        ("a longer file", ZERO, LENGTH - 20_000, MIB),
    ];
    for (what, flags, start, bytes) in ranges {
        // Written by this mount and not synced: it must not come back.
        let dirty = start.min(LENGTH - 1) / 5;
        file.write_all_at(&[9], dirty).unwrap();
        expected[dirty as usize] = 9;
        let before = fs::metadata(&path).unwrap();
        fallocate(&file, flags, start, bytes).unwrap();
        let end = (start + bytes) as usize;
        if !flags.contains(FallocateFlags::KEEP_SIZE) {
            expected.resize(expected.len().max(end), 0);
        }
        let length = expected.len();
        expected[length.min(start as usize)..length.min(end)].fill(0);
        for path in [&path, &again] {
            assert!(fs::read(path).unwrap() == expected, "{what}: {}", path.display());
        }
        let after = fs::metadata(&again).unwrap();
        let changed = |found: &fs::Metadata| (found.mtime(), found.mtime_nsec());
        assert!(start >= LENGTH || changed(&after) > changed(&before), "{what}: mtime");
    }
    let holes = data(&again);
    let over_chunks = (4 * MIB - 4 * KIB, 9 * MIB - 8 * KIB);
    assert!(
        holes.windows(2).any(|pair| (pair[0].1, pair[1].0) == over_chunks),
        "{holes:?}"
    );
    assert!(allocated(&path) < 10 * MIB, "{}", allocated(&path));
    // What is written into a hole is there, also for a mount that has seen the hole.
    file.write_all_at(b"here", 5 * MIB + 3).unwrap();
    assert_eq!(fs::read(&again).unwrap()[5 * MIB as usize..][..8], *b"\0\0\0here\0");
    for flags in [FallocateFlags::COLLAPSE_RANGE, FallocateFlags::INSERT_RANGE] {
        assert_eq!(fallocate(&file, flags, 0, 4 * KIB), Err(Errno::OPNOTSUPP));
    }
    drop(file);
    cluster.verify_replicas();
    let _ = cluster.down().expect_ok("dev down");
}

/// While holes are punched, one storage node after the other dies. Every hole that was reported as
/// punched is there, and nothing else has changed.
#[test]
fn holes_are_punched_while_nodes_die() {
    const PUNCH: FallocateFlags = FallocateFlags::PUNCH_HOLE.union(FallocateFlags::KEEP_SIZE);
    const LENGTH: u64 = 8 * MIB;
    let mut cluster = DevCluster::up();
    let path = cluster.mount.join("file");
    let again = cluster.mount_again().join("file");
    let mut expected: Vec<u8> = (0..LENGTH).map(|at| (at % 251) as u8 + 1).collect();
    fs::write(&path, &expected).unwrap();
    let file = OpenOptions::new().read(true).write(true).open(&path).unwrap();
    for node in ["storage-1", "storage-2", "storage-3"] {
        for step in 0..8 {
            if step == 2 {
                cluster.kill(node);
            }
            // Over blocks and their ends, and now and then over chunks.
            let start = (step * 1_013_501 + node.len() as u64 * 77) % (LENGTH - 300_000);
            let bytes = 10_000 + step * 40_000;
            fallocate(&file, PUNCH, start, bytes).unwrap();
            expected[start as usize..(start + bytes) as usize].fill(0);
            let dirty = (start + bytes / 2) as usize;
            file.write_all_at(&[7; 10], dirty as u64).unwrap();
            expected[dirty..dirty + 10].fill(7);
        }
        assert!(fs::read(&again).unwrap() == expected, "while {node} is away");
        cluster.start(node);
        cluster.wait_healthy(WAIT);
    }
    file.sync_all().unwrap();
    for path in [&path, &again] {
        assert!(fs::read(path).unwrap() == expected, "{}", path.display());
    }
    drop(file);
    cluster.verify_replicas();
    let _ = cluster.down().expect_ok("dev down");
}

/// A mount dies while it punches holes. Those that it had reported are there, the last one may be
/// there in part, and the file can be used from other mounts.
#[test]
fn a_mount_that_dies_while_it_punches_leaves_a_usable_file() {
    const PUNCH: FallocateFlags = FallocateFlags::PUNCH_HOLE.union(FallocateFlags::KEEP_SIZE);
    const LENGTH: u64 = 8 * MIB;
    const HOLE: u64 = 70_000;
    let mut cluster = DevCluster::up();
    let path = cluster.mount.join("file");
    let again = cluster.mount_again().join("file");
    let mut expected: Vec<u8> = (0..LENGTH).map(|at| (at % 251) as u8 + 1).collect();
    fs::write(&path, &expected).unwrap();
    let file = OpenOptions::new().write(true).open(&path).unwrap();
    let starts: Vec<u64> = (0..LENGTH - HOLE).step_by(HOLE as usize + 3_001).collect();
    let punched = AtomicUsize::new(0);
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut starts = starts.iter().cycle();
            while fallocate(&file, PUNCH, *starts.next().unwrap(), HOLE).is_ok() {
                punched.fetch_add(1, Ordering::Relaxed);
            }
        });
        let began = Instant::now();
        while punched.load(Ordering::Relaxed) < 5 && began.elapsed() < WAIT {
            thread::sleep(Duration::from_millis(1));
        }
        cluster.kill("mount");
    });
    let done = punched.into_inner();
    assert!(done >= 5, "only {done} holes were punched");
    let last = starts[done % starts.len()];

    let began = Instant::now();
    let found = fs::read(&again).unwrap();
    for start in starts.iter().take(done) {
        expected[*start as usize..(start + HOLE) as usize].fill(0);
    }
    let half_done = last as usize..(last + HOLE) as usize;
    let is_wrong = |at: &usize| found[*at] != expected[*at] && !(half_done.contains(at) && found[*at] == 0);
    assert_eq!((0..expected.len()).find(is_wrong), None, "after {done} holes");
    let file = OpenOptions::new().write(true).open(&again).unwrap();
    file.write_all_at(b"here", last).unwrap();
    file.set_len(last + 2).unwrap();
    file.sync_all().unwrap();
    assert_eq!(fs::read(&again).unwrap()[last as usize..], *b"he");
    assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
}
