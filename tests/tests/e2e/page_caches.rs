//! Two mounts whose programs read through the kernel's page cache, with files that stay open and
//! writes that are not synced.

use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Barrier, RwLock};
use std::thread;
use std::time::{Duration, Instant};

use dfs_history::{Action, Budget, ClientId, Key, Operation, check};
use dfs_tests::DevCluster;
use dfs_tests::faults::draw::Draw;

const REGISTERS: u32 = 8;
const THREADS: u32 = 2;

struct Load<'a> {
    seed: u64,
    began: Instant,
    opened: &'a Barrier,
    is_over: &'a AtomicBool,
}

/// The threads of one mount do not read a register while one of them writes it: the kernel shows
/// them such a write before the mount has it (docs/concepts/semantics.md).
fn use_registers(directory: &Path, turns: &[RwLock<()>], client: u32, load: &Load<'_>) -> Vec<Operation<u64>> {
    let open = |key| {
        let path = directory.join(format!("r{key}"));
        OpenOptions::new().read(true).write(true).open(path).unwrap()
    };
    let files: Vec<File> = (0..REGISTERS).map(open).collect();
    // Beside another reader, a read may be late just after the kernel has learned the length
    // (docs/concepts/semantics.md).
    for file in &files {
        file.read_exact_at(&mut [0], 0).unwrap();
    }
    thread::sleep(Duration::from_millis(100));
    load.opened.wait();
    let now_us = || load.began.elapsed().as_micros() as u64;
    let mut draw = Draw::new(load.seed ^ u64::from(client + 1) << 32);
    let mut history = Vec::new();
    while !load.is_over.load(Ordering::Relaxed) {
        let key = draw.below(u64::from(REGISTERS)) as usize;
        // Some files are written so rarely that both mounts get to cache them.
        let writes = draw.percent(if key.is_multiple_of(2) { 30 } else { 1 });
        let (called, action);
        if writes {
            let _turn = turns[key].write().unwrap();
            let value = u64::from(client + 1) << 32 | history.len() as u64;
            (called, action) = (now_us(), Action::Write(value));
            files[key].write_all_at(&value.to_le_bytes().repeat(512), 0).unwrap();
        } else {
            let _turn = turns[key].read().unwrap();
            let mut block = [0; 4096];
            called = now_us();
            files[key].read_exact_at(&mut block, 0).unwrap();
            let value = u64::from_le_bytes(*block.first_chunk().unwrap());
            assert_eq!(block.as_slice(), value.to_le_bytes().repeat(512), "a torn block");
            action = Action::Read(value);
        }
        history.push(Operation {
            client: ClientId(client),
            key: Key(key as u32),
            action,
            called,
            returned: Some(now_us()),
        });
        thread::sleep(Duration::from_micros(draw.below(2_000)));
    }
    history
}

fn registers_through_failovers(seeds: std::ops::RangeInclusive<u64>) {
    let mut cluster = DevCluster::up();
    let mounts = [cluster.mount.clone(), cluster.mount_again()];
    for seed in seeds {
        let directories = mounts.each_ref().map(|mount| mount.join(format!("registers-{seed}")));
        fs::create_dir(&directories[0]).unwrap();
        for key in 0..REGISTERS {
            fs::write(directories[0].join(format!("r{key}")), [0; 4096]).unwrap();
        }
        let turns: [[RwLock<()>; REGISTERS as usize]; 2] = Default::default();
        let load = Load {
            seed,
            began: Instant::now(),
            opened: &Barrier::new(2 * THREADS as usize + 1),
            is_over: &AtomicBool::new(false),
        };
        let history: Vec<_> = thread::scope(|scope| {
            let (directories, turns, load) = (&directories, &turns, &load);
            let start = |client: u32| {
                let mount = client as usize % 2;
                scope.spawn(move || use_registers(&directories[mount], &turns[mount], client, load))
            };
            let threads: Vec<_> = (0..2 * THREADS).map(start).collect();
            load.opened.wait();
            let faults = scope.spawn(|| {
                for victim in [cluster.leader(), format!("storage-{}", seed % 3 + 1)] {
                    thread::sleep(Duration::from_millis(700));
                    cluster.kill(&victim);
                    thread::sleep(Duration::from_millis(1_500));
                    cluster.start(&victim);
                    let _ = cluster.wait_healthy(Duration::from_mins(1));
                }
            });
            let faults = faults.join();
            load.is_over.store(true, Ordering::Relaxed);
            faults.unwrap();
            threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
        });
        let verdict = check(&history, &0, Budget::default());
        assert!(verdict.is_linearizable(), "seed {seed}: {verdict}");
        println!("seed {seed}: {} operations are linearizable", history.len());
    }
}

#[test]
fn cached_registers_are_linearizable_while_servers_die() {
    registers_through_failovers(1..=2);
}

#[test]
#[ignore = "long: cargo xtask long posix"]
fn cached_registers_are_linearizable_with_ten_seeds() {
    registers_through_failovers(11..=20);
}

/// The kernel reports no change of another mount to inotify, so `tail` looks by itself.
#[test]
fn tail_follows_the_appends_of_another_mount() {
    let mut cluster = DevCluster::up();
    let (here, there) = (cluster.mount.join("log"), cluster.mount_again().join("log"));
    fs::write(&there, "begins\n").unwrap();
    let mut tail = Command::new("tail");
    tail.args(["-f", "-s", "0.01"]).arg(here).stdout(Stdio::piped());
    let mut tail = tail.spawn().unwrap();
    let mut lines = BufReader::new(tail.stdout.take().unwrap()).lines();
    let _ = lines.next();
    let mut log = OpenOptions::new().append(true).open(there).unwrap();
    let follow = |number: u32| {
        log.write_all(format!("{number}\n").as_bytes()).unwrap();
        let written = Instant::now();
        let line = lines.next().unwrap().unwrap();
        (written.elapsed(), line == number.to_string())
    };
    let mut delays: Vec<_> = (0..51).map(follow).collect();
    tail.kill().unwrap();
    let _ = tail.wait();
    delays.sort_unstable();
    println!("tail -f follows after {:?}, at most {:?}", delays[25].0, delays[50].0);
    assert!(delays.iter().all(|(_, is_right)| *is_right));
    // The machine may be busy, so the bound holds for most of them.
    assert!(delays[25].0 < Duration::from_millis(50), "{delays:?}");
}

/// Many tests rely on this to read from the servers.
#[test]
fn the_harness_can_make_the_kernel_forget_a_file() {
    let cluster = DevCluster::up();
    let sh = |line: &str| dfs_tests::run_in(&cluster.mount, line).expect_ok(line).stdout;
    let cached_pages = || sh("fincore --raw --noheadings --output PAGES file");
    sh("head -c 40960 /dev/urandom > file && sync file && cat file > /dev/null");
    assert_eq!(cached_pages(), "10\n");
    dfs_tests::drop_caches(&cluster.mount);
    assert_eq!(cached_pages(), "0\n");
}
