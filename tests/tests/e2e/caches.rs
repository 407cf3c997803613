//! Mounts and their kernels cache names and attributes, but never miss another mount's change.

use std::fs::{self, File, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, shell};

const METAS: [&str; 3] = ["meta-1", "meta-2", "meta-3"];

fn missing(path: &Path) -> bool {
    fs::symlink_metadata(path).is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Lists the directory and stats every entry, to fill all caches.
fn look(root: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for entry in fs::read_dir(root).unwrap() {
        let entry = entry.unwrap();
        let _ = fs::symlink_metadata(entry.path());
        names.push(entry.file_name().into_string().unwrap());
    }
    names.sort();
    names
}

#[test]
fn another_mounts_changes_of_names_and_attributes_are_seen_at_once() {
    let mut cluster = DevCluster::up();
    let (one, two) = (cluster.mount.clone(), cluster.mount_again());
    fs::create_dir(one.join("dir")).unwrap();
    for number in 0..20 {
        fs::write(one.join(format!("dir/other-{number}")), b"x").unwrap();
    }
    for round in 0..30 {
        let (here, there) = if round % 2 == 0 { (&one, &two) } else { (&two, &one) };
        let at = |root: &Path, name: &str| root.join("dir").join(name);
        fs::write(at(here, "a"), vec![1; round + 1]).unwrap();
        fs::create_dir(at(here, "sub")).unwrap();
        fs::write(at(here, "sub/in"), b"").unwrap();
        let before = look(&there.join("dir"));
        assert!(before.contains(&"a".to_owned()) && missing(&at(there, "b")) && missing(&at(there, "new")));
        // Long enough for leases to be granted again after these changes.
        thread::sleep(Duration::from_millis(if round % 3 == 0 { 600 } else { 0 }));
        let _ = look(&there.join("dir"));
        assert!(missing(&at(there, "b")) && !missing(&at(there, "sub/in")));

        fs::rename(at(here, "a"), at(here, "b")).unwrap();
        assert!(missing(&at(there, "a")), "round {round}");
        assert_eq!(fs::metadata(at(there, "b")).unwrap().len(), round as u64 + 1);
        fs::set_permissions(at(here, "b"), Permissions::from_mode(0o604)).unwrap();
        assert_eq!(fs::metadata(at(there, "b")).unwrap().mode() & 0o777, 0o604);
        fs::hard_link(at(here, "b"), at(here, "new")).unwrap();
        assert_eq!(fs::metadata(at(there, "new")).unwrap().nlink(), 2);

        // The name leads to another directory now.
        fs::rename(at(here, "sub"), at(here, "old")).unwrap();
        fs::create_dir(at(here, "sub")).unwrap();
        fs::write(at(there, "sub/late"), b"").unwrap();
        assert!(!missing(&at(here, "sub/late")) && missing(&at(here, "old/late")));
        assert!(missing(&at(there, "sub/in")) && !missing(&at(there, "old/in")));

        fs::remove_dir_all(at(here, "old")).unwrap();
        fs::remove_dir_all(at(here, "sub")).unwrap();
        fs::remove_file(at(here, "b")).unwrap();
        assert!(missing(&at(there, "old")) && missing(&at(there, "sub")) && missing(&at(there, "b")));
        assert_eq!(fs::metadata(at(there, "new")).unwrap().nlink(), 1);
        fs::remove_file(at(there, "new")).unwrap();
        assert_eq!(look(&here.join("dir")), look(&there.join("dir")));
        assert_eq!(look(&here.join("dir")).len(), 20);
    }
}

/// In a directory that nobody has changed lately, the kernel keeps names until they are expired.
#[test]
fn names_in_quiet_directories_are_kept_by_the_kernel_and_still_follow_changes() {
    const ROUNDS: usize = 12;
    let mut cluster = DevCluster::up();
    for round in 0..ROUNDS {
        fs::create_dir_all(cluster.mount.join(format!("{round}/sub"))).unwrap();
        fs::write(cluster.mount.join(format!("{round}/file")), b"x").unwrap();
    }
    let (one, two) = (cluster.mount.clone(), cluster.mount_again());
    thread::sleep(Duration::from_millis(1_200));
    let pid = cluster.pid_of_mount(&two);
    let is_answered_by_the_kernel = |_| {
        let file = two.join("0/file");
        assert!(!missing(&file) && !missing(&file));
        shell(&format!("kill -STOP {pid}"));
        thread::sleep(Duration::from_millis(60));
        let asking = thread::spawn(move || missing(&file));
        thread::sleep(Duration::from_millis(60));
        let is_answered = asking.is_finished();
        shell(&format!("kill -CONT {pid}"));
        !asking.join().unwrap() && is_answered
    };
    assert!((0..20).any(is_answered_by_the_kernel));
    for round in 0..ROUNDS {
        let at = |root: &Path, name: &str| root.join(round.to_string()).join(name);
        for _ in 0..2 {
            assert!(!missing(&at(&two, "file")) && !missing(&at(&two, "sub")));
            thread::sleep(Duration::from_millis(30));
        }
        let name = if round % 2 == 0 { "file" } else { "moved" };
        fs::rename(at(&two, "file"), at(&two, name)).unwrap();
        fs::remove_file(at(&one, name)).unwrap();
        assert!(missing(&at(&two, name)), "round {round}");
        fs::rename(at(&one, "sub"), at(&one, "other")).unwrap();
        assert!(missing(&at(&two, "sub")), "round {round}");
    }
}

/// Entries of a directory that takes several answers to list.
const LARGE: usize = 1_500;

/// Without the caches, each of these calls would wait for the leader.
#[test]
fn what_is_cached_costs_no_request() {
    let mut cluster = DevCluster::up();
    let dir = cluster.mount.join("dir");
    fs::create_dir(&dir).unwrap();
    for number in 0..LARGE {
        fs::write(dir.join(number.to_string()), b"x").unwrap();
    }
    // The mount that has made the directory holds it, and asks the leader for listings.
    let dir = cluster.mount_again().join("dir");
    let pids = METAS.map(|server| cluster.pid(server).to_string()).join(" ");
    let mut attempts = Vec::new();
    for _ in 0..10 {
        thread::sleep(Duration::from_millis(700));
        assert_eq!(look(&dir).len(), LARGE);
        shell(&format!("kill -STOP {pids}"));
        let waker = thread::spawn({
            let pids = pids.clone();
            move || {
                thread::sleep(Duration::from_millis(400));
                shell(&format!("kill -CONT {pids}"));
            }
        });
        let start = Instant::now();
        assert_eq!(look(&dir).len(), LARGE);
        for number in 0..200 {
            let _ = fs::metadata(dir.join(number.to_string())).unwrap();
        }
        assert!(missing(&dir.join("none")) || !attempts.is_empty());
        let took = start.elapsed();
        waker.join().unwrap();
        if took < Duration::from_millis(300) {
            return;
        }
        attempts.push(took);
    }
    panic!("every attempt waited: {attempts:?}");
}

#[test]
fn a_mount_that_stands_still_delays_others_and_then_sees_what_they_did() {
    let mut cluster = DevCluster::up();
    let (one, two) = (cluster.mount.clone(), cluster.mount_again());
    fs::write(two.join("file"), b"x").unwrap();
    fs::create_dir(two.join("dir")).unwrap();
    thread::sleep(Duration::from_millis(800));
    for round in 0..3 {
        let (old, new) = (format!("dir-{round}"), format!("dir-{}", round + 1));
        if round == 0 {
            fs::rename(two.join("dir"), two.join(&old)).unwrap();
        }
        thread::sleep(Duration::from_millis(600));
        let _ = look(&one);
        assert!(!missing(&one.join(&old)) && missing(&one.join(&new)));
        let pid = cluster.pid("mount");
        shell(&format!("kill -STOP {pid}"));
        let start = Instant::now();
        fs::rename(two.join(&old), two.join(&new)).unwrap();
        fs::set_permissions(two.join("file"), Permissions::from_mode(0o640 + round)).unwrap();
        let waited = start.elapsed();
        shell(&format!("kill -CONT {pid}"));
        assert!(waited < Duration::from_secs(3), "{waited:?}");
        assert!(missing(&one.join(&old)) && !missing(&one.join(&new)), "round {round}");
        assert_eq!(fs::metadata(one.join("file")).unwrap().mode() & 0o777, 0o640 + round);
    }
}

#[test]
fn caches_are_right_after_a_change_of_leader() {
    let mut cluster = DevCluster::up();
    let (one, two) = (cluster.mount.clone(), cluster.mount_again());
    for round in 0..4 {
        let name = |what: &str| format!("{what}-{round}");
        fs::write(one.join(name("a")), b"x").unwrap();
        let _ = (look(&one), look(&two));
        assert!(missing(&two.join(name("b"))));
        let leader = cluster.leader();
        cluster.kill(&leader);
        fs::rename(one.join(name("a")), one.join(name("b"))).unwrap();
        assert!(
            missing(&two.join(name("a"))) && !missing(&two.join(name("b"))),
            "round {round}"
        );
        fs::remove_file(two.join(name("b"))).unwrap();
        assert!(missing(&one.join(name("b"))));
        cluster.start(&leader);
        cluster.wait_healthy(Duration::from_mins(1));
    }
}

/// Another file system that is mounted inside of a mount stays, whatever happens around it.
#[test]
fn what_is_mounted_inside_of_a_mount_stays() {
    let mut cluster = DevCluster::up();
    let (one, two) = (cluster.mount.clone(), cluster.mount_again());
    let inner = one.join("dir/inner");
    fs::create_dir_all(&inner).unwrap();
    shell(&format!("mount -t tmpfs none {}", inner.display()));
    let unmount = || shell(&format!("umount {}", inner.display()));
    let outcome = std::panic::catch_unwind(|| {
        fs::write(inner.join("here"), b"x").unwrap();
        for round in 0..20 {
            let _ = look(&one.join("dir"));
            fs::write(two.join(format!("dir/{round}")), b"").unwrap();
            fs::set_permissions(two.join("dir/inner"), Permissions::from_mode(0o700 + round % 8)).unwrap();
            assert!(!missing(&inner.join("here")), "round {round}");
            assert!(!missing(&one.join(format!("dir/{round}"))));
            thread::sleep(Duration::from_millis(50));
        }
        assert!(missing(&two.join("dir/inner/here")));
    });
    unmount();
    outcome.unwrap();
}

/// An open directory that another mount removes, and a file that it replaces.
#[test]
fn open_files_keep_what_they_were_opened_on() {
    let mut cluster = DevCluster::up();
    let (one, two) = (cluster.mount.clone(), cluster.mount_again());
    for round in 0..10 {
        fs::write(one.join("file"), format!("old {round}")).unwrap();
        let mut open = File::open(two.join("file")).unwrap();
        let inode = open.metadata().unwrap().ino();
        fs::write(one.join("next"), format!("new {round}")).unwrap();
        fs::rename(one.join("next"), one.join("file")).unwrap();
        assert_eq!(fs::read_to_string(two.join("file")).unwrap(), format!("new {round}"));
        assert_ne!(fs::metadata(two.join("file")).unwrap().ino(), inode);
        let kept = open.metadata().unwrap();
        assert_eq!((kept.ino(), kept.nlink()), (inode, 0));
        assert_eq!(std::io::read_to_string(&mut open).unwrap(), format!("old {round}"));
    }
}

#[test]
fn a_large_directory_is_listed_as_it_is() {
    let mut cluster = DevCluster::up();
    let dirs = [cluster.mount.clone(), cluster.mount_again()].map(|mount| mount.join("dir"));
    fs::create_dir(&dirs[0]).unwrap();
    for number in 0..LARGE {
        fs::write(dirs[0].join(number.to_string()), b"").unwrap();
    }
    let names = |dir: &Path| {
        let entries = fs::read_dir(dir).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        names
    };
    let mut expected = names(&dirs[0]);
    assert_eq!(expected.len(), LARGE);
    for round in 0..40 {
        let (here, there) = (&dirs[round % 2], &dirs[1 - round % 2]);
        assert!(names(there) == expected, "round {round}");
        let at = round * 37;
        match round % 3 {
            0 => fs::write(here.join(format!("new-{round}")), b"").unwrap(),
            1 => fs::remove_file(here.join(&expected[at])).unwrap(),
            _ => fs::rename(here.join(&expected[at]), here.join(format!("renamed-{round}"))).unwrap(),
        }
        match round % 3 {
            0 => expected.push(format!("new-{round}").into()),
            1 => drop(expected.remove(at)),
            _ => expected[at] = format!("renamed-{round}").into(),
        }
        expected.sort();
        assert!(names(there) == expected, "after round {round}");
        assert!(names(here) == expected, "after round {round}, where it was made");
    }
}

#[test]
fn a_listing_that_has_paused_does_not_go_on_with_names_that_were_fetched_ahead() {
    let mut cluster = DevCluster::up();
    let [here, there] = [cluster.mount.clone(), cluster.mount_again()].map(|mount| mount.join("dir"));
    fs::create_dir(&here).unwrap();
    for number in 0..10_000 {
        File::create(here.join(format!("f{number:05}"))).unwrap();
    }
    let names = || fs::read_dir(&there).unwrap().map(|entry| entry.unwrap().file_name());
    let mut expected: Vec<_> = names().collect();
    assert_eq!(expected.len(), 10_000);
    // A listing has 64 entries with attributes, beside pages of 4,096 names.
    for read in [10, 100, 4_096, 64 + 4_096, 2 * 4_096, 64 + 2 * 4_096] {
        let mut listing = names();
        let mut found: Vec<_> = listing.by_ref().take(read).collect();
        for name in [expected.remove(read + 1_500), expected.pop().unwrap()] {
            fs::remove_file(here.join(name)).unwrap();
        }
        thread::sleep(Duration::from_millis(200));
        found.extend(listing);
        assert!(found == expected, "after a pause at {read}");
    }
}

#[test]
fn a_new_mount_does_not_fill_its_buffers() {
    let mut cluster = DevCluster::up();
    let mount = cluster.mount_again();
    assert!(missing(&mount.join("file")));
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.pid_of_mount(&mount))).unwrap();
    let line = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap();
    let kib: u64 = line.split_whitespace().nth(1).unwrap().parse().unwrap();
    assert!(kib < 16 << 10, "{line}, as much as the buffer of a FUSE thread");
}
