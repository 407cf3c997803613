//! A client that works as fast as it can through a mount of its own.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;
use std::time::Instant;
use std::{io, thread};

use dfs_crypto::CertificateAuthority;

use super::client::GREEDY;
use super::{Stop, Target};
use crate::actors::past_the_cache;
use crate::process::dfs;

const MIB: u64 = 1 << 20;

/// Size of the file that each thread reads.
const FILE_MIB: u64 = 12;

/// Size of the file that each thread overwrites. It is more than a mount buffers.
const WRITTEN_MIB: u64 = 512;

/// A further mount, which is unmounted when dropped.
pub(super) struct SecondMount(tempfile::TempDir);

impl SecondMount {
    pub(super) fn new(config: &Path) -> anyhow::Result<Self> {
        let at = tempfile::Builder::new()
            .prefix("dfs-attack-")
            .permissions(Permissions::from_mode(0o755))
            .tempdir_in("/var/tmp")?;
        let arguments = [Path::new("mount"), Path::new("--cluster"), config, at.path()];
        let _ = dfs(arguments).expect_ok("dfs mount");
        Ok(Self(at))
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for SecondMount {
    fn drop(&mut self) {
        let _ = dfs([Path::new("umount"), self.path()]);
    }
}

pub(super) fn write(target: &Target, threads: usize, stop: &Stop) -> anyhow::Result<String> {
    let rate = work(target, threads, |at| {
        let (file, data) = (File::create(at.join("file"))?, vec![1; MIB as usize]);
        repeat(stop, |turn| file.write_all_at(&data, turn % WRITTEN_MIB * MIB))
    })?;
    Ok(format!("{rate:.0} MiB/s written"))
}

pub(super) fn read(target: &Target, threads: usize, stop: &Stop) -> anyhow::Result<String> {
    let rate = work(target, threads, |at| {
        fs::write(at.join("file"), vec![1; (FILE_MIB * MIB) as usize])?;
        let (file, mut data) = (past_the_cache(&at.join("file"))?, vec![0; MIB as usize]);
        repeat(stop, |turn| file.read_exact_at(&mut data, turn % FILE_MIB * MIB))
    })?;
    Ok(format!("{rate:.0} MiB/s read"))
}

pub(super) fn create(target: &Target, threads: usize, stop: &Stop) -> anyhow::Result<String> {
    let rate = work(target, threads, |at| {
        repeat(stop, |_| {
            fs::write(at.join("file"), "small").and_then(|()| fs::remove_file(at.join("file")))
        })
    })?;
    Ok(format!("{rate:.0} files a second written and removed"))
}

/// Returns the number of steps a second.
fn repeat(stop: &Stop, mut step: impl FnMut(u64) -> io::Result<()>) -> io::Result<f64> {
    let (begun, mut done) = (Instant::now(), 0);
    while !stop.is_now() || done == 0 {
        step(done)?;
        done += 1;
    }
    Ok(done as f64 / begun.elapsed().as_secs_f64())
}

/// Runs `each` in several threads, each in its own directory, and adds up their rates.
fn work(target: &Target, threads: usize, each: impl Fn(&Path) -> io::Result<f64> + Sync) -> anyhow::Result<f64> {
    let home = tempfile::tempdir()?;
    let (credentials, config) = (home.path().join("credentials"), home.path().join("cluster.toml"));
    fs::create_dir(&credentials)?;
    CertificateAuthority::load(&target.data.join("ca"))?
        .issue(GREEDY)?
        .save(&credentials)?;
    fs::copy(target.config(), &config)?;
    // The mount and the threads inherit this.
    super::compute_elsewhere();
    let mount = SecondMount::new(&config)?;
    let worker = || each(tempfile::tempdir_in(mount.path())?.path());
    thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(worker)).collect();
        let rates = workers
            .into_iter()
            .map(|worker| worker.join().expect("no worker panics"));
        Ok(rates.sum::<io::Result<f64>>()?)
    })
}
