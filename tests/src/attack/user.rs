//! An ordinary user of a machine with a mount.

use std::fs::{self, Permissions};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rustix::fs::{Mode, OFlags, mkdirat, openat, renameat};
use rustix::io::Errno;

use super::mount::SecondMount;
use super::{Stop, Target};

/// How far below their common directory two places may be for a directory to move between them.
const LEVELS: usize = 1_000;

/// Arguments of `setpriv`. `Command::uid` would fork this large process for each writer.
const AS_NOBODY: [&str; 3] = ["--reuid=65534", "--regid=65534", "--clear-groups"];

fn open(at: &impl std::os::fd::AsFd, name: &str) -> rustix::io::Result<OwnedFd> {
    openat(
        at,
        name,
        OFlags::DIRECTORY | OFlags::CLOEXEC | OFlags::RDONLY,
        Mode::empty(),
    )
}

/// Moves directories between two deep places. For each move, the leader has to check everything
/// above both.
pub(super) fn move_about(target: &Target, threads: usize, stop: &Stop) -> anyhow::Result<String> {
    let root = target.mount.join(format!("deep-{}", std::process::id()));
    let dig = |branch: &str| -> anyhow::Result<OwnedFd> {
        let top = root.join(branch);
        fs::create_dir_all(&top)?;
        let mut bottom = OwnedFd::from(fs::File::open(&top)?);
        for _ in 0..LEVELS {
            mkdirat(&bottom, "d", Mode::RWXU)?;
            bottom = open(&bottom, "d")?;
        }
        Ok(bottom)
    };
    let (one, two) = (dig("one")?, dig("two")?);
    let moves = thread::scope(|scope| {
        let movers: Vec<_> = (0..threads)
            .map(|number| {
                let (one, two) = (&one, &two);
                scope.spawn(move || -> rustix::io::Result<usize> {
                    let moved = format!("moved-{number}");
                    mkdirat(one, &moved, Mode::RWXU)?;
                    let mut moves = 0;
                    while !stop.is_now() {
                        renameat(one, &moved, two, &moved)?;
                        renameat(two, &moved, one, &moved)?;
                        moves += 2;
                    }
                    Ok(moves)
                })
            })
            .collect();
        movers
            .into_iter()
            .map(|mover| mover.join().unwrap_or(Err(Errno::INVAL)))
            .sum::<rustix::io::Result<usize>>()
    })?;
    Ok(format!("{moves} moves between places {LEVELS} levels deep"))
}

/// A user who may write to a file keeps writing while its owner makes it setuid at another mount.
pub(super) fn write_into_program(target: &Target, stop: &Stop) -> anyhow::Result<String> {
    let second = SecondMount::new(&target.config())?;
    let shared = PathBuf::from(format!("setuid-{}", std::process::id()));
    fs::create_dir(target.mount.join(&shared))?;
    fs::set_permissions(target.mount.join(&shared), Permissions::from_mode(0o1777))?;
    let name = shared.join("program");
    let (here, there) = (target.mount.join(&name), second.path().join(&name));
    super::compute_elsewhere();
    let mut tries = 0;
    while !stop.is_now() || tries == 0 {
        fs::write(&here, "harmless")?;
        fs::set_permissions(&here, Permissions::from_mode(0o666))?;
        let (ready, go) = (here.with_extension("ready"), here.with_extension("go"));
        // Passed as text, because the user nobody may be unable to read the repository.
        let script = include_str!("../../suites/steps/append-twice.sh");
        let mut writer = Command::new("setpriv")
            .args(AS_NOBODY)
            .args(["sh", "-c", script, "sh"])
            .arg(&there)
            .args(["ready", "go"].map(|extension| there.with_extension(extension)))
            .spawn()?;
        let begun = Instant::now();
        while !ready.exists() {
            ensure!(
                begun.elapsed() < Duration::from_secs(20),
                "the user nobody cannot write there"
            );
            thread::sleep(Duration::from_millis(5));
        }
        fs::set_permissions(&here, Permissions::from_mode(0o4777))?;
        fs::write(&go, "")?;
        ensure!(writer.wait()?.success(), "the writer failed");
        for path in [&here, &there] {
            let mode = fs::metadata(path).context("the program is gone")?.permissions().mode();
            ensure!(
                mode & 0o7000 == 0,
                "{} is {mode:o}: others wrote into it",
                path.display()
            );
        }
        for path in [&here, &ready, &go] {
            fs::remove_file(path)?;
        }
        tries += 1;
    }
    Ok(format!(
        "{tries} programs lost their setuid bit when others wrote into them"
    ))
}
