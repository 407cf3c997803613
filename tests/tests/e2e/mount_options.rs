//! Flags of `open` and options of `mount` that the kernel leaves to the file system.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::thread;
use std::time::Duration;

use dfs_tests::{DevCluster, shell};
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::process::{Pid, Signal, kill_process};

fn appender(path: &Path, flags: OFlags) -> File {
    let mut options = OpenOptions::new();
    options
        .append(true)
        .create(true)
        .custom_flags(flags.bits().cast_signed());
    options.open(path).unwrap()
}

/// Appends bypass the page cache, and the kernel sends no fsync after such writes.
#[test]
fn a_synchronous_append_survives_its_mount() {
    let mut cluster = DevCluster::up();
    let other = cluster.mount_again();
    let pid = Pid::from_raw(cluster.pid("mount").cast_signed()).unwrap();
    let mut files = [("sync", OFlags::SYNC), ("dsync", OFlags::DSYNC)].map(|(name, flags)| {
        fs::write(other.join(name), "first\n").unwrap();
        appender(&cluster.mount.join(name), flags)
    });
    for file in &mut files {
        file.write_all(b"second\n").unwrap();
    }
    kill_process(pid, Signal::KILL).unwrap();
    drop(files);
    for name in ["sync", "dsync"] {
        assert_eq!(
            fs::read_to_string(other.join(name)).unwrap(),
            "first\nsecond\n",
            "{name}"
        );
    }
}

fn a_mount_can_be_synchronous(cluster: &mut DevCluster) {
    let mount = cluster.mount_again_with("sync");
    let listed = fs::read_to_string("/proc/self/mounts").unwrap();
    let line = listed.lines().find(|line| line.contains(mount.to_str().unwrap()));
    assert!(line.unwrap().contains(",sync"), "{line:?}");
    fs::create_dir(mount.join("made")).unwrap();
    let file = File::create(mount.join("made/file")).unwrap();
    file.write_all_at(b"not closed", 0).unwrap();
    let pid = Pid::from_raw(cluster.pid_of_mount(&mount).try_into().unwrap()).unwrap();
    kill_process(pid, Signal::KILL).unwrap();
    drop(file);
    assert_eq!(
        fs::read_to_string(cluster.mount.join("made/file")).unwrap(),
        "not closed"
    );
}

fn a_handle_can_stop_appending(mount: &Path) {
    let mut file = appender(&mount.join("appended"), OFlags::empty());
    file.write_all(b"one two").unwrap();
    fcntl_setfl(&file, OFlags::empty()).unwrap();
    file.write_all_at(b"ONE", 0).unwrap();
    assert_eq!(fs::read_to_string(mount.join("appended")).unwrap(), "ONE two");
}

fn relatime_notes_the_first_read_after_a_change(plain: &Path, relative: &Path) {
    let times = |name: &str| {
        thread::sleep(Duration::from_millis(30));
        let found = fs::metadata(plain.join(name)).unwrap();
        ((found.atime(), found.atime_nsec()), (found.ctime(), found.ctime_nsec()))
    };
    fs::create_dir(plain.join("directory")).unwrap();
    let read = |mount: &Path| {
        let _ = (
            fs::read(mount.join("read")).unwrap(),
            fs::read_dir(mount.join("directory")).unwrap().count(),
        );
        [times("read"), times("directory")]
    };
    for content in ["first", "second"] {
        fs::write(relative.join("read"), content).unwrap();
        fs::write(relative.join("directory").join(content), "").unwrap();
        let before = [times("read"), times("directory")];
        assert_eq!(read(plain), before, "noatime is the default");
        let after = read(relative);
        for ((atime, ctime), before) in after.into_iter().zip(before) {
            assert!(
                atime > before.0 && ctime == before.1,
                "{content}: {atime:?} {ctime:?} {before:?}"
            );
        }
        assert_eq!(read(relative), after);
    }
}

fn a_writer_outside_of_the_group_clears_setgid(mount: &Path) {
    let path = mount.join("setgid");
    fs::write(&path, "").unwrap();
    fs::set_permissions(&path, Permissions::from_mode(0o2666)).unwrap();
    let _ = shell(&format!(
        "su nobody -s /bin/sh -c 'fallocate -l 100 {}'",
        path.display()
    ));
    assert_eq!(fs::metadata(&path).unwrap().mode() & 0o7777, 0o666);
}

#[test]
fn flags_and_options_do_what_they_do_on_a_local_disk() {
    let mut cluster = DevCluster::up();
    let mount = cluster.mount.clone();
    a_handle_can_stop_appending(&mount);
    a_writer_outside_of_the_group_clears_setgid(&mount);
    // The kernel of a mount that is alone remembers that this is missing.
    assert!(!mount.join("missing").exists());
    let relative = cluster.mount_again_with("relatime");
    for number in 0..20 {
        let name = if number == 0 {
            "missing".to_owned()
        } else {
            format!("missing-{number}")
        };
        assert!(!mount.join(&name).exists());
        fs::write(relative.join(&name), "").unwrap();
        assert!(mount.join(&name).exists(), "{name}");
    }
    relatime_notes_the_first_read_after_a_change(&mount, &relative);
    a_mount_can_be_synchronous(&mut cluster);
}
