//! A mount that works alone in directories that existed before holds them. Others may notice that
//! only by its speed.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::thread;
use std::time::Duration;

use dfs_tests::tree::{difference, fingerprint};
use dfs_tests::{DevCluster, dfs, shell};

use crate::metrics::metadata_requests;

const FILES: usize = 120;

/// Nobody gets a hold on what another mount has just changed.
const COOLED: Duration = Duration::from_millis(2_200);

/// Creates a tree through a mount that is then unmounted.
fn old_tree(cluster: &mut DevCluster, name: &str) {
    let maker = cluster.mount_again();
    let tree = maker.join(name);
    for directory in 0..4 {
        let directory = tree.join(format!("directory-{directory}"));
        fs::create_dir_all(&directory).unwrap();
        for number in 0..FILES {
            fs::write(directory.join(format!("file-{number}")), vec![1; number]).unwrap();
        }
    }
    let _ = dfs(["umount", maker.to_str().unwrap()]).expect_ok("umount");
}

/// Commands that the metadata group has recorded.
fn commands(cluster: &DevCluster) -> u64 {
    let status = cluster.status().unwrap();
    let members = status["meta"]["members"].as_array().unwrap();
    let indexes = members.iter().filter_map(|member| member["log_index"].as_u64());
    indexes.max().unwrap()
}

/// Creates, renames, replaces, changes and removes files in an old directory, as programs do.
fn work(directory: &Path) {
    for number in 0..FILES {
        let at = |name: &str| directory.join(format!("{name}-{number}"));
        match number % 5 {
            0 => fs::write(at("new"), b"new").unwrap(),
            1 => {
                fs::write(directory.join("temporary"), b"replaced").unwrap();
                fs::rename(directory.join("temporary"), at("file")).unwrap();
            }
            2 => fs::set_permissions(at("file"), Permissions::from_mode(0o640)).unwrap(),
            3 => fs::remove_file(at("file")).unwrap(),
            _ => {
                fs::create_dir(at("directory")).unwrap();
                fs::rename(at("file"), at("directory").join("moved")).unwrap();
            }
        }
    }
}

#[test]
fn old_directories_are_changed_without_a_round_for_each_change() {
    let mut cluster = DevCluster::up();
    old_tree(&mut cluster, "old");
    let (first, other) = (cluster.mount.clone(), cluster.mount_again());
    thread::sleep(COOLED);
    let before = commands(&cluster);
    let changes = 3 * FILES;
    for directory in 0..3 {
        work(&first.join(format!("old/directory-{directory}")));
    }
    let made = commands(&cluster) - before;
    assert!(made < changes as u64 / 2, "{made} commands for {changes} steps");
    // Listing a hold does not end it.
    let held = other.join("old/directory-2");
    for _ in 0..2 {
        let listed = cluster.admin(&["lease", "list", held.to_str().unwrap()]);
        let listed = listed.expect_ok("lease list").stdout;
        assert!(listed.contains("hold"), "{listed}");
    }

    // The other mount sees everything at once, and goes on in the same places.
    if let Some(different) = difference(&fingerprint(&first), &fingerprint(&other)) {
        panic!("{different}");
    }
    for (number, at) in [&other, &first, &other, &first].into_iter().enumerate() {
        let path = |root: &Path| root.join("old/directory-3").join(format!("turn-{number}"));
        File::create_new(path(at)).unwrap();
        assert!(path(&first).exists() && path(&other).exists());
    }
    fs::remove_dir_all(first.join("old/directory-0")).unwrap();
    assert!(!other.join("old/directory-0").exists());
    fs::remove_dir_all(other.join("old")).unwrap();
    assert_eq!(fs::read_dir(&first).unwrap().count(), 0);
    let wrong = shell(&format!(
        "grep -hE 'otherwise than|then refused it' {}/log/*.log || true",
        cluster.data.display()
    ));
    assert_eq!(wrong, "");
}

#[test]
fn files_of_a_small_directory_are_removed_against_the_order_of_its_listing_in_few_rounds() {
    let mut cluster = DevCluster::up();
    old_tree(&mut cluster, "old");
    let directories = fs::read_dir(cluster.mount.join("old")).unwrap();
    let listed = directories.flat_map(|directory| fs::read_dir(directory.unwrap().path()).unwrap());
    let files: Vec<_> = listed.map(|entry| entry.unwrap().path()).collect();
    thread::sleep(COOLED);
    let before = commands(&cluster);
    files.iter().rev().for_each(|file| fs::remove_file(file).unwrap());
    let made = commands(&cluster) - before;
    assert!(
        made < files.len() as u64 / 2,
        "{made} commands for {} files",
        files.len()
    );
}

