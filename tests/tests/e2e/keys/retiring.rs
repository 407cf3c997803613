//! Rotation and shredding.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use dfs_tests::{DevCluster, dfs};
use rustix::io::Errno;

use super::member::Member;
use super::{WAIT, audit, leader, read_anew, rotate, serves, text, thief};

fn fill(directory: &Path, count: usize) {
    fs::create_dir(directory).unwrap();
    for number in 0..count {
        fs::write(directory.join(number.to_string()), number.to_string()).unwrap();
    }
    let _ = dfs(["sync", text(directory)]).expect_ok("sync");
}

#[track_caller]
fn check(directory: &Path, count: usize) {
    for number in 0..count {
        let content = fs::read_to_string(directory.join(number.to_string()));
        assert_eq!(content.unwrap(), number.to_string());
    }
}

/// Creates and syncs new files in `own` and reads old ones, while `during` runs. Returns the time
/// of each round.
fn under_load(own: &Path, (old, count): (&Path, usize), during: impl FnOnce()) -> Vec<Duration> {
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    fs::create_dir(own).unwrap();
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        let load = scope.spawn(|| {
            let mut rounds = Vec::new();
            while !stop.load(Ordering::Relaxed) {
                let (began, number) = (Instant::now(), rounds.len());
                let path = own.join(number.to_string());
                fs::write(&path, number.to_string()).unwrap();
                fs::File::open(&path).unwrap().sync_all().unwrap();
                let other = (number * 7_919 % count).to_string();
                assert_eq!(fs::read_to_string(old.join(&other)).unwrap(), other);
                rounds.push(began.elapsed());
            }
            rounds
        });
        let stop = Stop(&stop);
        during();
        drop(stop);
        load.join().unwrap()
    })
}

#[test]
fn a_rotation_under_load_survives_both_leaders_and_leaves_nothing_that_the_old_version_opens() {
    const FILES: usize = 600;
    let mut cluster = DevCluster::up();
    let (mount, backup) = (cluster.mount.clone(), cluster.local().join("backup"));
    fill(&mount.join("old"), FILES);
    let before = Member::host(&cluster).attributes(&mount.join("old/7"));
    thief::back_up(&cluster.data, &backup);
    let rounds = under_load(&mount.join("new"), (&mount.join("old"), FILES), || {
        let _ = cluster.admin(&["keys", "rotate", "/"]).expect_ok("keys rotate");
        let (keys, meta) = (leader(&cluster), cluster.leader());
        cluster.kill(&keys);
        cluster.kill(&meta);
        let start = Instant::now();
        while !audit(&cluster).contains("destroy-keys") {
            assert!(start.elapsed() < WAIT, "{}", cluster.admin(&["keys", "list"]).stdout);
            thread::sleep(Duration::from_millis(500));
        }
        cluster.start(&keys);
        cluster.start(&meta);
        assert!(rotate(&cluster, "/").contains("version 3 is destroyed"));
    });
    serves(&cluster, 0);
    let after = Member::host(&cluster).attributes(&mount.join("old/7"));
    assert_eq!((after.mtime, after.ctime), (before.mtime, before.ctime));
    let copies = [backup.as_path(), &cluster.data];
    assert!(thief::opens(&before, &copies, &backup) && thief::opens(&after, &copies, &cluster.data));
    assert!(!thief::opens(&before, &copies, &cluster.data));
    let other = cluster.mount_again();
    check(&other.join("old"), FILES);
    check(&other.join("new"), rounds.len());
}

