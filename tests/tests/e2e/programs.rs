//! Programs that run from files on a mount.

use std::fs::{self, OpenOptions, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use dfs_tests::DevCluster;
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::sys::stat::Mode;

/// A running program, which is killed at the end of a test however that ends.
struct Program(Child);

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn write_error(path: &Path) -> Option<i32> {
    OpenOptions::new().write(true).open(path).err()?.raw_os_error()
}

const ETXTBSY: i32 = Errno::ETXTBSY as i32;

#[test]
fn a_file_is_not_written_to_while_a_program_runs_from_it_anywhere() {
    let mut cluster = DevCluster::up();
    let (first, other) = (cluster.mount.clone(), cluster.mount_again());
    let path = |root: &Path| root.join("program");
    fs::copy("/bin/sleep", path(&first)).unwrap();
    fs::set_permissions(path(&first), Permissions::from_mode(0o755)).unwrap();
    assert_eq!(write_error(&path(&other)), None);
    let before = fs::read(path(&other)).unwrap();

    let program = Program(Command::new(path(&first)).arg("600").spawn().unwrap());
    let second = Program(Command::new(path(&first)).arg("600").spawn().unwrap());
    for root in [&first, &other] {
        assert_eq!(write_error(&path(root)), Some(ETXTBSY), "{}", root.display());
        let truncated = nix::unistd::truncate(&path(root), 0);
        assert_eq!(truncated, Err(Errno::ETXTBSY), "{}", root.display());
    }
    let admin = |at: &Path| cluster.admin(&["lease", "list", at.to_str().unwrap()]);
    let listed = admin(&path(&other)).expect_ok("lease list").stdout;
    assert!(listed.contains("program"), "{listed}");
    assert!(!admin(&other.join("nothing")).ok());
    drop(second);
    assert_eq!(write_error(&path(&other)), Some(ETXTBSY), "one still runs");
    // A new leader hears of it too.
    cluster.kill(&cluster.leader());
    let start = Instant::now();
    while write_error(&path(&other)) != Some(ETXTBSY) {
        assert!(start.elapsed() < Duration::from_secs(5), "a new leader does not know");
    }
    // It can be replaced and removed, and runs on.
    fs::write(other.join("next"), b"next").unwrap();
    fs::rename(other.join("next"), path(&other)).unwrap();
    assert_eq!(fs::read(path(&first)).unwrap(), b"next");
    drop(program);

    fs::write(path(&other), &before).unwrap();
    fs::set_permissions(path(&other), Permissions::from_mode(0o755)).unwrap();
    let program = Program(Command::new(path(&other)).arg("600").spawn().unwrap());
    drop(program);
    let start = Instant::now();
    while write_error(&path(&first)).is_some() {
        assert!(start.elapsed() < Duration::from_secs(1), "nothing runs any more");
    }
}

/// The kernel refuses this open too, but only after the file system has carried it out.
#[test]
fn an_open_for_reading_that_truncates_leaves_a_running_program_whole() {
    let mut cluster = DevCluster::up();
    let roots = [cluster.mount.clone(), cluster.mount_again()];
    let path = roots[0].join("program");
    let length = fs::copy("/bin/sleep", &path).unwrap();
    let truncate = |path: &Path| open(path, OFlag::O_RDONLY | OFlag::O_TRUNC, Mode::empty()).map(drop);
    let program = Program(Command::new(&path).arg("600").spawn().unwrap());
    for root in &roots {
        let path = root.join("program");
        assert_eq!(truncate(&path), Err(Errno::ETXTBSY), "{}", root.display());
        assert_eq!(fs::metadata(&path).unwrap().len(), length, "{}", root.display());
    }
    drop(program);
    assert_eq!(truncate(&path), Ok(()));
    assert_eq!(fs::metadata(&path).unwrap().len(), 0);
}