#[test]
fn modes_and_owners_of_an_old_tree_are_changed_without_a_round_for_each_file() {
    let mut cluster = DevCluster::up();
    old_tree(&mut cluster, "old");
    let (first, other) = (cluster.mount.join("old"), cluster.mount_again().join("old"));
    thread::sleep(COOLED);
    let before = commands(&cluster);
    shell(&format!("chown -R 7:8 {0} && chmod -R 750 {0}", first.display()));
    let (made, changes) = (commands(&cluster) - before, 2 * 4 * FILES as u64);
    assert!(made < changes / 2, "{made} commands for {changes} changes");
    let seen = shell(&format!("find {} -printf '%U:%G %m\\n' | uniq -c", other.display()));
    assert_eq!(seen.trim(), format!("{} 7:8 750", 4 * FILES + 5));
}

/// Tools look at the files of a directory of more than 10,000 entries in the order of their inode
/// numbers, not in that of the listing.
#[test]
fn a_large_directory_is_looked_at_and_removed_without_a_request_for_each_file() {
    const LARGE: usize = 11_000;
    let mut cluster = DevCluster::up();
    let maker = cluster.mount_again();
    fs::create_dir(maker.join("large")).unwrap();
    for number in 0..LARGE {
        let _ = File::create_new(maker.join(format!("large/file-{number}"))).unwrap();
    }
    let _ = dfs(["umount", maker.to_str().unwrap()]).expect_ok("umount");
    let directory = cluster.mount.join("large");
    let directory = directory.display();
    assert_eq!(
        shell(&format!("ls -f {directory} | wc -l")).trim(),
        (LARGE + 2).to_string()
    );
    assert_eq!(
        shell(&format!("ls -l {directory} | wc -l")).trim(),
        (LARGE + 1).to_string()
    );
    assert_eq!(
        shell(&format!("du -a {directory} | wc -l")).trim(),
        (LARGE + 1).to_string()
    );
    let before = commands(&cluster);
    shell(&format!("rm -rf {directory}"));
    assert!(!cluster.mount.join("large").exists());
    let made = commands(&cluster) - before;
    assert!(made < LARGE as u64 / 4, "{made} commands for {LARGE} files");
}

#[test]
fn files_of_a_large_directory_are_looked_up_and_renamed_in_any_order_without_a_request_for_each() {
    const LARGE: u32 = 3_000;
    let mut cluster = DevCluster::up();
    let maker = cluster.mount_again();
    let scattered = || (0..LARGE).map(|turn| turn * 1_009 % LARGE);
    let old = |root: &Path, number: u32| root.join(format!("large/old-{number}"));
    let new = |root: &Path, number: u32| root.join(format!("large/new-{number}"));
    fs::create_dir(maker.join("large")).unwrap();
    let make = |number| File::create_new(old(&maker, number))?.metadata();
    let inodes: Vec<u64> = (0..LARGE).map(|number| make(number).unwrap().ino()).collect();
    let _ = dfs(["umount", maker.to_str().unwrap()]).expect_ok("umount");
    let (first, other) = (cluster.mount.clone(), cluster.mount_again());
    let in_few_requests = |what: &str, work: &dyn Fn(u32)| {
        let made = metadata_requests(&cluster, || {
            scattered().for_each(work);
        });
        assert!(made < f64::from(LARGE / 2), "{made} requests to {what} {LARGE} files");
    };
    // Nobody is asked for what the maker held by now.
    thread::sleep(Duration::from_secs(1));
    in_few_requests("rename", &|number| {
        fs::rename(old(&first, number), new(&first, number)).unwrap();
    });
    in_few_requests("look up", &|number| {
        let found = fs::metadata(new(&other, number)).unwrap();
        assert_eq!(found.ino(), inodes[number as usize]);
    });
    assert_eq!(fs::read_dir(other.join("large")).unwrap().count(), inodes.len());
    // What was fetched along with other files is as exact as what was asked for.
    for number in scattered().skip(2_000).take(20) {
        fs::set_permissions(new(&first, number), Permissions::from_mode(0o604)).unwrap();
        assert_eq!(fs::metadata(new(&other, number)).unwrap().mode() & 0o777, 0o604);
        assert!(!old(&other, number).exists());
    }
}

