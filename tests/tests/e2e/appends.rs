//! Appends of several mounts to one file: every record stays whole, and none is lost.

use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, shell};

fn appender(path: &Path) -> File {
    OpenOptions::new().append(true).create(true).open(path).unwrap()
}

/// A line that names its writer and its number, of a length that depends on both.
fn record(writer: usize, number: usize) -> String {
    let filler = "x".repeat(1 + (writer * 997 + number * 131) % 3_000);
    format!("{writer} {number} {filler}\n")
}

/// Checks that the file consists of the first `count` records of each writer, in their order.
#[track_caller]
fn check(path: &Path, writers: usize, count: usize) {
    let text = fs::read_to_string(path).unwrap();
    let mut next = vec![0; writers];
    for (at, line) in text.lines().enumerate() {
        let mut words = line.split(' ').map(str::parse::<usize>);
        let (Some(Ok(writer)), Some(Ok(number))) = (words.next(), words.next()) else {
            panic!("line {at} is broken: {:.80}", line.replace('\0', "0"));
        };
        assert_eq!(number, next[writer], "line {at}, writer {writer}");
        assert_eq!(format!("{line}\n"), record(writer, number), "line {at}");
        next[writer] += 1;
    }
    assert_eq!(next, vec![count; writers]);
}

#[test]
fn records_that_two_mounts_append_at_the_same_time_stay_whole() {
    const WRITERS: usize = 8;
    const RECORDS: usize = 250;
    let mut cluster = DevCluster::up();
    let roots = [cluster.mount.clone(), cluster.mount_again()];
    // The second mount has never seen the directory of the second file, which the first one holds.
    fs::create_dir(roots[0].join("new")).unwrap();
    for name in ["log", "new/log"] {
        let start = Instant::now();
        let writers: Vec<_> = (0..WRITERS)
            .map(|writer| {
                let path: PathBuf = roots[writer % 2].join(name);
                thread::spawn(move || {
                    let mut file = appender(&path);
                    for number in 0..RECORDS {
                        file.write_all(record(writer, number).as_bytes()).unwrap();
                        if number % 50 == writer {
                            file = appender(&path);
                        }
                    }
                })
            })
            .collect();
        for writer in writers {
            writer.join().unwrap();
        }
        println!("{name}: {} records in {:?}", WRITERS * RECORDS, start.elapsed());
        for root in &roots {
            check(&root.join(name), WRITERS, RECORDS);
        }
    }
}

#[test]
fn mounts_that_append_in_turn_write_behind_each_other() {
    const ROUNDS: usize = 150;
    let mut cluster = DevCluster::up();
    let roots = [cluster.mount.clone(), cluster.mount_again()];
    let mut files = roots.each_ref().map(|root| appender(&root.join("log")));
    let mut expected = String::new();
    let start = Instant::now();
    for number in 0..ROUNDS {
        for (writer, file) in files.iter_mut().enumerate() {
            let line = record(writer, number);
            file.write_all(line.as_bytes()).unwrap();
            expected += &line;
        }
    }
    let took = start.elapsed();
    println!("{} appends in turn in {took:?}", 2 * ROUNDS);
    drop(files);
    for root in &roots {
        assert!(
            fs::read_to_string(root.join("log")).unwrap() == expected,
            "the order or a record is wrong"
        );
    }
    assert!(took < Duration::from_secs(30), "{took:?}");
}

#[test]
fn a_mount_that_stands_still_does_not_stop_the_appends_of_others() {
    let mut cluster = DevCluster::up();
    let (one, two) = (cluster.mount.clone(), cluster.mount_again());
    let mut there = appender(&two.join("log"));
    // Closed before the pause: any process that the tests start would wait for the mount when it
    // closes its copy of the descriptor.
    appender(&one.join("log")).write_all(b"first\n").unwrap();
    let pid = cluster.pid("mount");
    let pause = thread::spawn(move || shell(&format!("kill -STOP {pid}; sleep 5; kill -CONT {pid}")));
    thread::sleep(Duration::from_millis(300));
    let mut longest = Duration::ZERO;
    for number in 0..50 {
        let start = Instant::now();
        there.write_all(format!("{number}\n").as_bytes()).unwrap();
        longest = longest.max(start.elapsed());
    }
    assert!(longest < Duration::from_secs(4), "{longest:?}");
    let _ = pause.join().unwrap();
    let mut here = appender(&one.join("log"));
    here.write_all(b"last\n").unwrap();
    let text = fs::read_to_string(two.join("log")).unwrap();
    let numbers: Vec<_> = (0..50).map(|number| number.to_string()).collect();
    assert_eq!(text, format!("first\n{}\nlast\n", numbers.join("\n")));
}

