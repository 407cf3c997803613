//! Statements of docs/concepts/semantics.md about several mounts that no other test covers.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{ErrorKind, Read, Write};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::DevCluster;
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};

fn rename(from: &Path, to: &Path, flags: RenameFlags) -> nix::Result<()> {
    renameat2(AT_FDCWD, from, AT_FDCWD, to, flags)
}

/// `O_EXCL` creates a file exactly once across all mounts.
fn one_of_two_creates(mounts: [&Path; 2]) {
    const FILES: usize = 200;
    let create = |mount: &Path| {
        let names = (0..FILES).map(|number| mount.join(format!("only-{number}")));
        let created = names.map(|path| match File::create_new(path) {
            Ok(_) => true,
            Err(error) if error.kind() == ErrorKind::AlreadyExists => false,
            Err(error) => panic!("{error}"),
        });
        created.collect::<Vec<_>>()
    };
    let [first, other] = thread::scope(|scope| {
        let threads = mounts.map(|mount| scope.spawn(move || create(mount)));
        threads.map(|thread| thread.join().unwrap())
    });
    for (number, created) in first.into_iter().zip(other).enumerate() {
        assert!(created.0 != created.1, "file {number}: {created:?}");
    }
}

/// `rename` is atomic, also with `RENAME_NOREPLACE` and `RENAME_EXCHANGE`.
fn renames_are_atomic([first, other]: [&Path; 2]) {
    let names = |mount: &Path| ["left", "right"].map(|name| mount.join(name));
    let [left, right] = names(first);
    fs::write(&left, "a").unwrap();
    fs::write(&right, "b").unwrap();
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut looks = 0;
            while !is_over.load(Ordering::Relaxed) || looks == 0 {
                for path in names(other) {
                    let text = fs::read_to_string(path).expect("both names always exist");
                    assert!(text == "a" || text == "b", "{text:?}");
                }
                looks += 1;
            }
        });
        for _ in 0..100 {
            rename(&left, &right, RenameFlags::RENAME_EXCHANGE).unwrap();
        }
        is_over.store(true, Ordering::Relaxed);
    });
    assert_eq!(names(other).map(|path| fs::read_to_string(path).unwrap()), ["a", "b"]);
    let refused = rename(&names(other)[0], &names(other)[1], RenameFlags::RENAME_NOREPLACE);
    assert_eq!(refused, Err(nix::Error::EEXIST));
}

/// If they write the same byte, the later write wins.
fn the_later_write_wins([first, other]: [&Path; 2]) {
    let open = |mount: &Path| {
        let mut options = OpenOptions::new();
        options
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(mount.join("bytes"))
            .unwrap()
    };
    let files = [open(first), open(other)];
    for round in 0..50_u8 {
        let writer = usize::from(round % 2);
        files[writer].write_all_at(&[round; 5_000], 0).unwrap();
        let mut read = [0; 5_000];
        files[1 - writer].read_exact_at(&mut read, 0).unwrap();
        assert_eq!(read, [round; 5_000]);
    }
}

/// An unlinked file that a mount has open lives until its last close.
fn a_file_that_another_mount_removed_stays_readable([first, other]: [&Path; 2]) {
    fs::write(first.join("open"), "still here").unwrap();
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(first.join("open"))
        .unwrap();
    fs::remove_file(other.join("open")).unwrap();
    // Longer than the group needs to purge a file that nobody has open.
    thread::sleep(Duration::from_secs(4));
    let mut text = String::new();
    let _ = file.read_to_string(&mut text).unwrap();
    assert_eq!(text, "still here");
    file.write_all(b", and writable").unwrap();
    file.sync_all().unwrap();
    assert!(!first.join("open").exists());
}

/// A program can be started from a file that another mount has open for writing.
fn a_file_that_another_mount_writes_to_can_be_run([first, other]: [&Path; 2]) {
    fs::copy("/bin/true", first.join("program")).unwrap();
    fs::set_permissions(first.join("program"), Permissions::from_mode(0o755)).unwrap();
    let writer = OpenOptions::new().write(true).open(other.join("program")).unwrap();
    assert!(Command::new(first.join("program")).status().unwrap().success());
    drop(writer);
}

/// A removal or a rename takes up to 40 ms longer if another mount has just used the name.
fn a_name_that_others_use_is_removed_soon([first, other]: [&Path; 2]) {
    let mut times: Vec<Duration> = (0..21)
        .map(|number| {
            let name = format!("used-{number}");
            fs::write(first.join(&name), "").unwrap();
            let _ = fs::metadata(other.join(&name)).unwrap();
            let start = Instant::now();
            fs::remove_file(first.join(&name)).unwrap();
            let time = start.elapsed();
            assert!(!other.join(&name).exists());
            time
        })
        .collect();
    times.sort_unstable();
    // The machine may be busy, so the bound holds for most of them.
    assert!(times[10] < Duration::from_millis(60), "{times:?}");
}

#[test]
fn two_mounts_do_what_the_documents_say() {
    let mut cluster = DevCluster::up();
    let (first, other) = (cluster.mount.clone(), cluster.mount_again());
    let mounts = [first.as_path(), other.as_path()];
    one_of_two_creates(mounts);
    renames_are_atomic(mounts);
    the_later_write_wins(mounts);
    a_file_that_another_mount_writes_to_can_be_run(mounts);
    a_name_that_others_use_is_removed_soon(mounts);
    a_file_that_another_mount_removed_stays_readable(mounts);
}