#[test]
fn files_of_a_listed_directory_are_renamed_in_its_order_without_a_request_for_each() {
    const LARGE: u32 = 3_000;
    let mut cluster = DevCluster::up();
    let maker = cluster.mount_again();
    fs::create_dir(maker.join("large")).unwrap();
    for number in 0..LARGE {
        File::create_new(maker.join(format!("large/{number}"))).unwrap();
    }
    let _ = dfs(["umount", maker.to_str().unwrap()]).expect_ok("umount");
    thread::sleep(COOLED);
    let listing = fs::read_dir(cluster.mount.join("large")).unwrap();
    let paths: Vec<_> = listing.map(|entry| entry.unwrap().path()).collect();
    let made = metadata_requests(&cluster, || {
        for path in &paths {
            fs::rename(path, path.with_extension("old")).unwrap();
        }
    });
    assert!(made < f64::from(LARGE / 2), "{made} requests");
    assert!(paths.iter().all(|path| path.with_extension("old").exists()));
}

#[test]
fn what_is_fsynced_in_an_old_directory_survives_its_mount() {
    let mut cluster = DevCluster::up();
    old_tree(&mut cluster, "old");
    let directory = cluster.mount.join("old/directory-0");
    // From here on the mount holds the directory.
    work(&directory);
    let at = |name: &str| directory.join(name);
    fs::rename(at("new-0"), at("renamed")).unwrap();
    fs::remove_file(at("new-5")).unwrap();
    let _ = File::create_new(at("last")).unwrap();
    File::open(&directory).unwrap().sync_all().unwrap();
    cluster.kill("mount");
    cluster.start("mount");
    let exists = ["renamed", "last", "new-0", "new-5"].map(|name| at(name).exists());
    assert_eq!(exists, [true, true, false, false]);
}

#[test]
fn modes_of_old_files_survive_their_mount_after_an_fsync() {
    let mut cluster = DevCluster::up();
    old_tree(&mut cluster, "old");
    let directory = cluster.mount.join("old/directory-0");
    let files = || (0..FILES).map(|number| directory.join(format!("file-{number}")));
    for (mode, synced) in [(0o600, directory.clone()), (0o640, files().next_back().unwrap())] {
        files().for_each(|file| fs::set_permissions(file, Permissions::from_mode(mode)).unwrap());
        File::open(synced).unwrap().sync_all().unwrap();
        cluster.kill("mount");
        cluster.start("mount");
        assert!(files().all(|file| fs::metadata(file).unwrap().mode() & 0o777 == mode));
    }
}

/// After `dfs umount` the machine may be switched off.
#[test]
fn umount_returns_when_the_last_changes_are_sent() {
    let cluster = DevCluster::up();
    let pid = cluster.pid("mount");
    for number in 0..FILES {
        fs::create_dir(cluster.mount.join(number.to_string())).unwrap();
    }
    let _ = dfs(["umount", cluster.mount.to_str().unwrap()]).expect_ok("umount");
    let open = fs::read_dir(format!("/proc/{pid}/fd")).map_or(0, Iterator::count);
    assert_eq!(open, 0, "the mount's process still runs");
    cluster.start("mount");
    assert_eq!(fs::read_dir(&cluster.mount).unwrap().count(), FILES);
}

/// A mount remembers the name of a directory that it holds, even while another mount changes the
/// directory above. It must forget the name as soon as the other mount takes it away.
#[test]
fn a_held_directory_that_another_mount_moves_is_gone_from_its_old_place_at_once() {
    let mut cluster = DevCluster::up();
    old_tree(&mut cluster, "old");
    let there = cluster.mount_again().join("old");
    let here = cluster.mount.join("old");
    work(&here.join("directory-0"));
    for number in 0..20 {
        fs::write(there.join(format!("beside-{number}")), "").unwrap();
        fs::write(here.join(format!("directory-0/within-{number}")), "").unwrap();
    }
    fs::rename(there.join("directory-0"), there.join("moved")).unwrap();
    assert!(!here.join("directory-0").exists());
    fs::create_dir(there.join("directory-0")).unwrap();
    fs::write(here.join("directory-0/later"), "").unwrap();
    let names = ["directory-0/later", "moved/later", "moved/within-19"];
    assert_eq!(names.map(|name| there.join(name).exists()), [true, false, true]);
}