#[test]
#[ignore = "long: cargo xtask long access"]
fn clients_hardly_notice_the_rotation_of_20_000_files() {
    const FILES: usize = 20_000;
    let p99 = |mut rounds: Vec<Duration>| {
        rounds.sort();
        rounds[rounds.len() * 99 / 100]
    };
    let mut ratios = Vec::new();
    // A cluster for each round, since the load adds files.
    for _ in 0..5 {
        let mut cluster = DevCluster::up_on_disk();
        let (mount, old) = (cluster.mount.clone(), cluster.mount_again().join("old"));
        fill(&mount.join("old"), FILES);
        let load = |name: &str, during: &mut dyn FnMut()| p99(under_load(&mount.join(name), (&old, FILES), during));
        // The servers are still busy with the new files, which would flatter the rotation.
        load("settling", &mut || thread::sleep(Duration::from_secs(4)));
        let quiet = load("quiet", &mut || thread::sleep(Duration::from_secs(8)));
        let (began, mut said) = (Instant::now(), String::new());
        let busy = load("busy", &mut || said = rotate(&cluster, "/"));
        let said = said.lines().last().unwrap();
        println!("{said}: {:.1?}; p99 {busy:.1?}, before {quiet:.1?}", began.elapsed());
        ratios.push(busy.as_secs_f64() / quiet.as_secs_f64());
        check(&cluster.mount_again().join("old"), FILES);
    }
    ratios.sort_by(f64::total_cmp);
    println!("ratios of p99: {ratios:.2?}");
    assert!(ratios[2] <= 1.3);
}

#[test]
fn a_shredded_file_opens_with_no_backup_and_no_present_key() {
    let cluster = DevCluster::up();
    let (mount, backup) = (cluster.mount.clone(), cluster.local().join("backup"));
    fill(&mount.join("kept"), 50);
    let secret = mount.join("secret");
    fs::write(&secret, "erase me").unwrap();
    let before = Member::host(&cluster).attributes(&secret);
    thief::back_up(&cluster.data, &backup);
    let copies = [backup.as_path(), &cluster.data];
    assert!(thief::opens(&before, &copies, &cluster.data));

    fs::hard_link(&secret, mount.join("link")).unwrap();
    for (path, why) in [(&secret, "has other names"), (&mount, "is not a regular file")] {
        let refused = cluster.admin(&["shred", text(path)]);
        assert!(!refused.ok() && refused.stderr.contains(why), "{}", refused.stderr);
    }
    fs::remove_file(mount.join("link")).unwrap();

    // A server that is down keeps the old master key, and the evidence says so.
    cluster.kill("keys-3");
    let evidence = cluster.admin(&["shred", text(&secret)]).expect_ok("shred").stdout;
    for part in [
        "key version 2 of volume 0",
        "by admin-1",
        "confirmed  keys-1, keys-2\n",
        "keys-3, until it runs",
    ] {
        assert!(evidence.contains(part), "{evidence}");
    }
    assert!(!secret.exists() && thief::opens(&before, &copies, &cluster.data));
    cluster.start("keys-3");
    let start = Instant::now();
    while thief::opens(&before, &copies, &cluster.data) {
        assert!(start.elapsed() < WAIT, "keys-3 keeps the old master key");
    }
    assert!(thief::opens(&before, &copies, &backup), "as the evidence says");
    assert_eq!(read_anew(&cluster, "kept/49").unwrap(), "49");
    check(&mount.join("kept"), 50);
    let trail = audit(&cluster);
    assert!(trail.contains("shred") && trail.contains("destroy-keys"), "{trail}");
}

#[test]
fn a_shredded_volume_keeps_its_names_and_other_volumes_their_data() {
    let mut cluster = DevCluster::up();
    let (mount, volume) = (cluster.mount.clone(), cluster.mount.join("project"));
    let _ = cluster
        .admin(&["volume", "create", text(&volume)])
        .expect_ok("volume create");
    fill(&volume.join("files"), 20);
    fs::write(mount.join("outside"), "stays").unwrap();
    assert!(
        cluster
            .admin(&["shred", "--volume", "/project"])
            .stderr
            .contains("add --yes")
    );
    let _ = cluster
        .admin(&["shred", "--volume", "/project", "--yes"])
        .expect_ok("shred");
    fs::write(volume.join("later"), "new").unwrap();
    for mount in [mount, cluster.mount_again()] {
        let error = fs::read(mount.join("project/files/3")).unwrap_err();
        assert_eq!(Errno::from_io_error(&error), Some(Errno::NOKEY), "{error}");
        assert_eq!(fs::read_to_string(mount.join("project/later")).unwrap(), "new");
        assert_eq!(fs::read_to_string(mount.join("outside")).unwrap(), "stays");
    }
    fs::remove_dir_all(volume.join("files")).unwrap();
}