/// Appends a line every 5 ms, stops its mount after a second for four seconds, and writes on for a
/// moment. Prints when the mount is stopped, and then the numbers of lines and of errors.
const APPENDER: &str = r#"
import os, signal, sys, threading, time
log, mount = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND | os.O_CREAT), int(sys.argv[2])
lines, errors, goes_on = 0, 0, True
def attempt(work):
    global errors
    try: work()
    except OSError: errors += 1
def write():
    global lines
    while goes_on:
        attempt(lambda: os.write(log, b"here %d\n" % lines))
        lines += 1
        time.sleep(0.005)
writer = threading.Thread(target=write)
writer.start()
time.sleep(1)
os.kill(mount, signal.SIGSTOP)
print("stopped", flush=True)
time.sleep(4)
os.kill(mount, signal.SIGCONT)
time.sleep(0.5)
goes_on = False
writer.join()
attempt(lambda: os.fsync(log))
print(lines, errors)
"#;

/// What it had not sent yet cannot be placed any more: others have written there.
#[test]
fn a_mount_that_stood_still_is_told_which_appends_it_lost() {
    // A mount that is stopped just after it has sent its buffer has nothing to lose.
    let mut attempts = (0..3).map(|_| append_through_a_standstill());
    let (lost, errors) = attempts.find(|&counts| counts != (0, 0)).expect("it never lost a line");
    assert!(
        (1..200).contains(&lost) && errors > 0,
        "{lost} lines were lost, {errors} errors"
    );
}

/// Returns the numbers of lost lines and of errors.
fn append_through_a_standstill() -> (usize, usize) {
    let mut cluster = DevCluster::up();
    let (one, two) = (cluster.mount.clone(), cluster.mount_again());
    let mut there = appender(&two.join("log"));
    there.write_all(b"first\n").unwrap();
    // Another process writes, for the reason given above.
    let mut writer = Command::new("python3")
        .args(["-c", APPENDER])
        .arg(one.join("log"))
        .arg(cluster.pid("mount").to_string())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut said = BufReader::new(writer.stdout.take().unwrap()).lines();
    assert_eq!(said.next().unwrap().unwrap(), "stopped");
    let start = Instant::now();
    there.write_all(b"there\n").unwrap();
    there.sync_all().unwrap();
    assert!(start.elapsed() < Duration::from_secs(3), "{:?}", start.elapsed());
    let counts = said.next().unwrap().unwrap();
    assert!(writer.wait().unwrap().success());
    let mut counts = counts.split(' ').map(|count| count.parse::<usize>().unwrap());
    let (lines, errors) = (counts.next().unwrap(), counts.next().unwrap());
    let text = fs::read_to_string(two.join("log")).unwrap();
    assert_eq!(text.lines().filter(|&line| line == "there").count(), 1, "{text}");
    let here: Vec<usize> = text
        .lines()
        .filter(|line| !["first", "there"].contains(line))
        .map(|line| {
            line.strip_prefix("here ")
                .and_then(|number| number.parse().ok())
                .expect(line)
        })
        .collect();
    assert!(here.is_sorted_by(|a, b| a < b), "{text}");
    (lines - here.len(), errors)
}

#[test]
fn appends_of_two_mounts_go_on_when_the_metadata_leader_dies() {
    const WRITERS: usize = 2;
    const RECORDS: usize = 300;
    let mut cluster = DevCluster::up();
    let leader = cluster.pid(&cluster.leader());
    let roots = [cluster.mount.clone(), cluster.mount_again()];
    let writers: Vec<_> = roots
        .iter()
        .enumerate()
        .map(|(writer, root)| {
            let path = root.join("log");
            thread::spawn(move || {
                let mut file = appender(&path);
                for number in 0..RECORDS {
                    file.write_all(record(writer, number).as_bytes()).unwrap();
                    if (writer, number) == (0, RECORDS / 5) {
                        shell(&format!("kill -9 {leader}"));
                    }
                    file.sync_data().unwrap();
                }
            })
        })
        .collect();
    for writer in writers {
        writer.join().unwrap();
    }
    for root in &roots {
        check(&root.join("log"), WRITERS, RECORDS);
    }
}
